//! Whether a switchover can begin: its candidate must have replayed its WAL and copied the logical slots, and no
//! member may be in the middle of a rewind.

use std::cmp::Reverse;

use super::catch_up::{CatchUp, megabytes};
use crate::decide::slot_copies;
use crate::decide::view::View;
use crate::observation::{Cluster, Member, Primary};
use crate::types::lsn::Lsn;
use crate::types::name::{NodeName, SlotName};
use crate::types::time::Millis;
use crate::wire::{FailoverRequest, SynchronousMode};

/// The wait ends if the lag has not shrunk for this long. A standby that receives no WAL reports its replay position only every 10 s
/// (`wal_receiver_status_interval`).
const STALLED: Millis = Millis::from_secs(15);

/// The wait ends after this if a REST client or systemd is waiting for the outcome: both give up later.
const MAX_WAIT: Millis = Millis::from_secs(30);

/// Whether a handover can begin.
pub(super) enum Readiness {
    /// This candidate has caught up, and has the logical slots.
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
    let Some(first) = candidates.first() else {
        return Readiness::Refused("no member is eligible for promotion".to_owned());
    };
    // If any member may take over, a better one than the only synchronous standby replaces it first.
    let settings = cluster.settings();
    let is_single = settings.synchronous_mode == SynchronousMode::On && settings.synchronous_node_count == 1;
    let may_replace = is_single && request.is_none_or(|(request, _)| request.member.is_none());
    let has_slots = |name: &&NodeName| missing_slots(cluster, primary, name).is_empty();
    let mut awaited: Vec<&NodeName> = candidates.iter().copied().filter(has_slots).collect();
    let all_lack_slots = awaited.is_empty();
    if all_lack_slots && may_replace {
        let stalled = view.stalled();
        let substitutes =
            cluster.members.iter().filter(|(name, member)| is_substitute(member, primary) && !stalled.contains(*name));
        awaited = substitutes.map(|(name, _)| name).filter(has_slots).collect();
    }
    // A shutdown cannot be refused.
    let gives_up_slots = awaited.is_empty() && request.is_none();
    if gives_up_slots {
        awaited = candidates.to_vec();
    }
    let slowest = |candidate| slowest_needed(cluster, primary, candidate);
    let Some((replayed, standby)) = awaited.iter().copied().map(slowest).max() else {
        return would_lose_slots(cluster, primary, first);
    };
    let lag = primary.flushed.ahead_of(replayed);
    let (request, version) = request.unzip();
    let known = view.memory.leading.catch_up.take().filter(|wait| wait.request == version);
    let mut wait = known.unwrap_or_else(|| CatchUp::begin(version, now, primary.flushed, standby, lag));
    wait.update(now, primary.flushed, standby, lag);
    let recent = wait.recent.0;
    let has_caught_up = |replayed: Lsn| primary.flushed.ahead_of(replayed) <= most || replayed >= recent;
    // Also while only a rewind is awaited, or the replaced standby would return.
    if may_replace {
        let lags = |name: &&NodeName| replayed_by(cluster, primary, name).is_some_and(|at| !has_caught_up(at));
        let is_worse = |name: &&NodeName| lags(name) || !(gives_up_slots || has_slots(name));
        wait.replace = cluster.members.keys().filter(is_worse).cloned().collect();
    }
    let priority = |name: &NodeName| cluster.members.get(name).map(|member| member.failover_priority);
    let ready = awaited.iter().copied().filter(|name| candidates.contains(name) && has_caught_up(slowest(name).0));
    let is_awaited = request.is_none_or(|request| request.scheduled_at.is_none());
    let is_overdue = is_awaited && now.since(wait.since) >= MAX_WAIT;
    if let Some(candidate) = ready.min_by_key(|name| Reverse(priority(name))) {
        let Some(member) = rewinding(cluster, request) else { return Readiness::Ready(candidate.clone()) };
        wait.await_rewind(now, lag, member);
        view.memory.leading.catch_up = Some(wait);
        return if is_overdue { would_interrupt_rewind(member) } else { Readiness::Waiting };
    }
    let trouble = if now.since(wait.least.1) >= STALLED {
        Some("is not catching up; check for paused replay, recovery_min_apply_delay or a recovery conflict")
    } else if is_overdue {
        Some("is still catching up; try again when `pghactl list` shows less lag")
    } else {
        None
    };
    view.memory.leading.catch_up = Some(wait);
    match trouble {
        None => Readiness::Waiting,
        Some(_) if all_lack_slots => would_lose_slots(cluster, primary, first),
        Some(trouble) => {
            Readiness::Refused(format!("{standby} has a replay lag of {} MB and {trouble}", megabytes(lag)))
        }
    }
}

/// A member whose rewind the switchover would interrupt. A shutdown and `--force` do not wait.
fn rewinding<'a>(cluster: &'a Cluster, request: Option<&FailoverRequest>) -> Option<&'a NodeName> {
    request.filter(|request| !request.force)?;
    cluster.members.iter().find_map(|(name, member)| member.is_rewinding.then_some(name))
}

fn would_interrupt_rewind(member: &NodeName) -> Readiness {
    Readiness::Refused(format!(
        "{member} is still running pg_rewind, and would have to be cloned; try again when `pghactl list` shows it \
         streaming, or add `--force`"
    ))
}

/// Whether this member would be a candidate if it were the synchronous standby, and can become that.
fn is_substitute(member: &Member, primary: &Primary) -> bool {
    let is_excluded = member.nofailover || member.nosync || member.replicatefrom.is_some();
    member.is_up() && member.is_fit() && !is_excluded && member.sender_in(primary).is_some()
}

/// The logical slots that a promotion of `member` would lose.
fn missing_slots<'a>(cluster: &'a Cluster, primary: &'a Primary, member: &NodeName) -> Vec<&'a SlotName> {
    slot_copies::needed(cluster, primary).filter(|slot| !cluster.has_copy(member, slot)).collect()
}

/// Waiting would not help: copying restarts the standby, so it copies nothing while a switchover is requested.
fn would_lose_slots(cluster: &Cluster, primary: &Primary, candidate: &NodeName) -> Readiness {
    let slots: Vec<_> = missing_slots(cluster, primary, candidate).into_iter().map(SlotName::as_str).collect();
    if cluster.members.get(candidate).is_some_and(|member| member.is_closed) {
        return Readiness::Refused(format!(
            "{candidate} serves no queries, so its copies of logical slots ({}) cannot be checked; try again when the \
             transaction that `pghactl why {candidate}` describes has ended",
            slots.join(", ")
        ));
    }
    Readiness::Refused(format!(
        "{candidate} has no copy of logical slots ({}), so they would be lost; try again when it has copied them \
         (`pghactl why {candidate}` shows any obstacle), or give them up with `pghactl failover --candidate {candidate}`",
        slots.join(", ")
    ))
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
