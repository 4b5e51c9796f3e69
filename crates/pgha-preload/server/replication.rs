//! Holds logical replication back until the synchronous standby has the WAL behind it (docs/internals/safety.md, C4).

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use crate::phase;
use crate::postgres::{self, Lsn};
use crate::wait::{self, Terminated};

/// Every WAL page size is a multiple of this.
const PAGE: u64 = 1024;

/// All records that begin before this position are safe.
static SAFE: AtomicU64 = AtomicU64::new(0);

/// Waits for all flushed WAL, which is all that can have been decoded, or reported to a publisher.
pub(crate) fn await_flushed() -> Result<(), Terminated> {
    let flushed = postgres::flushed();
    wait::until(|| postgres::confirmed() >= flushed || !phase::is_synchronous())?;
    // Only a flush that ends with a page can end within a record.
    if !flushed.0.is_multiple_of(PAGE) {
        SAFE.store(flushed.0, Relaxed);
    }
    Ok(())
}

/// Waits for the record that a walsender is decoding. One wait covers a whole batch, so a consumer is not limited by the round trip.
pub(crate) fn await_decoded() -> Result<(), Terminated> {
    if postgres::decoding_position() < Lsn(SAFE.load(Relaxed)) { Ok(()) } else { await_flushed() }
}
