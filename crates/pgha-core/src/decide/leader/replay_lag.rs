//! A planned handover begins only when a candidate has replayed its WAL: writes are unavailable for as long as it still has to.

use std::cmp::Reverse;

use super::super::view::View;
use super::catch_up::{CatchUp, megabytes};
use crate::observation::{Cluster, Primary};
use crate::types::lsn::Lsn;
use crate::types::name::NodeName;
use crate::types::time::Millis;
use crate::wire::{FailoverRequest, SynchronousMode};

/// The wait ends if the lag has not shrunk for this long. A standby that receives no WAL reports its replay position only every 10 s
/// (`wal_receiver_status_interval`).
const STALLED: Millis = Millis::from_secs(15);

/// The wait ends after this if a REST client or systemd is waiting for the outcome: both give up later.
const LONGEST: Millis = Millis::from_secs(30);

/// Whether a handover can begin.
pub(super) enum Readiness {
    /// This candidate has caught up.
    Ready(NodeName),
    /// None has yet; see [`CatchUp`].
    Waiting,
    /// It cannot, for this reason.
    Refused(String),
}

/// `request` is the switchover with its version, or `None` if the agent is shutting down.
pub(super) fn check(
    view: &mut View<'_>,
    cluster: &Cluster,
    primary: &Primary,
    candidates: &[&NodeName],
    request: Option<(&FailoverRequest, i32)>,
) -> Readiness {
    let (now, most) = (view.now(), view.settings.handover_lag_bytes);
    let slowest = |candidate| slowest_needed(cluster, primary, candidate);
    let Some((replayed, standby)) = candidates.iter().copied().map(slowest).max() else {
        return Readiness::Refused("no member is fit to take over".to_owned());
    };
    let lag = primary.flushed.ahead_of(replayed);
    let (request, version) = request.unzip();
    let known = view.memory.leading.catch_up.take().filter(|wait| wait.request == version);
    let mut wait = known.unwrap_or_else(|| CatchUp::begin(version, now, primary.flushed, standby, lag));
    wait.update(now, primary.flushed, standby, lag);
    let recent = wait.recent.0;
    let has_caught_up = |replayed: Lsn| primary.flushed.ahead_of(replayed) <= most || replayed >= recent;
    let priority = |name: &NodeName| cluster.members.get(name).map(|member| member.failover_priority);
    let ready = candidates.iter().copied().filter(|name| has_caught_up(slowest(name).0));
    if let Some(candidate) = ready.min_by_key(|name| Reverse(priority(name))) {
        return Readiness::Ready(candidate.clone());
    }
    // If any member may take over, one that has caught up becomes the synchronous standby first.
    let settings = cluster.settings();
    let is_single = settings.synchronous_mode == SynchronousMode::On && settings.synchronous_node_count == 1;
    if is_single && request.is_none_or(|request| request.member.is_none()) {
        let lags = |name: &&NodeName| replayed_by(cluster, primary, name).is_some_and(|at| !has_caught_up(at));
        wait.replace = cluster.members.keys().filter(lags).cloned().collect();
    }
    let is_awaited = request.is_none_or(|request| request.scheduled_at.is_none());
    let trouble = if now.since(wait.least.1) >= STALLED {
        Some("is not catching up; check for paused replay, recovery_min_apply_delay or a recovery conflict")
    } else if is_awaited && now.since(wait.since) >= LONGEST {
        Some("is still catching up; try again when `pghactl list` shows less lag")
    } else {
        None
    };
    view.memory.leading.catch_up = Some(wait);
    trouble.map_or(Readiness::Waiting, |trouble| {
        Readiness::Refused(format!("{standby} has a replay lag of {} MB and {trouble}", megabytes(lag)))
    })
}

fn replayed_by(cluster: &Cluster, primary: &Primary, name: &NodeName) -> Option<Lsn> {
    Some(cluster.members.get(name)?.sender_in(primary)?.replayed)
}

/// The standby whose replay a promotion of `candidate` would wait for, and its position. That may be one of its voters, because a
/// standby votes only when it has replayed all that it has.
fn slowest_needed<'a>(cluster: &'a Cluster, primary: &Primary, candidate: &'a NodeName) -> (Lsn, &'a NodeName) {
    let position = |name: &'a NodeName| (replayed_by(cluster, primary, name).unwrap_or(primary.flushed), name);
    let mut voters: Vec<_> = cluster.sync.standbys.iter().filter(|name| *name != candidate).map(position).collect();
    voters.sort_by_key(|voter| Reverse(*voter));
    voters.into_iter().take(cluster.sync.quorum).fold(position(candidate), Ord::min)
}
