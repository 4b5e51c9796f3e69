//! Rules for a running primary with a valid lease, in order of urgency.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};

use super::handover::{failing_host, fit_members, requested};
use super::housekeeping::housekeeping;
use super::lease::{next_wakeup, renewal};
use super::switchover_readiness::{self, Readiness};
use super::{catch_up::CatchUp, demotion};
use crate::decide::drain;
use crate::decide::memory::Backoff;
use crate::decide::view::{SETTLING, Verdict, View};
use crate::decide::{
    action::{Action, Write},
    site,
};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Dcs, JobKind, Postgres, Primary, Role, Running};
use crate::types::lsn::Timeline;
use crate::types::name::NodeName;
use crate::types::time::Millis;
use crate::wire::{Initialize, SyncRecord};

/// An absent member is removed from `failsafe` after this many times `ttl`. Until then its promise is needed.
const FAILSAFE_ABSENCE_TTLS: u64 = 10;

pub(super) fn serving(
    mut view: View<'_>,
    cluster: &Cluster,
    version: i32,
    running: &Running,
    primary: &Primary,
) -> Verdict {
    if !matches!(cluster.initialize, Initialize::Done(_))
        || cluster.config.is_none()
        || cluster.config.version.is_none()
    {
        if !view.memory.leading.prepared {
            // No member joins before `initialize` is written, and that must wait until members can log in.
            if let Some(reason) = view.backing_off(JobKind::Prepare).map(Backoff::reason) {
                return view.verdict(reason, vec![]);
            }
            return view.verdict(Reason::PreparingCluster, vec![Action::Prepare]);
        }
        if cluster.settings().is_synchronous() && cluster.sync.version.is_none() {
            // `sync` was lost, and standbys may lack commits. None may be eligible once the cluster counts as
            // initialized again.
            let record = SyncRecord::claimed_by(view.me());
            return view
                .verdict(Reason::ClaimingSync, vec![Action::Write(Write::WriteSync { version, sync: None, record })]);
        }
        let record = Action::Write(Write::RecordCluster { version, system_id: running.system_id });
        return view.verdict(Reason::RecordingCluster, vec![record]);
    }
    if let Some(record) = site::record::outdated(&view, cluster) {
        return view.verdict(Reason::RecordingSite, vec![Action::Write(Write::WriteSite { record })]);
    }
    if let Some(verdict) = demotion::requested(&mut view, cluster, running.timeline, primary) {
        return verdict;
    }
    if let Some(verdict) = drain::requested_restart(&mut view, true) {
        return verdict;
    }
    let view = match failing_host(view, cluster) {
        Continue(view) => view,
        Break(decision) => return decision,
    };
    let view = match requested(view, cluster, version, primary) {
        Continue(view) => view,
        Break(decision) => return decision,
    };
    let begun_by_other = cluster.history.begun_by.get(&running.timeline).is_some_and(|beginner| beginner != view.me())
        && view.obs.data_dir_history.promoted_to == Some(running.timeline);
    let lost = (cluster.history.newest.is_none() || cluster.history.guessed) && running.timeline > Timeline(1);
    if cluster.history.timeline() < running.timeline || begun_by_other || lost {
        return view.verdict(Reason::RecordingHistory, vec![Action::Write(Write::WriteHistory { version })]);
    }
    let view = match failsafe(view, cluster, version) {
        Continue(view) => view,
        Break(decision) => return decision,
    };
    keep_serving(view, cluster, version, running, primary)
}

/// A primary whose agent is asked to stop continues to serve for a while if every candidate has WAL to replay.
pub(in crate::decide) fn before_shutdown(mut view: View<'_>) -> ControlFlow<Verdict, View<'_>> {
    let obs = view.obs;
    let (Dcs::Seen(cluster), Postgres::Running(running), None) = (&obs.dcs, &obs.postgres, obs.job) else {
        return Continue(view);
    };
    let (Role::Primary(primary), Some(version)) = (&running.role, cluster.epoch.version) else { return Continue(view) };
    let leads = cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session && leader.name == *view.me());
    if !leads || cluster.epoch.leader.as_ref() != Some(view.me()) || cluster.settings().pause {
        return Continue(view);
    }
    let candidates = fit_members(&view, cluster, primary);
    if !matches!(switchover_readiness::check(&mut view, cluster, primary, &candidates, None), Readiness::Waiting) {
        return Continue(view);
    }
    let (mut actions, wake) = (renewal(&view), next_wakeup(&view));
    let mut verdict = keep_serving(view, cluster, version, running, primary);
    actions.append(&mut verdict.actions);
    Break(Verdict { actions, ..verdict }.within(wake))
}

/// Housekeeping continues while a handover waits: commits must not wait for a synchronous standby that has failed meanwhile.
fn keep_serving(view: View<'_>, cluster: &Cluster, version: i32, running: &Running, primary: &Primary) -> Verdict {
    let waiting = view.memory.leading.catch_up.as_ref().map(CatchUp::reason);
    let verdict = housekeeping(view, cluster, version, running, primary);
    match waiting {
        Some(reason) if verdict.reason == Reason::Leading => Verdict { reason, ..verdict }.within(SETTLING),
        Some(_) => verdict.within(SETTLING),
        None => verdict,
    }
}

/// Keeps the znode `failsafe` up to date, or empty while failsafe mode is off.
fn failsafe<'a>(view: View<'a>, cluster: &Cluster, version: i32) -> ControlFlow<Verdict, View<'a>> {
    let recorded = &cluster.failsafe.members;
    let members = if cluster.settings().failsafe_mode { counted_on(&view, cluster) } else { BTreeSet::new() };
    if members.iter().copied().eq(recorded.keys()) && !cluster.failsafe.unreadable {
        return Continue(view);
    }
    let members = members.into_iter().cloned().collect();
    view.memory.leading.electorate.order(cluster.failsafe.version, &members);
    let write = Action::Write(Write::WriteFailsafe { version, failsafe: cluster.failsafe.version, members });
    Break(view.verdict(Reason::RecordingFailsafe, vec![write]))
}

/// The members that may be promoted in failsafe mode.
fn counted_on<'a>(view: &View<'a>, cluster: &'a Cluster) -> BTreeSet<&'a NodeName> {
    let recorded = &cluster.failsafe.members;
    let patience = Millis(view.timing().base_ttl().0 * FAILSAFE_ABSENCE_TTLS);
    let stays = |name: &&NodeName| {
        let away = view.memory.leading.failsafe_away.get(*name).map(|since| view.now().since(*since));
        cluster.sync.standbys.contains(*name) || away.is_some_and(|away| away < patience)
    };
    let mut members: BTreeSet<&NodeName> = cluster.members.keys().chain([&view.settings.me]).collect();
    members.extend(recorded.keys().filter(stays));
    // If only the leader were listed, no member could ever take over.
    if members.len() == 1 && recorded.len() > 1 { recorded.keys().collect() } else { members }
}
