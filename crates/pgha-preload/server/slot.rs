//! Holds a new logical slot back until ZooKeeper lists it (docs/internals/safety.md, K1). A new primary could not know of its loss
//! otherwise, and the consumer would create it again and skip changes.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use crate::answer::lists_slot;
use crate::wait::{self, Terminated};
use crate::{client, postgres};

/// The address of the slot that this process holds, once it is known to be listed.
static LISTED: AtomicUsize = AtomicUsize::new(0);

pub(crate) fn await_listed() -> Result<(), Terminated> {
    let name = postgres::persistent_logical_slot();
    let address = name.map_or(0, |name| name.as_ptr().addr());
    if let Some(name) = name.filter(|_| LISTED.load(Relaxed) != address && !client::is_agent())
        && !postgres::is_in_recovery()
    {
        wait::until(|| lists_slot(&client::lease_file(), &name.to_string_lossy()))?;
    }
    LISTED.store(address, Relaxed);
    Ok(())
}
