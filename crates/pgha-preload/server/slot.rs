//! Holds a new logical slot back until ZooKeeper lists it (docs/internals/safety.md, K1). A new primary could not know of its loss
//! otherwise, and the consumer would create it again and skip changes.

use std::ffi::CStr;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicUsize};

use crate::answer::lists_slot;
use crate::client;
use crate::postgres::{self, Persistency};
use crate::wait::{self, Terminated};

/// The address of the slot that this process holds, once it is known to be listed.
static LISTED: AtomicUsize = AtomicUsize::new(0);
/// The terminated name of the last slot that this session has created with SQL, until its client may learn of that.
static CREATED: [AtomicU8; 64] = [const { AtomicU8::new(0) }; 64];

pub(crate) fn await_listed() -> Result<(), Terminated> {
    let name = postgres::logical_slot(Persistency::Persistent);
    let address = name.map_or(0, |name| name.as_ptr().addr());
    if let Some(name) = name.filter(|_| LISTED.load(Relaxed) != address && !client::is_agent())
        && !postgres::is_in_recovery()
    {
        wait::until(|| lists_slot(&client::lease_file(), &name.to_string_lossy()))?;
    }
    LISTED.store(address, Relaxed);
    Ok(())
}

pub(crate) fn note_creation(name: &CStr) {
    for (kept, byte) in CREATED.iter().zip(name.to_bytes_with_nul()) {
        kept.store(*byte, Relaxed);
    }
}

/// A failed creation reports its error first, and drops its slot afterwards. A copy has no lease file, and no failover.
pub(crate) fn await_created() -> Result<(), Terminated> {
    if CREATED[0].load(Relaxed) == 0 || postgres::logical_slot(Persistency::Ephemeral).is_some() {
        return Ok(());
    }
    if !client::is_agent() {
        wait::until(|| {
            let name: String =
                CREATED.iter().map(|byte| byte.load(Relaxed)).take_while(|byte| *byte != 0).map(char::from).collect();
            let lease = client::lease_file();
            lease.is_empty() || lists_slot(&lease, &name) || !Path::new("pg_replslot").join(&name).exists()
        })?;
    }
    CREATED[0].store(0, Relaxed);
    Ok(())
}
