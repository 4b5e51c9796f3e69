//! Any member cancels an upgrade that has lost its primary or run out of time, even while a job is running.

use std::ops::ControlFlow::{self, Break, Continue};

use super::pending::{Pending, held_lock, renewing};
use crate::decide::action::Action;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, JobKind};
use crate::wire::{Initialize, UpgradePhase};

pub(in crate::decide) fn decide<'a>(view: View<'a>, cluster: &Cluster) -> ControlFlow<Verdict, View<'a>> {
    if let Some(upgrade) = Pending::of(&view, cluster).filter(|it| it.record.phase.is_cancelable()) {
        return match obstacle(&view, upgrade) {
            Some(why) => Break(upgrade.cancel(view, why)),
            None => Continue(view),
        };
    }
    view.memory.backoff.take_if(|it| it.kind == JobKind::Convert);
    if view.obs.job.is_some_and(|job| job.kind == JobKind::Convert && !job.abandoned) {
        return Break(renewing(view, Reason::UndoingUpgrade, vec![Action::CancelJob]));
    }
    Continue(view)
}

fn obstacle(view: &View<'_>, Pending { cluster, record, elapsed, .. }: Pending<'_>) -> Option<String> {
    let (plan, primary) = (&record.plan, &record.plan.primary);
    let leads = if primary == view.me() {
        held_lock(cluster).is_some()
    } else {
        cluster.leader.as_ref().is_some_and(|leader| leader.name == *primary)
            && !view.memory.candidate.is_vacant(view.settings, view.obs, cluster)
    };
    if !leads || record.epoch.is_some_and(|epoch| epoch != cluster.epoch.epoch) {
        Some(format!("{primary} has lost the leader lock"))
    } else if cluster.initialize != Initialize::Done(plan.from.system_id) {
        Some("ZooKeeper does not have the old system identifier".to_owned())
    } else if record.phase == UpgradePhase::Converting && elapsed >= plan.time_limit {
        Some(format!("pg_upgrade on {primary} has not finished within {}", plan.time_limit))
    } else {
        None
    }
}
