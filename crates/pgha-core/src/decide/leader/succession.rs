//! Passes the lock on from a leader that cannot serve: its promotion has failed, or no client reaches it.
//!
//! `sync` may make no other member eligible then. The leader accepts no writes, so a standby that has all of its WAL has
//! every acknowledged commit, and the leader lists it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::lease::leaving;
use super::succession_memory::PendingPromotion;
use crate::decide::action::{Action, Drain, Write};
use crate::decide::view::{SOON, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Control, Dcs, Failing, JobKind, Postgres};
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::NodeName;
use crate::types::time::{Instant, Millis};
use crate::wire::{Initialize, SyncRecord};

/// How long a stopped primary waits for a standby to replay its WAL from the archive.
const ARCHIVE_WAIT: Millis = Millis::from_secs(45);
/// A primary that has found no successor runs this long before it tries again, because its open sessions may still work.
const RETRY_INTERVAL: Millis = Millis::from_secs(300);

/// Notes that this member has been elected, and whether its promotion is being ordered.
pub(super) fn note_promotion(view: &mut View<'_>, cluster: &Cluster, is_ordered: bool) {
    let history = &view.obs.data_dir_history;
    // An earlier order may still be pending in Postgres.
    let is_first = history.promoting_to.is_none() || history.promoting_to == history.promoted_to;
    if is_first && history.last_leader_epoch != Some(cluster.epoch.epoch) && !view.obs.may_accept_writes() {
        let is_valid = cluster.settings().is_synchronous() && cluster.sync.leader.is_some() && !cluster.sync.unreadable;
        let (sync, is_forced) = (is_valid.then(|| SyncRecord::clone(&cluster.sync)), view.memory.candidate.was_forced);
        let promotion = &mut view.memory.leading.succession.promotion;
        promotion.get_or_insert(PendingPromotion { sync, is_forced, is_ordered }).is_ordered |= is_ordered;
    }
}

/// Handles an elected standby that is unfit, or whose promotion has failed before it began. It keeps running, so that the others can
/// stream from it. Without a successor the promotion is tried once, because a check may be wrong.
pub(super) fn unfit_standby(view: &mut View<'_>, cluster: &Cluster, version: i32) -> Option<Verdict> {
    let (obs, now, ttl) = (view.obs, view.now(), view.timing().base_ttl());
    let (Postgres::Running(running), Some(standby)) = (&obs.postgres, obs.postgres.standby()) else { return None };
    // The restart after a promotion that hung can outlast the backoff.
    let was_tried = view.memory.leading.succession.pending(obs).is_some_and(|it| it.is_ordered);
    let failed = view.memory.backoff.as_ref().filter(|it| it.kind == JobKind::Promote && (was_tried || now < it.until));
    let why = (failed.map(|it| format!("the promotion failed: {}", it.failure.why)))
        .or_else(|| obs.obstacles.promotion.as_ref().map(|why| format!("the promotion would fail: {why}")))
        .or_else(|| cluster.unreachable(view.me()).map(|why| why.to_string()))?;
    note_promotion(view, cluster, false);
    let memory = &mut view.memory.leading.succession;
    let PendingPromotion { sync, is_forced, is_ordered } = memory.pending(obs).cloned()?;
    let since = memory.search.get_or_insert((now, why.clone())).0;
    // The others go first after the release.
    if let Some(backoff) = view.memory.backoff.as_mut().filter(|it| is_ordered && it.kind == JobKind::Promote) {
        backoff.until = backoff.until.max(now + ttl);
    }
    let may_vouch = sync.is_some() && !is_forced && standby.complete && now.since(since) < ttl;
    let end = (running.timeline, standby.position());
    let found = may_vouch.then(|| search(view, cluster, version, end, since)).flatten();
    let release = || Verdict { reason: Reason::CannotLead { why }, actions: leaving(view, version), wake: SOON };
    found.or_else(|| is_ordered.then(release))
}

/// Whether a promotion that was ordered at `since` hangs before it has begun. Its lease is too old by now to begin it.
pub(super) fn is_promotion_stuck(view: &View<'_>, since: Instant) -> bool {
    view.memory.leading.succession.pending(view.obs).is_some() && view.now().since(since) >= view.timing().ttl
}

/// If the verdict releases the lock before a promotion has begun, makes the members eligible again that were so before.
pub(in crate::decide) fn restore_sync(view: &View<'_>, mut verdict: Verdict) -> Verdict {
    let (Some(promotion), Dcs::Seen(cluster)) = (view.memory.leading.succession.pending(view.obs), &view.obs.dcs)
    else {
        return verdict;
    };
    let is_replaced = cluster.sync.leader.as_ref() == Some(view.me()) && cluster.sync.standbys.is_empty();
    let is_idle = view.obs.job.is_none_or(|job| job.is_spent()) && !view.obs.may_accept_writes();
    let names_successor = matches!(verdict.reason, Reason::NamingSuccessor { .. });
    if let Some(record) = promotion.sync.as_ref().filter(|_| is_replaced && is_idle && !names_successor) {
        write_before_release(&mut verdict.actions, cluster, record.clone());
    }
    verdict
}

/// Stops a primary that no new client can write to, if another member may get all of its WAL.
pub(super) fn stop_unreachable(
    view: &mut View<'_>,
    cluster: &Cluster,
    has_candidate: impl FnOnce(&View<'_>) -> bool,
) -> Option<Verdict> {
    view.memory.leading.succession.search = None;
    let (now, timing, memory) = (view.now(), view.timing(), &view.memory.leading.succession);
    let is_due = now.since(memory.unreachable_since?) >= timing.base_ttl().max(timing.failover_delay)
        && memory.searched_in_vain.is_none_or(|at| now.since(at) >= RETRY_INTERVAL)
        && view.backing_off(JobKind::Stop).is_none();
    // Without a standby that streams, the WAL goes through the archive, and Postgres must start again if that fails.
    let can_try = view.can_start() && !matches!(view.obs.failing, Some(Failing::Archiving { .. }));
    let names = successors(view, cluster);
    if !is_due || names.is_empty() || !(can_try || has_candidate(view)) {
        return None;
    }
    let why = cluster.unreachable(view.me())?;
    // Members that this one cannot reach may not hear from the balancers that do reach it.
    let is_current = |asked| now.since(asked) < timing.base_ttl();
    let Some(answers) = view.obs.peers.as_ref().filter(|it| is_current(it.asked)) else {
        let reason = Reason::SeekingSuccessor { why: why.to_string() };
        return Some(Verdict { reason, actions: vec![Action::AskPeers(names)], wake: SOON });
    };
    names.iter().find(|name| answers.positions.contains_key(*name))?;
    view.memory.leading.succession.search = Some((now, why.to_string()));
    let stop = Action::Stop { checkpoint: false, drain: Drain::Skip };
    Some(Verdict { reason: Reason::StoppingUnreachable { why }, actions: vec![stop], wake: SOON })
}

/// Continues after that stop. `None` if there is no successor, so that Postgres starts again.
pub(super) fn after_stop(view: &mut View<'_>, cluster: &Cluster, version: i32, control: &Control) -> Option<Verdict> {
    view.memory.leading.succession.search.as_ref()?;
    let since = view.memory.leading.down_since.filter(|since| view.now().since(*since) < ARCHIVE_WAIT);
    let found = since.zip(control.end_of_changes());
    let found = found.and_then(|(since, end)| search(view, cluster, version, (control.timeline, end), since));
    if found.is_none() {
        let memory = &mut view.memory.leading.succession;
        (memory.search, memory.searched_in_vain) = (None, Some(view.obs.now));
    }
    found
}

/// Asks the other members for their positions until one has reached `end`. `None` if none can.
fn search(
    view: &View<'_>,
    cluster: &Cluster,
    version: i32,
    (timeline, end): (Timeline, Lsn),
    since: Instant,
) -> Option<Verdict> {
    let names = successors(view, cluster);
    // A standby reports the timeline of its last restartpoint, which can precede a promotion of its own.
    let begun = view.obs.data_dir_history.promoted_to.max(view.obs.data_dir_history.promoting_to);
    if names.is_empty() || timeline != cluster.history.timeline() || begun > Some(timeline) {
        return None;
    }
    let is_fresh = |asked: Instant| asked >= since && view.now().since(asked) < view.timing().heartbeat + SOON;
    let answers = view.obs.peers.as_ref().filter(|peers| is_fresh(peers.asked));
    let ready = answers.into_iter().flat_map(|it| &it.positions).filter(|(name, peer)| {
        names.contains(*name) && peer.can_lead && peer.timeline == timeline && peer.position >= end
    });
    let rank = |name: &&NodeName| cluster.members.get(*name).map(|it| (it.cannot_start, Reverse(it.failover_priority)));
    let Some(successor) = ready.map(|(name, _)| name).min_by_key(rank) else {
        let ask = answers.is_none_or(|it| view.now().since(it.asked) >= SOON).then_some(Action::AskPeers(names));
        let (_, why) = view.memory.leading.succession.search.clone()?;
        return Some(Verdict { reason: Reason::SeekingSuccessor { why }, actions: vec![], wake: SOON }.and(ask));
    };
    let mut actions = leaving(view, version);
    if cluster.settings().is_synchronous() {
        let record = SyncRecord { standbys: [successor.clone()].into(), ..SyncRecord::claimed_by(view.me()) };
        write_before_release(&mut actions, cluster, record);
    }
    Some(Verdict { reason: Reason::NamingSuccessor { successor: successor.clone() }, actions, wake: SOON })
}

/// The members that would take the lock if they had the WAL.
fn successors(view: &View<'_>, cluster: &Cluster) -> BTreeSet<NodeName> {
    let elects = !cluster.settings().pause && matches!(cluster.initialize, Initialize::Done(_));
    let failsafe = &cluster.failsafe.members;
    let able = cluster.members.iter().filter(|(name, it)| {
        let is_listed = failsafe.is_empty() || failsafe.contains_key(*name);
        elects && *name != view.me() && it.is_up() && !it.is_primary && it.can_lead && is_listed
    });
    able.map(|(name, _)| name.clone()).collect()
}

/// The lease is gone by then, so that no later agent process accepts writes while `sync` lists members that they do not wait for.
fn write_before_release(actions: &mut Vec<Action>, cluster: &Cluster, record: SyncRecord) {
    let release = actions.iter().enumerate().find_map(|(at, action)| match action {
        Action::Write(Write::ReleaseLeadership { version }) => Some((at, *version)),
        _ => None,
    });
    if let Some((at, version)) = release {
        actions.insert(at, Action::Write(Write::WriteSync { version, sync: cluster.sync.version, record }));
    }
}
