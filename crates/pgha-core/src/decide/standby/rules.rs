//! Chooses a standby's next step by the state of its PostgreSQL and of the leader.

use std::ops::ControlFlow::{Break, Continue};

use super::following::following;
use super::rejoin::{MAX_RECOVERY_FAILURES, diverged, reclone, rejoin};
use super::stalled_replication::{StalledStandby, stalled_replication, unresponsive};
use super::upstream::{is_unsure_of_upstream, redirected, upstream};
use crate::decide::action::Action;
use crate::decide::drain;
use crate::decide::logins;
use crate::decide::rejoin_method::RejoinStep;
use crate::decide::view::{SOON, Verdict, View};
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
    if !matches!(cluster.initialize, Initialize::Done(_)) {
        return view.verdict(Reason::WaitingForCluster, vec![]);
    }
    if cluster.settings().pause {
        view.memory.following.stall = None;
    }
    let at_rest = matches!(view.obs.postgres, Postgres::NoData | Postgres::Stopped(_) | Postgres::Unusable(_));
    if at_rest && view.is_held(cluster) {
        return view.verdict(Reason::Paused, vec![]);
    }
    let source = cluster.members.get(leader).filter(|member| member.is_primary && member.is_running);
    if source.is_none() {
        // No standby makes progress without a primary.
        view.memory.following.stall = None;
    }
    let upstream = upstream(&view, cluster, leader);
    let obs = view.obs;
    if view.memory.is_to_be_copied() {
        return match (&obs.postgres, source) {
            (Postgres::NoData | Postgres::Stopped(_) | Postgres::Unusable(_), Some(_)) => {
                reclone(view, cluster, leader)
            }
            (Postgres::NoData | Postgres::Stopped(_) | Postgres::Unusable(_), None) => {
                view.verdict(Reason::WaitingForLeader { leader: leader.clone() }, vec![]).within(SOON)
            }
            _ => {
                let stop = drain::best_effort_stop(&view, false);
                view.verdict(Reason::Reinitializing, vec![stop])
            }
        };
    }
    let mut view = match logins::of_standby(view, source.is_some_and(|primary| primary.can_lead)) {
        Continue(view) => view,
        Break(verdict) => return verdict,
    };
    match (&obs.postgres, source) {
        (Postgres::Running(running), _) => match &running.role {
            Role::Standby(standby) => following(view, cluster, leader, upstream, running, standby),
            // Unreachable after the fencing rules, but the match must be exhaustive.
            Role::Primary(_) => view.verdict(Reason::Deposed { by: leader.clone() }, vec![Action::Fence]),
        },
        (Postgres::Starting { .. }, Some(source)) if view.memory.following.followed != upstream => {
            if crate::decide::rejoin_method::starts_diverged(&obs.data_dir_history, source, &cluster.history) {
                return diverged(view, cluster, leader);
            }
            if crate::decide::rejoin_method::awaits_record(&obs.data_dir_history, &cluster.history) {
                return view.verdict(Reason::WaitingForHistory { leader: leader.clone() }, vec![]).within(SOON);
            }
            // To reach consistency it may need WAL that only this leader has.
            redirected(view, leader, upstream)
        }
        (Postgres::Starting { .. }, Some(_)) if is_unsure_of_upstream(&view) => {
            view.memory.following.follow_ordered = Some(view.now());
            view.verdict(Reason::Starting, vec![Action::Follow(upstream)])
        }
        (Postgres::Starting { awaits: Some(position), .. }, Some(_)) => {
            let upstream = view.memory.following.followed.clone();
            let stalled = StalledStandby { reason: Reason::Starting, position: *position, upstream, paused: false };
            stalled_replication(view, cluster, leader, stalled)
        }
        (Postgres::Starting { .. }, _) => {
            view.memory.following.stall = None;
            view.verdict(Reason::Starting, vec![])
        }
        (Postgres::Unresponsive { since, failure, .. }, Some(_)) => {
            unresponsive(view, cluster, leader, *since, failure)
        }
        (Postgres::Unresponsive { failure, .. }, None) => {
            view.verdict(Reason::PostgresUnresponsive { why: failure.why.clone() }, vec![])
        }
        (Postgres::Refusing { refusal, .. }, _) => drain::requested_restart(&mut view, false)
            .unwrap_or_else(|| view.verdict(Reason::PostgresRefuses { refusal: refusal.clone() }, vec![])),
        (_, None) => view.verdict(Reason::WaitingForLeader { leader: leader.clone() }, vec![]).within(SOON),
        (Postgres::Stopped(control), Some(source)) => rejoin(view, cluster, leader, source, control),
        (Postgres::NoData | Postgres::Unusable(_), Some(_)) => reclone(view, cluster, leader),
    }
}
