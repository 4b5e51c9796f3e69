//! Findings that say why this member could not take over, restart or serve.

use super::table::Finding;
use crate::decide::Settings;
use crate::observation::{Dcs, Observation, Watchdog};

pub(super) fn check(of: &Settings, observation: &Observation) -> impl Iterator<Item = Finding> + use<> {
    let obstacles = &observation.obstacles;
    let is_candidate = !of.nofailover && observation.postgres.standby().is_some();
    let fencing = if of.watchdog_required && matches!(observation.watchdog, Watchdog::Off | Watchdog::Unusable) {
        Some("a kernel watchdog is required, and none is usable")
    } else {
        (!observation.guard_alive).then_some("pgha-guard is not running")
    };
    let promotion = obstacles.promotion.as_deref().or(fencing.filter(|_| is_candidate));
    let unreachable = match &observation.dcs {
        Dcs::Seen(cluster) if !of.nofailover => cluster.unreachable(&of.me),
        _ => None,
    };
    let found = [
        promotion.map(|why| Finding::PromotionBlocked { why: why.to_owned() }),
        obstacles.start.clone().map(|why| Finding::StartBlocked { why }),
        unreachable.map(|why| Finding::PortUnreachable { why }),
        obstacles.outside_unit.then_some(Finding::OutsideUnit),
    ];
    found.into_iter().flatten()
}
