//! Holds a new logical slot back until ZooKeeper lists it (docs/internals/safety.md, K1). A new primary could not know of its loss
//! otherwise, and the consumer would create it again and skip changes.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::answer::lists_slot;
use crate::wait::{self, Terminated};
use crate::{client, postgres};

/// The address of the slot that this process holds, once it is known to be listed.
static LISTED: AtomicUsize = AtomicUsize::new(0);
/// The slots that this session has begun to create, until its client may learn of them.
static CREATED: Mutex<Vec<String>> = Mutex::new(Vec::new());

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

fn created() -> MutexGuard<'static, Vec<String>> {
    CREATED.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn note_creation(name: &str) {
    created().push(name.to_owned());
}

/// A creation holds its slot until it has succeeded, or reported its error. A copy has no lease file, and no failover.
pub(crate) fn await_created() -> Result<(), Terminated> {
    if created().is_empty() || postgres::holds_slot() {
        return Ok(());
    }
    if !client::is_agent() {
        wait::until(|| {
            let lease = client::lease_file();
            let is_unlisted = |name: &String| !lists_slot(&lease, name) && postgres::has_persistent_logical_slot(name);
            lease.is_empty() || !created().iter().any(is_unlisted)
        })?;
    }
    created().clear();
    Ok(())
}
