//! An upgrade that is in progress, and what its rules share.

use crate::decide::action::{Action, StartAs, Write};
use crate::decide::candidacy::can_lead;
use crate::decide::early_failover::leader_probe;
use crate::decide::leader;
use crate::decide::view::{SOON, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, ControlState, JobKind, Postgres, UpgradeStage};
use crate::types::time::Millis;
use crate::wire::{UpgradePhase, UpgradeRecord};

/// An upgrade that has not ended.
#[derive(Clone, Copy)]
pub(super) struct Pending<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) record: &'a UpgradeRecord,
    /// `None` if this attempt is not staged on this member.
    pub(super) stage: Option<UpgradeStage>,
    /// How long the phase has lasted.
    pub(super) elapsed: Millis,
}

impl<'a> Pending<'a> {
    pub(super) fn of(view: &View<'_>, cluster: &'a Cluster) -> Option<Self> {
        let record = cluster.upgrade.as_ref().filter(|record| !record.phase.is_over())?;
        let stage = view.obs.upgrade.as_ref().filter(|it| it.to == record.plan.to.system_id).map(|it| it.stage);
        Some(Self { cluster, record, stage, elapsed: view.memory.upgrade.elapsed(view.now()) })
    }

    /// Does this member's part of the phase, or waits for another member.
    pub(super) fn step(self, view: View<'_>, actions: Vec<Action>) -> Verdict {
        let probe = held_lock(self.cluster).is_none().then(|| leader_probe::due_probe(&view)).flatten();
        renewing(view, Reason::Upgrading { phase: self.record.phase }, actions).and(probe).within(SOON)
    }

    pub(super) fn cancel(self, view: View<'_>, why: String) -> Verdict {
        let write = update(self.record.in_phase(UpgradePhase::Canceled).because(&why));
        renewing(view, Reason::UpgradeCanceled { why }, vec![write])
    }

    /// Whether this standby has replayed the old primary's shutdown checkpoint.
    pub(super) fn is_reached(self, postgres: &Postgres) -> bool {
        let is_old = postgres.system_id() == Some(self.record.plan.from.system_id);
        self.record.checkpoint.filter(|_| is_old).is_some_and(|end| match (postgres, postgres.standby()) {
            (Postgres::Running(running), Some(it)) => running.timeline == end.timeline && it.replayed > end.lsn,
            (Postgres::Stopped(control), _) => {
                control.state == ControlState::ShutDownInRecovery
                    && (control.timeline, control.checkpoint) == (end.timeline, end.lsn)
            }
            _ => false,
        })
    }
}

pub(super) fn update(record: UpgradeRecord) -> Action {
    Action::Write(Write::UpdateUpgrade { record: Box::new(record) })
}

/// The version of `pgha/epoch`, if this session holds the leader lock.
pub(super) fn held_lock(cluster: &Cluster) -> Option<i32> {
    cluster.epoch.version.filter(|_| cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session))
}

pub(super) fn has_primary(cluster: &Cluster) -> bool {
    let leader = cluster.leader.as_ref().and_then(|leader| cluster.members.get(&leader.name));
    leader.is_some_and(|it| it.is_primary && it.is_running)
}

/// A verdict with which a leader keeps its lease.
pub(super) fn renewing(view: View<'_>, reason: Reason, actions: Vec<Action>) -> Verdict {
    let (renewal, wake) = (leader::renewal(&view), leader::next_wakeup(&view));
    view.verdict(reason, renewal.into_iter().chain(actions).collect()).within(wake)
}

/// Why this member's conversion has ended without a result.
pub(super) fn conversion_failure(view: &View<'_>, upgrade: Pending<'_>) -> Option<String> {
    let failed = view.memory.backoff.as_ref().filter(|it| it.kind == JobKind::Convert);
    failed.map(|it| it.failure.why.clone()).or_else(|| match upgrade.stage {
        Some(UpgradeStage::Staged | UpgradeStage::Converted) => None,
        Some(_) => Some("the conversion was interrupted".to_owned()),
        None => Some("the upgrade is not staged".to_owned()),
    })
}

/// Starts a cleanly stopped primary on its own timeline. The caller knows that no other member has led since it stopped.
pub(super) fn start_primary(view: &View<'_>, cluster: &Cluster) -> Option<Vec<Action>> {
    let Postgres::Stopped(control) = &view.obs.postgres else { return None };
    let (version, lease) = (held_lock(cluster)?, view.lease()?);
    let is_fit = control.state == ControlState::ShutDown
        && !control.standby_signal
        && lease.epoch == cluster.epoch.epoch
        && can_lead(view.settings, view.memory, view.obs)
        && view.backing_off(JobKind::Start).is_none()
        && view.memory.leading.release_ordered != Some(version);
    let start = Action::Start(StartAs::Primary { epoch: lease.epoch, not_after: lease.fence_at(view.timing()) });
    is_fit.then(|| leader::arming(view).into_iter().chain([start]).collect())
}
