//! Faults that decide which member is fit to be the primary: failing logins, a replay backlog, and priorities.

use super::plan::{FIRST_FAULT, Fault, LEADER, Planned};
use crate::time::Span;

/// Four episodes, far enough apart for the cluster to heal between them.
pub(super) fn episodes(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    for episode in 0..4 {
        let at = FIRST_FAULT + Span::secs(40 + 90 * episode) + Span::millis(rng.u64(0..3000));
        let mut plan = |after, lasts, fault| {
            faults.push(Planned { at: at + Span::secs(after), lasts: Span::secs(lasts), fault });
        };
        let member = rng.usize(0..members);
        let host = if rng.bool() { LEADER } else { member };
        match rng.u8(0..8) {
            0 => plan(0, 1, Fault::LoseSharedMemory(host)),
            1 => plan(0, 40, Fault::MissingLibrary(Some(host))),
            2 => plan(0, 40, Fault::MissingLibrary(None)),
            3 | 4 => {
                plan(0, rng.u64(25..50), Fault::DelayReplay(member));
                match rng.u8(0..3) {
                    0 => plan(20, 20, Fault::StopAgent(LEADER)),
                    1 => plan(20, 1, Fault::Switchover(None)),
                    _ => plan(20, 1, Fault::Switchover(Some(member))),
                }
            }
            5 => plan(0, 25, Fault::Power(LEADER)),
            _ => plan(0, 10, Fault::StopAgent(LEADER)),
        }
    }
    faults
}
