//! The new primary admits clients once it has its logical slots, planner statistics and a synchronous standby.

use super::pending::{Pending, held_lock, update};
use crate::decide::action::Action;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Primary, WarmUp};
use crate::types::time::Millis;
use crate::wire::{UpgradePhase, UpgradeRecord};

/// How long clients wait for a linked standby. A revert would not give them one either.
const STANDBY_WAIT: Millis = Millis::from_secs(20);
/// A request to revert expires, so that a reserve standby that returns days later does not act on it.
const REVERT_REQUEST: Millis = Millis::from_secs(30);
/// The loop interval while clients wait.
const CLOSED: Millis = Millis(25);

/// What an upgrade adds to the verdict of the usual rules for a primary.
pub(in crate::decide) struct Release {
    action: Option<Action>,
    is_closed: bool,
}

impl Release {
    pub(in crate::decide) fn of(view: &View<'_>, cluster: &Cluster) -> Option<Self> {
        let upgrade = Pending::of(view, cluster).filter(|it| !it.record.phase.is_cancelable())?;
        let primary = view.obs.postgres.primary().filter(|_| held_lock(cluster).is_some());
        Some(Self { action: primary.and_then(|it| next(view, upgrade, it)), is_closed: !upgrade.record.released })
    }

    pub(in crate::decide) fn add_to(self, verdict: Verdict) -> Verdict {
        let is_settled = matches!(verdict.reason, Reason::Leading | Reason::LeadingAlone | Reason::CommitsWait);
        let verdict = verdict.and(self.action.filter(|it| is_settled || *it == Action::WarmUp));
        if self.is_closed { verdict.within(CLOSED) } else { verdict }
    }
}

fn next(view: &View<'_>, upgrade: Pending<'_>, primary: &Primary) -> Option<Action> {
    let Pending { cluster, record, elapsed, .. } = upgrade;
    let released = || record.in_phase(UpgradePhase::Released);
    if record.revert {
        let why = format!("{}, but the reserve standby did not take over", record.why.as_deref().unwrap_or_default());
        return (elapsed >= REVERT_REQUEST).then(|| update(released().because(why)));
    }
    if record.released {
        return None;
    }
    let has_reserve = record.plan.reserve.as_ref().is_some_and(|it| cluster.members.contains_key(it));
    Some(update(match &view.obs.upgrade.as_ref()?.warm_up {
        None => return Some(Action::WarmUp),
        Some(WarmUp::Failed(why)) if has_reserve => UpgradeRecord { revert: true, ..record.clone() }.because(why),
        Some(WarmUp::Failed(why)) => released().because(why),
        Some(WarmUp::Running) if elapsed >= record.plan.time_limit => released().because("ANALYZE had not finished"),
        Some(WarmUp::Done) if is_protected(upgrade, primary) => released(),
        Some(WarmUp::Done) if elapsed >= STANDBY_WAIT => released().because("no standby had caught up"),
        Some(_) => return None,
    }))
}

fn is_protected(Pending { cluster, record, .. }: Pending<'_>, primary: &Primary) -> bool {
    let linked = || record.linked().map(|name| cluster.members.get(name));
    if cluster.is_synchronous() && linked().any(|it| it.is_none_or(|it| !it.nosync && !it.nofailover)) {
        !cluster.sync.standbys.is_empty()
    } else {
        linked().next().is_none() || linked().flatten().any(|it| it.sender_in(primary).is_some())
    }
}
