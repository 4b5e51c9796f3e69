//! Rules while ZooKeeper is unreachable: no role changes, failsafe mode, and restarts of a crashed PostgreSQL.

use super::early_failover::leader_probe;
use super::memory::{Backoff, PendingOperation};
use super::upgrade::version::runs_other_version;
use super::view::{Verdict, View};
use super::{failsafe, leader, standby};
use crate::decide::action::{Action, StartAs};
use crate::diagnostics::reason::Reason;
use crate::lease::Lease;
use crate::observation::{Control, JobKind, Postgres};
use crate::types::upstream::Upstream;

/// [`super::fencing::lease_over`] stops a primary when its lease expires.
pub(super) fn decide(view: View<'_>) -> Verdict {
    let lease = view.lease().copied();
    if let (Postgres::Stopped(control), None) = (&view.obs.postgres, view.obs.job) {
        return match lease {
            Some(lease) => died(view, control, lease),
            None => at_rest(view, control),
        };
    }
    match lease {
        Some(lease) if view.obs.may_accept_writes() => serving(view, lease),
        Some(lease) => waiting(view, lease),
        None => without_lease(view),
    }
}

/// Wakes up when the lease expires, to disarm the watchdog at once.
fn waiting(view: View<'_>, lease: Lease) -> Verdict {
    let left = lease.fence_at(view.timing()).since(view.now());
    view.verdict(Reason::SilentWaiting, vec![]).within(left)
}

/// A primary with its lease.
fn serving(mut view: View<'_>, lease: Lease) -> Verdict {
    if let Postgres::Unresponsive { failure, works, .. } = &view.obs.postgres
        && view.memory.leading.busy_until(view.timing(), *works).is_some_and(|end| view.now() >= end)
    {
        // It serves no client, and failsafe promises would keep it the primary for the whole outage.
        return view.verdict(Reason::PostgresUnresponsive { why: failure.why.clone() }, vec![Action::Fence]);
    }
    let left = lease.fence_at(view.timing()).since(view.now());
    let arming = leader::arming(&view).into_iter();
    if view.memory.leading.electorate.everybody().is_none() {
        return view.verdict(Reason::SilentLeading, arming.collect()).within(left);
    }
    let request = failsafe::request(&mut view, lease);
    let next = failsafe::until_request(&view, lease);
    view.verdict(Reason::Failsafe, request.into_iter().chain(arming).collect()).within(next).within(left)
}

/// Postgres has crashed while the lease is valid. No other member can take over before that expires, so it is restarted
/// at once.
fn died(view: View<'_>, control: &Control, lease: Lease) -> Verdict {
    let served = view.obs.data_dir_history.last_leader_epoch == Some(lease.epoch) && !control.standby_signal;
    // An unanswered release may have reached ZooKeeper, so there may be another leader.
    let released =
        view.memory.leading.release_ordered.is_some_and(|version| Some(version) >= view.memory.epoch_version);
    let fit = served && !released && view.obs.guard_alive && view.failing_disk().is_none() && !view.lacks_watchdog();
    if !fit || view.backing_off(JobKind::Start).is_some() {
        return waiting(view, lease);
    }
    let start = Action::Start(StartAs::Primary { epoch: lease.epoch, not_after: lease.fence_at(view.timing()) });
    let actions = leader::arming(&view).into_iter().chain([start]).collect();
    view.verdict(Reason::SilentRestarting, actions)
}

/// Starts a stopped Postgres as a standby. That is harmless, serves reads, and makes it ready when ZooKeeper returns.
fn at_rest(view: View<'_>, control: &Control) -> Verdict {
    let ordered = view.memory.order == Some(PendingOperation::Run);
    let held = view.memory.held && !ordered || view.memory.is_to_be_copied();
    // Other data may be meant for a bootstrap, or be here by mistake.
    let belongs =
        view.obs.data_dir_history.cluster == Some(control.system_id) && !runs_other_version(view.memory, view.obs);
    let is_of_other_history = view.obs.data_dir_history.restoring_to.is_some() || view.memory.restore.abandoned;
    if held || !belongs || is_of_other_history || view.obs.data_dir_history.rewind_unfinished {
        return view.verdict(Reason::SilentWaiting, vec![]);
    }
    if let Some(reason) = view.backing_off(JobKind::Start).map(Backoff::reason) {
        return view.verdict(reason, vec![]);
    }
    let upstream = failsafe_primary(&view);
    view.memory.following.started_in_outage = true;
    view.verdict(Reason::SilentStarting, vec![Action::Start(StartAs::Standby(upstream))])
}

/// A standby that was started in this outage gets an upstream once it has given a promise, because commits may wait for it. One
/// that has disconnected in an election stays so: its vote may be in use.
fn without_lease(view: View<'_>) -> Verdict {
    let lacks_upstream = view.obs.postgres.standby().is_some_and(|standby| standby.upstream.is_none());
    let is_due = lacks_upstream && view.memory.following.started_in_outage && view.obs.job.is_none();
    match failsafe_primary(&view).filter(|_| is_due) {
        Some(primary) => standby::follow(view, Reason::Redirecting { leader: primary.clone() }, Some(primary)),
        None => leader_probe::without_zookeeper(view),
    }
}

/// The primary in failsafe mode, if this member may stream from it.
fn failsafe_primary(view: &View<'_>) -> Option<Upstream> {
    let promise = view.obs.promise.as_ref().filter(|promise| promise.holds(view.now()))?;
    (!view.memory.candidate.has_left() && !view.settings.nostream).then(|| promise.to.clone().into())
}
