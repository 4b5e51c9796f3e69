//! Histories with a major upgrade, in which faults are aimed at each phase.

use pgha_core::wire::UpgradePhase;

use super::plan::{FIRST_FAULT, Fault, LEADER, Moment, Planned, Strike, UpgradeFault, UpgradeOrder};
use crate::mistake::Mistake;
use crate::model::zookeeper::Damage;
use crate::time::Span;

/// The first seed of these histories. They end at twice this number.
pub const UPGRADE_SEEDS: u64 = 1 << 48;

const PHASES: [UpgradePhase; 9] = [
    UpgradePhase::Requested,
    UpgradePhase::Stopping,
    UpgradePhase::Converting,
    UpgradePhase::Linking,
    UpgradePhase::Starting,
    UpgradePhase::Released,
    UpgradePhase::Canceled,
    UpgradePhase::Reverting,
    UpgradePhase::Reverted,
];

/// Two attempts. The second one begins only if the cluster has the old version by then.
pub(super) fn episodes(rng: &mut fastrand::Rng, members: usize, has_late_standby: bool) -> Vec<Planned> {
    let mut faults = Vec::new();
    for episode in 0..2 {
        let begin = FIRST_FAULT + Span::secs(45 + 120 * episode) + Span::millis(rng.u64(..3000));
        let mut plan = |at, lasts, fault| faults.push(Planned { at, lasts: Span::secs(lasts), fault });
        if rng.bool() {
            plan(begin - Span::secs(40), 12, Fault::Power(LEADER));
        }
        if rng.u8(..4) == 0 {
            let away = [Fault::Power, Fault::Isolate][rng.usize(..2)](rng.usize(..members));
            plan(begin - Span::secs(15), rng.u64(16..70), away);
        }
        if rng.bool() {
            let fault = match rng.u8(..6) {
                0 => UpgradeFault::ConversionFails(rng.usize(..members)),
                1 => UpgradeFault::ChangeFails(rng.usize(..members)),
                2 | 3 => UpgradeFault::Slow(rng.usize(..members)),
                4 => UpgradeFault::WarmUpFails,
                _ => UpgradeFault::StartFails,
            };
            plan(begin, rng.u64(5..70), Fault::UpgradeFails(fault));
        }
        for _ in 0..rng.u8(..6) {
            let strikes =
                [Strike::Power, Strike::Freeze, Strike::KillAgent, Strike::LoseZooKeeper, Strike::BlindOthers];
            let strike = strikes.get(rng.usize(..15)).copied().unwrap_or(Strike::Anything);
            plan(begin, 1, Fault::Ambush(Moment::Upgrade(PHASES[rng.usize(..PHASES.len())]), strike));
        }
        plan(begin, 1, Fault::Upgrade(UpgradeOrder::Begin));
        if has_late_standby {
            // It continues to fetch files, unaware of the commit.
            let standby = rng.usize(..members);
            plan(begin, 10, Fault::UpgradeFails(UpgradeFault::Slow(standby)));
            plan(begin + Span::millis(rng.u64(4000..7000)), 40, Fault::LoseZooKeeper(standby));
        }
        for fault in [Fault::Power(LEADER), Fault::Upgrade(UpgradeOrder::Revert), meanwhile(rng, members)] {
            if rng.bool() {
                plan(begin + Span::millis(rng.u64(3000..60_000)), rng.u64(5..40), fault);
            }
        }
    }
    faults
}

/// Any fault or request that may meet an upgrade.
pub(crate) fn meanwhile(rng: &mut fastrand::Rng, members: usize) -> Fault {
    let host = rng.usize(..members);
    match rng.u8(..24) {
        0 | 1 => Fault::Power(host),
        2 => Fault::Freeze(host),
        3 => Fault::Isolate(host),
        4 | 5 => Fault::LoseZooKeeper(host),
        6 => Fault::KillAgent(host),
        7 => Fault::RestartAgent(host),
        8 => Fault::StopAgent(host),
        9 => Fault::KillPostgres(host),
        10 => Fault::Part(LEADER, host),
        11 => Fault::ThrottleWal(host),
        12 => Fault::StopEnsemble,
        13 => Fault::StallCommits,
        14 => Fault::Pause,
        15 => Fault::Switchover(None),
        16 => Fault::LongTransaction(LEADER),
        17 | 18 => Fault::Upgrade(UpgradeOrder::Cancel),
        19 => Fault::Upgrade(UpgradeOrder::Revert),
        20 => Fault::Upgrade(UpgradeOrder::Finish),
        _ => {
            let lost = [Damage::Upgrade, Damage::Everything, Damage::Subtree, Damage::Epoch, Damage::Leader];
            Fault::Mistake(Mistake::Damage(lost[rng.usize(..lost.len())]))
        }
    }
}

/// Whether a random fault may be added. The models of the others know only one cluster.
pub(super) fn allows(fault: Fault) -> bool {
    !matches!(fault, Fault::Mistake(_) | Fault::Break(..) | Fault::StrayTimeline)
}
