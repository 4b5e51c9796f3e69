//! When a primary hands over to a standby: on a switchover or failover request, a failing host, or an overdue start or
//! stop.

use std::ops::ControlFlow::{self, Break, Continue};

use super::succession;
use super::switchover_readiness::{self, Readiness};
use crate::decide::action::{Action, Drain, Write};
use crate::decide::drain;
use crate::decide::logins;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, JobKind, Member, Primary, RunningJob};
use crate::types::name::NodeName;
use crate::types::time::{Instant, Millis};
use crate::wire::Initialize;

/// A job of the leader that has run too long for the other members to wait for it.
pub(in crate::decide) fn overdue(view: &View<'_>, cluster: &Cluster, job: RunningJob) -> Option<Reason> {
    let settings = cluster.settings();
    let lasts = view.now().since(job.since);
    match job.kind {
        JobKind::Stop if settings.is_synchronous() => {
            // The drain is extra: a short timeout must not kill the transactions that it waits for.
            let drain = view.settings.drain_timeout.unwrap_or(Millis(0));
            settings.primary_stop_timeout.filter(|limit| lasts >= *limit + drain).map(|_| Reason::StopOverdue)
        }
        JobKind::Start if job.writes => start_is_overdue(view, cluster).then_some(Reason::StartOverdue),
        JobKind::Promote => {
            succession::is_promotion_stuck(view, job.since).then_some(Reason::JobStuck { job: job.kind })
        }
        _ => None,
    }
}

/// The restart of Postgres has taken too long, and another member could serve.
pub(super) fn start_is_overdue(view: &View<'_>, cluster: &Cluster) -> bool {
    let settings = cluster.settings();
    let down = view.memory.leading.down_since.map(|since| view.now().since(since));
    !settings.pause
        && down.is_some_and(|down| down >= settings.primary_start_timeout)
        && has_failover_candidate(view, cluster)
}

/// Postgres was started at `since` to be promoted, and may never come up. The leader lock is released even if no member
/// is eligible: an operator can then name one, and this member takes the lock again if its Postgres does come up.
pub(super) fn recovery_is_overdue(view: &View<'_>, cluster: &Cluster, since: Instant) -> bool {
    let settings = cluster.settings();
    let limit = settings.primary_start_timeout.max(view.timing().ttl);
    !settings.pause && matches!(cluster.initialize, Initialize::Done(_)) && view.now().since(since) >= limit
}

/// Whether another member could take over now.
pub(super) fn has_failover_candidate(view: &View<'_>, cluster: &Cluster) -> bool {
    let synchronous = cluster.settings().is_synchronous();
    if synchronous && (cluster.sync.leader.as_ref() != Some(view.me()) || !has_votes(view, cluster)) {
        return false;
    }
    // An agent that has restarted since knows only the positions that it last published.
    let most = cluster.settings().maximum_lag_on_failover;
    let written = |name: &NodeName| {
        let position = cluster.status.slots.get(&name.slot());
        view.memory.leading.recent_candidates.is_empty()
            && position.is_some_and(|it| cluster.status.optime.ahead_of(*it) <= most)
    };
    let near = |name: &NodeName| {
        if synchronous {
            cluster.sync.standbys.contains(name)
        } else {
            view.memory.leading.recent_candidates.contains(name) || written(name)
        }
    };
    cluster.members.iter().any(|(name, member)| {
        let fit = runs(view, name, member) && !member.is_primary && !member.nofailover && member.can_lead;
        name != view.me() && fit && near(name)
    })
}

/// A standby that has just started streams before its znode shows it as running.
fn runs(view: &View<'_>, name: &NodeName, member: &Member) -> bool {
    member.is_up() || view.memory.leading.recent_candidates.contains(name)
}

/// Whether enough of the standbys in `sync` are running for one of them to get its votes.
fn has_votes(view: &View<'_>, cluster: &Cluster) -> bool {
    let runs = |name: &&NodeName| cluster.members.get(*name).is_some_and(|member| runs(view, name, member));
    cluster.sync.standbys.iter().filter(runs).count() > cluster.sync.quorum
}

/// A fault of this host that another member may not have.
pub(super) fn failing_host<'a>(view: View<'a>, cluster: &Cluster) -> ControlFlow<Verdict, View<'a>> {
    let mut view = failing_disk(view, cluster)?;
    if let Some(verdict) =
        succession::stop_unreachable(&mut view, cluster, |view| has_failover_candidate(view, cluster))
    {
        return Break(verdict);
    }
    let has_candidate = view.obs.logins.is_some() && has_failover_candidate(&view, cluster);
    logins::of_primary(view, cluster, has_candidate)
}

/// A primary with a failing disk cannot serve for long, so it hands over while it can still be stopped.
fn failing_disk<'a>(view: View<'a>, cluster: &Cluster) -> ControlFlow<Verdict, View<'a>> {
    let settings = cluster.settings();
    let Some(disk) = view.failing_disk().filter(|_| !settings.pause && has_failover_candidate(&view, cluster)) else {
        return Continue(view);
    };
    // A clean shutdown writes to the disk and may hang. In synchronous mode it is not needed.
    let stop = if settings.is_synchronous() || view.backing_off(JobKind::Stop).is_some() {
        Action::Fence
    } else {
        Action::Stop { checkpoint: false, drain: Drain::Skip }
    };
    Break(view.verdict(Reason::DiskFailing { disk }, vec![stop]))
}

/// The version of `failover`, if its request is due and concerns this leader.
pub(in crate::decide) fn due_request(view: &View<'_>, cluster: &Cluster) -> Option<i32> {
    let (request, seen) = cluster.request(view.obs.wall_clock)?;
    let for_me = request.leader.as_ref().is_none_or(|leader| leader == view.me());
    (for_me && request.member.as_ref() != Some(view.me())).then_some(seen)
}

/// Handles a switchover or failover request. The primary continues to serve while the candidate catches up.
pub(super) fn requested<'a>(
    mut view: View<'a>,
    cluster: &Cluster,
    version: i32,
    primary: &Primary,
) -> ControlFlow<Verdict, View<'a>> {
    let Some((request, failover)) = cluster.request(view.obs.wall_clock) else { return Continue(view) };
    let clear = |refused| Action::Write(Write::ClearFailover { version, failover, refused });
    if due_request(&view, cluster).is_none() {
        return Break(view.verdict(Reason::SwitchoverDone, vec![clear(None)]));
    }
    let refused = |view: View<'_>, why: String| {
        let answer = clear(Some(why.clone()));
        view.verdict(Reason::SwitchoverRefused { why }, vec![answer])
    };
    if let Some(why) = drain::canceled_switchover(&view, failover) {
        return Break(refused(view, why));
    }
    if view.memory.candidate.taken_with == Some(failover) {
        let why = match &request.member {
            Some(candidate) => format!("{candidate} did not take over in time"),
            None => "no standby took over in time".to_owned(),
        };
        return Break(refused(view, why));
    }
    if let Some(why) = view.obs.obstacles.start.as_ref().filter(|_| request.leader.is_some() && !request.force) {
        let why = format!("{} could not start PostgreSQL again: {why}; `--force` switches over anyway", view.me());
        return Break(refused(view, why));
    }
    let candidates = match &request.member {
        Some(candidate) => fit(&view, cluster, primary, candidate).map(|()| vec![candidate]),
        // In a pause, only a named candidate takes the leader lock.
        None if cluster.settings().pause => Err("the cluster is paused, so a candidate must be named".to_owned()),
        None => Ok(fit_members(&view, cluster, primary)),
    };
    let candidates = candidates.and_then(|candidates| match view.backing_off(JobKind::Stop) {
        Some(failed) => Err(format!("Postgres could not be stopped: {}", failed.failure.why)),
        None => Ok(candidates),
    });
    let readiness = match (candidates, &request.member) {
        (Err(why), _) => Readiness::Refused(why),
        // A failover is the operator's way to override the check.
        (Ok(_), Some(candidate)) if request.leader.is_none() => Readiness::Ready(candidate.clone()),
        (Ok(candidates), _) => {
            switchover_readiness::check(&mut view, cluster, primary, &candidates, Some((request, failover)))
        }
    };
    match readiness {
        Readiness::Waiting => Continue(view),
        Readiness::Refused(why) => Break(refused(view, why)),
        Readiness::Ready(to) => {
            let stop = drain::handover_stop(&mut view, request, failover, &to);
            Break(view.verdict(Reason::HandingOver { to: to.to_string() }, vec![stop]))
        }
    }
}

/// The members that a planned handover could go to.
pub(super) fn fit_members<'c>(view: &View<'_>, cluster: &'c Cluster, primary: &Primary) -> Vec<&'c NodeName> {
    cluster.members.keys().filter(|name| *name != view.me() && fit(view, cluster, primary, name).is_ok()).collect()
}

/// Why a planned handover cannot go to this member.
fn fit(view: &View<'_>, cluster: &Cluster, primary: &Primary, name: &NodeName) -> Result<(), String> {
    let Some(member) = cluster.members.get(name) else {
        return Err(format!("{name} is not alive"));
    };
    let synchronous = cluster.settings().is_synchronous();
    if member.nofailover {
        Err(format!("{name} is tagged nofailover"))
    } else if !member.can_lead {
        Err(format!("{name} cannot be promoted; `pghactl why {name}` shows why"))
    } else if member.cannot_start && cluster.failover.leader.is_some() && !cluster.failover.force {
        Err(format!("{name} could not restart PostgreSQL; `pghactl why {name}` shows why"))
    } else if synchronous && !cluster.sync.standbys.contains(name) {
        Err(match member.zone.as_ref().filter(|_| member.zone == view.settings.zone && !member.nosync) {
            Some(zone) => format!(
                "{name} is not a synchronous standby: it shares zone {zone} with the primary, and other zones go first; \
                 switch over to another zone, or raise synchronous_node_count until {name} is synchronous"
            ),
            None => format!("{name} is not a synchronous standby"),
        })
    } else if synchronous && !has_votes(view, cluster) {
        Err(format!("{} other standbys must be running to vote for {name}", cluster.sync.quorum))
    } else if member.sender_in(primary).is_none() {
        Err(format!("{name} is not streaming"))
    } else {
        Ok(())
    }
}
