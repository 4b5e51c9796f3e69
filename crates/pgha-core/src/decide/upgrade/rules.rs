//! Tries the rules by which a major upgrade overrides the usual ones of a leader, a standby or an election.

use std::ops::ControlFlow::{self, Break, Continue};

use super::pending::{Pending, held_lock, renewing, start_primary};
use super::version::{must_change_version, own_record};
use super::{other_version, primary, revert, standby};
use crate::decide::action::Action;
use crate::decide::candidacy::can_lead;
use crate::decide::election::acquire_lock::acquire_lock;
use crate::decide::leader;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, JobKind, UpgradeStage};
use crate::sync::StandbyNames;
use crate::wire::{Initialize, UpgradePhase};

pub(in crate::decide) fn decide<'a>(view: View<'a>, cluster: &Cluster) -> ControlFlow<Verdict, View<'a>> {
    let stage = view.obs.upgrade.as_ref().map(|it| it.stage);
    if stage.is_some() && cluster.epoch.version.is_none() && cluster.leader.as_ref().is_some_and(|it| it.is_my_session)
    {
        // The leader restores `pgha/epoch` first, because no member can release or take the lock without it.
        return Break(leader::decide(view, cluster, true));
    }
    if let Some(stage) = stage.filter(|_| must_change_version(view.memory, view.obs)) {
        return Break(other_version::decide(view, cluster, stage));
    }
    match Pending::of(&view, cluster).map(|it| (it, it.record.phase, held_lock(cluster))) {
        Some((upgrade, phase, Some(version))) if phase.is_cancelable() => primary::decide(view, upgrade, version),
        Some((upgrade, UpgradePhase::Converting | UpgradePhase::Linking, _)) => Break(standby::decide(view, upgrade)),
        Some((upgrade, UpgradePhase::Starting, _)) => first_start(view, upgrade),
        Some((upgrade, UpgradePhase::Reverting, _)) => Break(revert::of_new_version(view, upgrade)),
        _ => afterwards(view, cluster, stage),
    }
}

/// The commit has released the lock, because the agent restarts. The primary gets `ttl` to take it again, and needs no promotion.
fn first_start<'a>(view: View<'a>, upgrade: Pending<'_>) -> ControlFlow<Verdict, View<'a>> {
    let Pending { cluster, record, elapsed, .. } = upgrade;
    // The restart has erased the memory of the stop, and a pause must not leave a linked standby stopped.
    view.memory.order_running();
    let is_primary =
        record.plan.primary == *view.me() && view.obs.postgres.system_id() == Some(record.plan.to.system_id);
    let epoch = cluster.epoch.epoch;
    if record.epoch == Some(epoch) && cluster.epoch.released && elapsed < view.timing().base_ttl() {
        let takes = is_primary && cluster.leader.is_none() && can_lead(view.settings, view.memory, view.obs);
        let acquire = takes.then(|| acquire_lock(&view, cluster, false));
        return Break(upgrade.step(view, acquire.into_iter().collect()));
    }
    let is_first = is_primary
        && record.epoch.is_some_and(|stopped| stopped.next() == epoch)
        && view.obs.data_dir_history.last_leader_epoch != Some(epoch);
    let Some(mut actions) = start_primary(&view, cluster).filter(|_| is_first) else { return Continue(view) };
    actions.insert(0, Action::SetSyncNames(StandbyNames::without_standbys(cluster.settings()).render()));
    Break(upgrade.step(view, actions))
}

/// These rules need no record, so its loss leaves no member between the versions.
fn afterwards<'a>(view: View<'a>, cluster: &Cluster, stage: Option<UpgradeStage>) -> ControlFlow<Verdict, View<'a>> {
    if stage.is_some_and(UpgradeStage::is_between) {
        // The rule for unusable data releases the lock.
        if held_lock(cluster).is_some() && view.backing_off(JobKind::ChangeVersion).is_some() {
            return Continue(view);
        }
        return Break(other_version::change(view, Reason::UndoingUpgrade, Action::UndoConversion));
    }
    let is_current = view.obs.upgrade.as_ref().is_some_and(|it| cluster.initialize == Initialize::Done(it.to));
    let may_admit = stage == Some(UpgradeStage::Closed) && own_record(view.obs).map_or(is_current, |it| it.released);
    // If it keeps failing, the usual rules still get every other iteration.
    view.memory.upgrade.admits = may_admit && !view.memory.upgrade.admits;
    if view.memory.upgrade.admits {
        return Break(renewing(view, Reason::AdmittingClients, vec![Action::AdmitClients]));
    }
    // `pg_upgrade` has added WAL, so a handover would need a rewind.
    let resumes = view.memory.upgrade.stopped_in == Some(cluster.epoch.epoch);
    match resumes.then(|| start_primary(&view, cluster)).flatten() {
        Some(actions) => Break(renewing(view, Reason::UndoingUpgrade, actions)),
        None => Continue(view),
    }
}
