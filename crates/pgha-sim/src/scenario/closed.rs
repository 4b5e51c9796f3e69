//! Histories in which a transaction with many subtransactions keeps every restarted standby closed.

use super::plan::{FIRST_FAULT, Fault, LEADER, Planned, Transaction};
use crate::time::Span;

/// The first seed of these histories.
pub const CLOSED_SEEDS: u64 = 1 << 42;

/// Two episodes, in each of which servers restart during such a transaction.
pub(super) fn episodes(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    let transaction = if rng.bool() { Transaction::Open } else { Transaction::Prepared };
    for episode in 0..2 {
        let at = FIRST_FAULT + Span::secs(40 + 170 * episode) + Span::millis(rng.u64(0..3000));
        let mut plan = |after, lasts, fault| {
            faults.push(Planned { at: at + Span::secs(after), lasts: Span::secs(lasts), fault });
        };
        plan(0, 150, Fault::Subtransactions(transaction));
        if rng.u8(..3) == 0 {
            (0..members).for_each(|member| plan(5, rng.u64(1..10), Fault::Power(member)));
        } else {
            (0..members).for_each(|member| plan(5 + 15 * member as u64, 1, Fault::RestartStandby(member)));
            let (lasts, fault) = if rng.bool() { (30, Fault::Power(LEADER)) } else { (1, Fault::Switchover(None)) };
            plan(110, lasts, fault);
        }
    }
    faults
}
