//! Histories in which the successor is unfit, since long or since a moment ago.

use super::plan::{Defect, FIRST_FAULT, Fault, LEADER, Planned};
use crate::time::Span;

/// The first seed of these histories.
pub const FITNESS_SEEDS: u64 = 1 << 57;

const DEFECTS: [Defect; 6] = [
    Defect::StateDiskFull,
    Defect::StateDiskHangs,
    Defect::RunDirectoryFull,
    Defect::PortClosed,
    Defect::CannotStart,
    Defect::OutsideUnit,
];

/// Two episodes, in which the defect outlasts any recovery.
pub(super) fn episodes(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    for episode in 0..2 {
        let at = FIRST_FAULT + Span::secs(40 + 190 * episode) + Span::millis(rng.u64(0..3000));
        let defect = DEFECTS[rng.usize(..DEFECTS.len())];
        faults.push(Planned { at, lasts: Span::secs(140), fault: Fault::Unfit(rng.usize(..members), defect) });
        let is_sudden = defect != Defect::CannotStart && rng.bool();
        let at = at + Span::millis(if is_sudden { rng.u64(0..6000) } else { 30_000 });
        let (lasts, fault) = match rng.u8(0..3) {
            0 if defect == Defect::CannotStart => (1, Fault::RestartPostgres(rng.usize(..members))),
            1 => (if members > 2 { 110 } else { 10 }, Fault::Power(LEADER)),
            _ => (1, Fault::Switchover(None)),
        };
        faults.push(Planned { at, lasts: Span::secs(lasts), fault });
    }
    faults
}
