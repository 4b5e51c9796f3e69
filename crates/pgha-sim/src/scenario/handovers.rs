//! Histories in which a standby fails during a switchover or a restart of the primary.

use super::plan::{FIRST_FAULT, Fault, LEADER, Moment, Planned, Strike};
use crate::time::Span;

/// The first seed of these histories. They have their own seeds, so that all other histories are unchanged.
pub const HANDOVER_SEEDS: u64 = 1 << 44;

/// Four planned stops, and a fault at any time of each.
pub(super) fn episodes(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    for episode in 0..4 {
        let at = FIRST_FAULT + Span::secs(30 + 60 * episode) + Span::millis(rng.u64(0..3000));
        let mut plan = |at, lasts, fault| faults.push(Planned { at, lasts, fault });
        let host = rng.usize(..members);
        let (lost_at, lasts) = (at + Span::millis(rng.u64(0..3000)), Span::millis(rng.u64(500..20_000)));
        let requests = [Fault::Switchover(None), Fault::Switchover(Some(host)), Fault::RestartPostgres(LEADER)];
        plan(at, Span(1), requests[rng.usize(..requests.len())]);
        match rng.u8(0..5) {
            0 => plan(at, Span(1), Fault::Ambush(Moment::Bid, Strike::Isolate)),
            1 => plan(lost_at, lasts, Fault::Isolate(host)),
            2 => plan(lost_at, lasts, Fault::Freeze(host)),
            _ => plan(lost_at, lasts, Fault::Power(host)),
        }
    }
    faults
}
