//! Histories with a pooler: switchovers and restarts meet long transactions, and hosts fail during the drain.

use super::plan::{FIRST_FAULT, Fault, LEADER, Moment, Planned, Strike};
use crate::time::Span;

/// The first seed of these histories. They have their own seeds, so that all other histories are unchanged.
pub const POOLER_SEEDS: u64 = 1 << 61;

/// Four planned stops, each with a second attempt.
pub(super) fn episodes(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    for episode in 0..4 {
        let at = FIRST_FAULT + Span::secs(30 + 60 * episode) + Span::millis(rng.u64(0..3000));
        let mut plan = |at, lasts, fault| faults.push(Planned { at, lasts, fault });
        let is_switchover = rng.bool();
        let host = if is_switchover || rng.bool() { LEADER } else { rng.usize(0..members) };
        let request = |force| match (is_switchover, force) {
            (true, false) => Fault::Switchover(None),
            (true, true) => Fault::ForcedSwitchover,
            (false, false) => Fault::RestartPostgres(host),
            (false, true) => Fault::ForcedRestart(host),
        };
        if rng.u8(0..4) != 0 {
            plan(at - Span::millis(500), Span::millis(rng.u64(1000..20_000)), Fault::LongTransaction(host));
        }
        if rng.u8(0..3) == 0 {
            let strikes = [Strike::KillAgent, Strike::Power, Strike::Freeze, Strike::Isolate, Strike::LoseZooKeeper];
            plan(at - Span(1), Span(1), Fault::Ambush(Moment::Drain, strikes[rng.usize(0..strikes.len())]));
        }
        plan(at, Span(1), request(false));
        // During the first attempt's drain, or soon after it.
        let again = at + Span::millis(rng.u64(1000..10_000));
        match rng.u8(0..5) {
            0 => plan(again, Span::secs(15), Fault::StopAgent(host)),
            1 => plan(again, Span(1), request(false)),
            2 | 3 => plan(again, Span(1), request(true)),
            _ => {}
        }
    }
    faults
}
