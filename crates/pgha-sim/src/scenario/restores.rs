//! Histories in which an operator restores the cluster, while members are away and hosts fail at each step.

use pgha_core::wire::RestorePhase;

use super::plan::{FIRST_FAULT, Fault, LEADER, Moment, Planned, Strike};
use crate::time::Span;

/// The first seed of these histories. They have seeds of their own, so that all others stay what they are.
pub const RESTORE_SEEDS: u64 = 1 << 60;

/// Two restores, far enough apart for the cluster to heal between them.
pub(super) fn episodes(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    for episode in 0..2 {
        let request = FIRST_FAULT + Span::secs(70 + 140 * episode) + Span::millis(rng.u64(0..3000));
        let mut plan = |at, lasts, fault| faults.push(Planned { at, lasts, fault });
        let member = rng.usize(0..members);
        plan(request, Span(1), Fault::Restore(member));
        if rng.bool() {
            plan(request - Span::secs(rng.u64(20..40)), Span::secs(12), Fault::Power(LEADER));
        }
        if rng.bool() {
            let away = (member + rng.usize(1..members)) % members;
            let before = rng.u64(1..60);
            plan(request - Span::secs(before), Span::secs(before + rng.u64(5..40)), Fault::Power(away));
        }
        if rng.bool() {
            let strikes = [Strike::Power, Strike::Freeze, Strike::Isolate, Strike::KillAgent, Strike::LoseZooKeeper];
            plan(request, Span(1), Fault::Ambush(moment(rng), strikes[rng.usize(0..strikes.len())]));
        }
        if rng.u8(0..3) == 0 {
            let at = request + Span::millis(rng.u64(0..4000));
            plan(at, Span::millis(rng.u64(500..20_000)), meanwhile(rng, member));
        }
        if rng.bool() {
            // The restored primary is lost, perhaps before any standby follows it.
            plan(request + Span::secs(rng.u64(3..25)), Span::secs(rng.u64(10..40)), Fault::Power(LEADER));
        }
    }
    faults.sort_by_key(|planned| planned.at);
    faults
}

fn moment(rng: &mut fastrand::Rng) -> Moment {
    match rng.u8(0..9) {
        0 => Moment::Restore(RestorePhase::Promoting),
        1 => Moment::Restore(RestorePhase::Ready),
        2 => Moment::Restore(RestorePhase::HandingOver),
        3 => Moment::Stop,
        4 => Moment::Restore(RestorePhase::Installing),
        5 | 6 => Moment::InstallCopy,
        7 => Moment::Restore(RestorePhase::Done),
        _ => Moment::Rewind,
    }
}

fn meanwhile(rng: &mut fastrand::Rng, member: usize) -> Fault {
    match rng.u8(0..10) {
        0..=2 => Fault::KillPostgres(LEADER),
        3 => Fault::Power(LEADER),
        4 => Fault::Switchover(None),
        5 => Fault::StopEnsemble,
        6 => Fault::Pause,
        7 => Fault::StopAgent(member),
        8 => Fault::RestartAgent(LEADER),
        _ => Fault::CancelRestore,
    }
}
