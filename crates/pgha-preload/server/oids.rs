//! Skips OIDs after a promotion, so that no new relation gets the name of a crashed primary's file (docs/internals/safety.md, H7).

use std::sync::atomic::Ordering::SeqCst;

use crate::postgres;

/// Eight times what one WAL record reserves (`VAR_OID_PREFETCH`). Skipping them takes about a millisecond.
const SKIPPED: u32 = 65_536;

/// Only a utility statement creates a relation file, so this runs before each. Sessions that arrive together share the work.
pub(crate) fn skip() {
    let common = postgres::common();
    if !common.must_skip_oids.load(SeqCst) || postgres::is_in_recovery() {
        return;
    }
    while common.skipped_oids.load(SeqCst) < SKIPPED {
        postgres::consume_oid();
        common.skipped_oids.fetch_add(1, SeqCst);
    }
    // If a crash lost these reservations, the next primary would skip to the same OID.
    if postgres::flush_marker().is_some() {
        common.must_skip_oids.store(false, SeqCst);
    }
}
