//! Histories with two sites, each with its own ensemble and its own faults.

use super::plan::{FIRST_FAULT, Fault, Moment, Planned, SiteFault, Strike};
use crate::{mistake::Mistake, time::Span};

/// The first seed of these histories. They end at twice this number.
pub const SITE_SEEDS: u64 = 1 << 52;
/// The number of site switchovers or disasters in a history.
pub(crate) const EPISODES: u32 = 4;

/// What the two sites go through.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sites {
    /// Site switchovers without any fault, which must all succeed.
    Switchovers,
    /// Restores of the primary site.
    Restores,
    /// Switchovers, disasters and promotions, with faults at their critical moments.
    Disasters,
    /// The same beside the random faults of each site.
    Everything,
}

/// Whether a random fault is played in these histories. The others depend on an operator who knows only one site.
pub(super) fn allows(fault: Fault) -> bool {
    match fault {
        Fault::Mistake(mistake) => matches!(mistake, Mistake::Damage(_) | Mistake::Starve(_) | Mistake::Unreadable(_)),
        Fault::StrayTimeline => false,
        _ => true,
    }
}

/// The faults of the first and of the second site.
pub(super) fn episodes(rng: &mut fastrand::Rng, sites: Sites) -> [Vec<Planned>; 2] {
    let mut faults = [Vec::new(), Vec::new()];
    for episode in 0..u64::from(EPISODES) {
        let at = FIRST_FAULT + Span::secs(70 + 75 * episode) + Span::millis(rng.u64(0..3000));
        let mut plan = |site: usize, after_ms, lasts_s, fault| {
            faults[site].push(Planned { at: at + Span::millis(after_ms), lasts: Span::secs(lasts_s), fault });
        };
        let site = rng.usize(..2);
        let is_switchover = sites == Sites::Switchovers || rng.bool();
        if is_switchover {
            (0..2).for_each(|site| plan(site, 1000, 1, Fault::Site(SiteFault::Switchover)));
        }
        if sites == Sites::Switchovers {
            continue;
        }
        if is_switchover || rng.bool() {
            let moment = [Moment::Stop, Moment::ModeChange, Moment::ModeChange, Moment::Promotion, Moment::Rewind]
                [rng.usize(..5)];
            let strikes = [
                Strike::Power,
                Strike::Freeze,
                Strike::Isolate,
                Strike::KillAgent,
                Strike::LoseZooKeeper,
                Strike::CutLink,
                Strike::SitePower,
                Strike::AbortedPromotion,
            ];
            plan(rng.usize(..2), 0, 1, Fault::Ambush(moment, strikes[rng.usize(..strikes.len())]));
        }
        if !is_switchover {
            if rng.bool() {
                plan(site, 0, rng.u64(5..90), Fault::Site(SiteFault::CutLink));
            }
            if rng.u8(..4) != 0 {
                plan(site, rng.u64(..8000), rng.u64(5..40), Fault::Site(SiteFault::PowerLoss));
            }
        }
        if rng.u8(..4) != 0 {
            plan(1 - site, rng.u64(2000..20_000), 1, Fault::Site(SiteFault::Promote));
        }
        if rng.u8(..6) == 0 {
            plan(site, rng.u64(..60_000), 1, Fault::Site(SiteFault::DeleteRecord));
        }
        (0..2).for_each(|site| plan(site, 60_000, 1, Fault::Site(SiteFault::Rejoin)));
    }
    faults
}
