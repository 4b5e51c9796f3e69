//! Chooses a standby's next step by the state of its PostgreSQL and of the leader.

use std::ops::ControlFlow::{Break, Continue};

use super::rejoin::{MAX_RECOVERY_FAILURES, diverged, reclone, rejoin};
use super::stalled_replication::{StalledStandby, stalled_replication, unresponsive};
use super::upstream::{is_unsure_of_upstream, redirected};
use super::{feed::Feed, following::following};
use crate::decide::logins;
use crate::decide::rejoin_method::RejoinStep;
use crate::decide::view::{SOON, Verdict, View};
use crate::decide::{action::Action, rejoin_method};
use crate::decide::{action::StartAs, drain, memory::Backoff};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, JobKind, Postgres, Role};
use crate::types::name::NodeName;
use crate::wire::Initialize;

pub(in crate::decide) fn decide(view: View<'_>, cluster: &Cluster, leader: &NodeName) -> Verdict {
    if view.memory.following.attempted_with.as_ref() != Some(leader)
        && view.memory.following.attempted_with.replace(leader.clone()).is_some()
    {
        // A standby that could not stream from the previous leader may stream from this one. A crash in recovery does
        // not depend on the leader, so it gets one more attempt with each.
        let ends = view.memory.following.recovery_failures.min(MAX_RECOVERY_FAILURES - 1);
        view.memory.following.stall = None;
        view.memory.following.relay_suspended_since = None;
        view.memory.backoff.take_if(|backoff| backoff.kind == JobKind::Rewind);
        view.memory.following.escalate_to(RejoinStep::Start);
        view.memory.following.recovery_failures = ends;
    }
    if !matches!(cluster.initialize, Initialize::Done(_)) && leader != view.me() {
        return view.verdict(Reason::WaitingForCluster, vec![]);
    }
    if cluster.settings().pause {
        view.memory.following.stall = None;
    }
    let at_rest = matches!(view.obs.postgres, Postgres::NoData | Postgres::Stopped(_) | Postgres::Unusable(_));
    if at_rest && view.is_held(cluster) {
        return view.verdict(Reason::Paused, vec![]);
    }
    let feed = Feed::of(&view, cluster, leader);
    let source = feed.primary.as_ref().zip(feed.state.as_deref());
    if source.is_none() {
        // No standby makes progress without a primary.
        view.memory.following.stall = None;
    }

    let obs = view.obs;
    if view.memory.is_to_be_copied() {
        return match (at_rest, feed.runs) {
            (true, true) => reclone(view, cluster, &feed),
            (true, false) => view.verdict(Reason::WaitingForLeader { leader: feed.head.clone() }, vec![]).within(SOON),
            _ => {
                let stop = drain::best_effort_stop(&view, false);
                view.verdict(Reason::Reinitializing, vec![stop])
            }
        };
    }
    let mut view = match logins::of_standby(view, source.is_some_and(|(_, primary)| primary.can_lead)) {
        Continue(view) => view,
        Break(verdict) => return verdict,
    };
    match (&obs.postgres, source) {
        (Postgres::Running(running), _) => match &running.role {
            Role::Standby(standby) => following(view, cluster, &feed, running, standby),
            // Unreachable after the fencing rules, but the match must be exhaustive.
            Role::Primary(_) => view.verdict(Reason::Deposed { by: leader.clone() }, vec![Action::Fence]),
        },
        (Postgres::Starting { .. }, _) if feed.runs && view.memory.following.followed != feed.upstream => {
            if source.is_some_and(|(_, it)| rejoin_method::starts_diverged(&obs.data_dir_history, it, &cluster.history))
            {
                return diverged(view, cluster, &feed);
            }
            if rejoin_method::awaits_record(&obs.data_dir_history, &cluster.history) {
                return view.verdict(Reason::WaitingForHistory { leader: feed.head.clone() }, vec![]).within(SOON);
            }
            // To reach consistency it may need WAL that only this leader has.
            redirected(view, &feed)
        }
        (Postgres::Starting { .. }, _) if feed.runs && is_unsure_of_upstream(&view) => {
            view.memory.following.follow_ordered = Some(view.now());
            view.verdict(Reason::Starting, vec![Action::Follow(feed.upstream)])
        }
        (Postgres::Starting { awaits: Some(position), .. }, Some(_)) => {
            let upstream = view.memory.following.followed.clone();
            let stalled = StalledStandby { reason: Reason::Starting, position: *position, upstream, paused: false };
            stalled_replication(view, cluster, &feed, stalled)
        }
        (Postgres::Starting { .. }, _) => {
            view.memory.following.stall = None;
            view.verdict(Reason::Starting, vec![])
        }
        (Postgres::Unresponsive { since, failure, .. }, Some(_)) => unresponsive(view, cluster, &feed, *since, failure),
        (Postgres::Unresponsive { failure, .. }, None) => {
            view.verdict(Reason::PostgresUnresponsive { why: failure.why.clone() }, vec![])
        }
        (Postgres::Refusing { refusal, .. }, _) => drain::requested_restart(&mut view, false)
            .unwrap_or_else(|| view.verdict(Reason::PostgresRefuses { refusal: refusal.clone() }, vec![])),
        (Postgres::Stopped(control), Some(source)) => rejoin(view, cluster, &feed, source, control),
        (Postgres::Stopped(_), None) if cluster.mode().is_standby() && !obs.data_dir_history.rewind_unfinished => {
            start_unjudged(view)
        }
        (Postgres::NoData | Postgres::Unusable(_), _) if feed.runs => reclone(view, cluster, &feed),
        _ => view.verdict(Reason::WaitingForLeader { leader: feed.head.clone() }, vec![]).within(SOON),
    }
}

/// A standby cluster serves reads without its source. The data may have diverged, so it gets its upstream only after the start.
fn start_unjudged(view: View<'_>) -> Verdict {
    if let Some(reason) = view.backing_off(JobKind::Start).map(Backoff::reason) {
        return view.verdict(reason, vec![]);
    }
    view.memory.following.followed = None;
    view.verdict(Reason::Starting, vec![Action::Start(StartAs::Standby(None))])
}
