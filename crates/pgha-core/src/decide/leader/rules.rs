//! Chooses the leader's next step by the state of its leader lock and of PostgreSQL.

use std::ops::ControlFlow::{Break, Continue};

use super::handover::{due_request, failing_host, recovery_is_overdue, start_is_overdue};
use super::lease::{arming, leave, next_wakeup, renewal};
use super::{serving, start, succession};
use crate::decide::drain;
use crate::decide::view::{Verdict, View};
use crate::decide::{
    action::{Action, Write},
    site,
    view::SETTLING,
};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, JobKind, Postgres, Refusal, Role};
use crate::wire::Initialize;

pub(in crate::decide) fn decide(view: View<'_>, cluster: &Cluster, is_my_session: bool) -> Verdict {
    // `pgha/epoch` is written in the same transaction as `leader`; without it, the lock cannot be trusted to be ours.
    // If it is unparsable, owning the lock's session is proof enough.
    let recorded = match &cluster.epoch.leader {
        Some(leader) => leader == view.me(),
        None => is_my_session,
    };
    let (Some(version), true) = (cluster.epoch.version, recorded) else {
        if cluster.epoch.version.is_none() && is_my_session {
            // `pgha/epoch` was deleted, and without it the lock can be neither renewed nor released. The transaction
            // fails if it exists again.
            let newest = view
                .obs
                .data_dir_history
                .last_leader_epoch
                .max(view.obs.lease.map(|lease| lease.epoch))
                .unwrap_or_default();
            let above = view.memory.epoch_version;
            let reown = Action::Write(Write::ReownLeadership { version: None, epoch: newest.next(), above });
            return view.verdict(Reason::RestoringEpoch, vec![reown]);
        }
        return view.verdict(Reason::WaitingForCluster, vec![]);
    };
    if !is_my_session {
        return former_session(view, cluster, version);
    }
    let wake = next_wakeup(&view);
    let mut actions = renewal(&view);
    if matches!(&view.obs.postgres, Postgres::Running(running) if matches!(running.role, Role::Primary(_))) {
        actions.extend(arming(&view));
    }
    let mut decision = holding(view, cluster, version);
    actions.append(&mut decision.actions);
    Verdict { actions, ..decision }.within(wake)
}

/// The agent was restarted; its old session still owns the znode.
fn former_session(view: View<'_>, cluster: &Cluster, version: i32) -> Verdict {
    // The lease may be one epoch behind: its file is written after the transaction that raised the epoch.
    if view.lease().is_some() && view.obs.may_accept_writes() {
        let epoch = cluster.epoch.epoch.next();
        return view.verdict(
            Reason::Reowning,
            vec![Action::Write(Write::ReownLeadership { version: Some(version), epoch, above: None })],
        );
    }
    match stale_lock(&view, cluster) {
        Some(version) => leave(view, version, Reason::DroppingStaleLock),
        None => view.verdict(Reason::FormerSession, vec![]),
    }
}

/// The epoch's version, if a previous session holds the lock and this data directory was the primary in that epoch. Any
/// other lock may belong to another host with our name, and is left to expire.
pub(in crate::decide) fn stale_lock(view: &View<'_>, cluster: &Cluster) -> Option<i32> {
    let is_left = cluster.leader.as_ref().is_some_and(|leader| leader.name == *view.me() && !leader.is_my_session);
    let is_recorded = cluster.epoch.leader.as_ref() == Some(view.me());
    let has_served = view.obs.data_dir_history.last_leader_epoch == Some(cluster.epoch.epoch);
    cluster.epoch.version.filter(|_| is_left && is_recorded && has_served)
}

fn holding(mut view: View<'_>, cluster: &Cluster, version: i32) -> Verdict {
    if view.memory.leading.release_ordered == Some(version) {
        // An unanswered release may arrive at any time, so nothing must start in this epoch.
        return leave(view, version, Reason::ReleasingAgain);
    }
    if let Some(verdict) = succession::unfit_standby(&mut view, cluster, version) {
        return verdict;
    }
    let Some(lease) = view.lease().copied() else {
        // A renewal counts only if the lease file can be written, but it keeps the others from taking over in any case.
        if let Some(why) = view.obs.obstacles.promotion.clone().filter(|_| !view.obs.may_accept_writes()) {
            return leave(view, version, Reason::CannotLead { why });
        }
        // The renewal that precedes these actions decides.
        return view.verdict(Reason::AwaitingRenewal, vec![]);
    };
    if !view.obs.may_accept_writes() && site::record::is_unchecked(&view) {
        return view.verdict(Reason::CheckingOtherSite, vec![]).within(SETTLING);
    }
    let give_up = |view: View<'_>, why: &str| {
        let reason = Reason::CannotLead { why: why.to_owned() };
        leave(view, version, reason)
    };
    let obs = view.obs;
    match &obs.postgres {
        Postgres::Running(running) => match &running.role {
            Role::Primary(primary) => serving::serving(view, cluster, version, running, primary),
            Role::Standby(standby) => start::promote(view, cluster, version, running.timeline, standby),
        },
        Postgres::Starting { as_primary: true, .. } if start_is_overdue(&view, cluster) => {
            view.verdict(Reason::StartOverdue, vec![Action::Fence])
        }
        Postgres::Starting { as_primary: false, since, .. } if recovery_is_overdue(&view, cluster, *since) => {
            leave(view, version, Reason::StartOverdue)
        }
        Postgres::Starting { .. } => view.verdict(Reason::Starting, vec![]),
        Postgres::Unresponsive { failure, works, .. } => {
            let end = view.memory.leading.busy_until(view.timing(), *works).unwrap_or(obs.now);
            let actions = if obs.now >= end { vec![Action::Fence] } else { vec![] };
            view.verdict(Reason::PostgresUnresponsive { why: failure.why.clone() }, actions).within(end.since(obs.now))
        }
        Postgres::Refusing { refusal, .. } => refusing(view, cluster, version, refusal),
        Postgres::Stopped(control) => start::stopped(view, cluster, version, control, lease),
        Postgres::NoData if cluster.initialize == Initialize::Begun && !view.settings.adoption.in_place => {
            if let Some(failed) = view.backing_off(JobKind::Bootstrap) {
                let why = format!("the bootstrap failed: {}", failed.failure.why);
                return give_up(view, &why);
            }
            view.verdict(Reason::Bootstrapping, vec![Action::Bootstrap])
        }
        Postgres::NoData => give_up(view, "there is no data directory"),
        Postgres::Unusable(why) => give_up(view, why),
    }
}

/// Postgres rejects the agent's connection but still serves its clients, so it is stopped only on request.
fn refusing(mut view: View<'_>, cluster: &Cluster, version: i32, refusal: &Refusal) -> Verdict {
    if let Some(verdict) = drain::requested_restart(&mut view, false) {
        return verdict;
    }
    if !view.obs.may_accept_writes() {
        // This standby cannot be promoted, but another one can.
        let reason = Reason::CannotLead { why: format!("Postgres refuses the agent's connection: {refusal}") };
        return leave(view, version, reason);
    }
    let view = match failing_host(view, cluster) {
        Continue(view) => view,
        Break(decision) => return decision,
    };
    if let Some(failover) = due_request(&view, cluster) {
        // Whether the candidate streams is not known.
        let why = format!("Postgres refuses the agent's connection: {refusal}");
        let clear = Action::Write(Write::ClearFailover { version, failover, refused: Some(why.clone()) });
        return view.verdict(Reason::SwitchoverRefused { why }, vec![clear]);
    }
    view.verdict(Reason::PostgresRefuses { refusal: refusal.clone() }, vec![])
}
