//! Rules for a leader whose PostgreSQL is not the primary yet: start it, promote it, or release the leader lock.

use super::lease::{arming, killing_and_leaving, leaving};
use super::{
    demotion,
    handover::{due_request, has_failover_candidate, start_is_overdue},
};
use super::{succession, wal_fetch};
use crate::decide::action::{Action, Drain, StartAs, Write};
use crate::decide::view::{SETTLING, Verdict, View};
use crate::decide::{drain, slot_placeholders, slots};
use crate::diagnostics::reason::Reason;
use crate::lease::Lease;
use crate::observation::{Cluster, Control, ControlState, JobKind, Request, Standby};
use crate::sync::StandbyNames;
use crate::types::lsn::Timeline;
use crate::types::time::Millis;
use crate::wire::{Initialize, SyncRecord};

/// Postgres is stopped: it crashed, was stopped for a handover, or was never started.
pub(super) fn stopped(mut view: View<'_>, cluster: &Cluster, version: i32, control: &Control, lease: Lease) -> Verdict {
    let release = leaving(&view, version);
    let served = view.obs.data_dir_history.last_leader_epoch == Some(lease.epoch) && !control.standby_signal;
    if served && let Some(verdict) = succession::after_stop(&mut view, cluster, version, control) {
        return verdict;
    }
    let not_after = lease.fence_at(view.timing());
    let start = Action::Start(StartAs::Primary { epoch: lease.epoch, not_after });
    let start = || arming(&view).into_iter().chain([start.clone()]);
    if served && let Some(verdict) = demotion::after_stop(&view, cluster, version, control, start()) {
        return verdict;
    }
    if let Some(failover) = due_request(&view, cluster).filter(|_| served) {
        // If it had to be killed, an asynchronous standby may lack the last commits.
        let is_complete = cluster.settings().is_synchronous() || control.state == ControlState::ShutDown;
        let killed = || format!("Postgres did not stop cleanly; the log of the agent on {} shows why", view.me());
        let Some(why) = drain::canceled_switchover(&view, failover).or_else(|| (!is_complete).then(killed)) else {
            return view.verdict(Reason::HandedOver, release);
        };
        let clear = Action::Write(Write::ClearFailover { version, failover, refused: Some(why.clone()) });
        let actions = [clear].into_iter().chain(start()).collect();
        return view.verdict(Reason::SwitchoverRefused { why }, actions);
    }
    if !view.obs.guard_alive {
        return view.verdict(Reason::GuardMissing, release);
    }
    if let Some(failed) = view.backing_off(JobKind::Start) {
        let reason = Reason::CannotLead { why: format!("Postgres does not start: {}", failed.failure.why) };
        return view.verdict(reason, release);
    }
    if !matches!(cluster.initialize, Initialize::Done(_)) && !control.standby_signal {
        // No other member has data of this cluster, so it keeps its timeline.
        let actions = start().collect();
        return view.verdict(Reason::FirstStart, actions);
    }
    let settings = cluster.settings();
    let can_fail_over = has_failover_candidate(&view, cluster) && !settings.pause;
    if let Some(disk) = view.failing_disk().filter(|_| can_fail_over) {
        return view.verdict(Reason::DiskFailing { disk }, release);
    }
    if !served {
        return view.verdict(Reason::StartingToLead, vec![Action::Start(StartAs::Standby(None))]);
    }
    if can_fail_over && view.memory.logins.hands_over() && control.state == ControlState::ShutDown {
        return view.verdict(Reason::HandedOver, release);
    }
    let asked = view.obs.request.is_some_and(Request::is_restart);
    if can_fail_over && settings.is_synchronous() && !asked {
        // Promotion beats crash recovery, and the standby has every acknowledged commit.
        return view.verdict(Reason::CrashedHandingOver, release);
    }
    if start_is_overdue(&view, cluster) {
        return view.verdict(Reason::StartOverdue, release);
    }
    let reason = if asked { Reason::Restarting } else { Reason::CrashedRestarting };
    let actions = start().collect();
    view.verdict(reason, actions)
}

/// Promotes the leader's standby.
pub(super) fn promote(
    mut view: View<'_>,
    cluster: &Cluster,
    version: i32,
    timeline: Timeline,
    standby: &Standby,
) -> Verdict {
    let release = leaving(&view, version);
    if view.lacks_watchdog() {
        return view.verdict(Reason::WatchdogRequired, release);
    }
    if let Some(shortage) = standby.shortage.clone() {
        if let Some(why) = view.obs.obstacles.start.clone() {
            return view.verdict(Reason::CannotLead { why }, release);
        }
        // A pending promotion would wait forever. The restart discards it.
        view.memory.backoff = view.memory.backoff.take().filter(|backoff| backoff.kind != JobKind::Promote);
        return view.verdict(
            Reason::RestartingToReplay { shortage },
            vec![Action::Stop { checkpoint: false, drain: Drain::Skip }],
        );
    }
    if let Some(failed) = view.backing_off(JobKind::Promote) {
        // The promotion may still be pending in Postgres; stopping Postgres discards it.
        let reason = Reason::CannotLead { why: format!("the promotion failed: {}", failed.failure.why) };
        return view.verdict(reason, killing_and_leaving(version).into());
    }
    if !view.obs.guard_alive {
        return view.verdict(Reason::GuardMissing, release);
    }
    let Some(lease) = view.lease().copied() else {
        return view.verdict(Reason::AwaitingRenewal, vec![]);
    };
    if view.obs.data_dir_history.unrecorded && !standby.complete {
        // The data is from a backup. A promotion would have to replay all later WAL first, and could time out.
        return view.verdict(Reason::ReplayingArchive, vec![]);
    }
    // The lock has outlived an outage. ZooKeeper may still expire its session, because the ensemble's leader learns of
    // a session's activity a tick late.
    let steady = Millis(view.timing().heartbeat.0 * 2);
    let answers = view.memory.candidate.answered_since.map_or(Millis(0), |since| view.now().since(since));
    if view.obs.data_dir_history.last_leader_epoch == Some(lease.epoch) && answers < steady {
        return view.verdict(Reason::AwaitingRenewal, vec![]).within(SETTLING);
    }
    if let Some(verdict) = wal_fetch::step(&mut view, cluster, timeline, standby) {
        return verdict;
    }
    let settings = cluster.settings();
    succession::note_promotion(&mut view, cluster, true);
    // This comes first: if a required watchdog cannot be armed, nothing has changed yet.
    let mut actions: Vec<Action> = arming(&view).into_iter().collect();
    let recorded = cluster.sync.leader.as_ref() == Some(view.me()) && cluster.sync.standbys.is_empty();
    let gives_up = cluster.confirmed_by(view.me()).is_some_and(|confirmed| confirmed > standby.position());
    if settings.is_synchronous() && (!recorded || gives_up) {
        // From now on only this member is eligible, until a standby has caught up. If it has less WAL than it had
        // confirmed, its published position is lowered too.
        let record = SyncRecord::claimed_by(view.me());
        actions.push(Action::Write(Write::WriteSync { version, sync: cluster.sync.version, record }));
    }
    actions.push(Action::SetSyncNames(StandbyNames::at_promotion(settings, view.me(), &cluster.members).render()));
    let is_former_primary = has_written_all_wal(&view, cluster, timeline, standby);
    let taken = view.memory.reserved.max(view.obs.archived_timeline);
    let timeline = cluster.next_timeline(timeline.max(taken.unwrap_or(timeline)));
    actions.push(Action::Write(Write::ReserveTimeline { version, timeline }));
    actions.extend(slot_placeholders::before_promotion(&view, cluster, standby));
    actions.extend(is_former_primary.then_some(Action::LeaveArchive));
    actions.push(Action::Promote { epoch: lease.epoch, not_after: lease.fence_at(view.timing()), timeline });
    // Last, because the promotion does not depend on it. The standbys connect at once, and one that finds no slot
    // retries only after `wal_retrieve_retry_interval`.
    actions.extend(slots::of_members(&view, cluster, standby));
    view.verdict(Reason::Promoting, actions)
}

/// Whether this member was the last primary, on the newest timeline, so that the archive has no further WAL. The published position exposes
/// a disk that was reset to a snapshot.
fn has_written_all_wal(view: &View<'_>, cluster: &Cluster, timeline: Timeline, standby: &Standby) -> bool {
    let history = &view.obs.data_dir_history;
    history.last_leader_epoch.is_some_and(|epoch| epoch.next() >= cluster.epoch.epoch)
        && history.promoted_to.unwrap_or(Timeline(1)) == timeline
        && history.promoting_to <= history.promoted_to
        && timeline == cluster.history.timeline()
        && standby.position() >= cluster.status.optime
}
