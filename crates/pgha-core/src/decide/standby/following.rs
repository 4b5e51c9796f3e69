//! Rules for a running standby: follow the right upstream, detect divergence, and maintain its slots.

use super::stalled_replication::{StalledStandby, stalled_replication};
use super::upstream::redirected;
use super::{delayed, feed::Feed, rejoin::diverged};
use crate::decide::action::Action;
use crate::decide::drain;
use crate::decide::rejoin_method;
use crate::decide::view::{SOON, Verdict, View};
use crate::decide::{slot_copies, slots};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Running, Standby};
use crate::sync::StandbyNames;
use crate::types::time::Millis;

/// A requested restartpoint takes effect within this time.
const RESTARTPOINT: Millis = Millis::from_secs(5);

pub(super) fn following(
    mut view: View<'_>,
    cluster: &Cluster,
    feed: &Feed<'_>,

    running: &Running,
    standby: &Standby,
) -> Verdict {
    let Feed { leader, ref upstream, .. } = *feed;
    if let Some(verdict) = drain::requested_restart(&mut view, false) {
        return verdict;
    }
    let is_delayed = view.settings.delayed;
    // A restart would resume the replay.
    let is_held = cluster.settings().pause || is_delayed && standby.paused;
    if view.obs.obstacles.outside_unit && !is_held && view.can_start() {
        let stop = drain::best_effort_stop(&view, false);
        return view.verdict(Reason::RestartingInUnit, vec![stop]);
    }
    if let Some(shortage) = standby.shortage.clone().filter(|_| !view.is_held(cluster) && view.can_start()) {
        // Standbys restart one after the other, because one that still streams confirms commits even while its replay
        // is paused. A synchronous standby goes last.
        let others = cluster.members.keys().filter(|name| *name != leader && *name < view.me()).count();
        let turn = Millis(view.timing().heartbeat.0 * 2 * others as u64);
        let recorded = cluster.sync.standbys.contains(view.me());
        let turn = if recorded { turn.max(view.timing().base_ttl()) } else { turn };
        let waited = view.memory.following.short_since.map_or(Millis(0), |since| view.now().since(since));
        let reason = Reason::RestartingToReplay { shortage };
        if waited < turn {
            return view.verdict(reason, vec![]).within(Millis(turn.0 - waited.0));
        }
        let stop = drain::best_effort_stop(&view, false);
        return view.verdict(reason, vec![stop]);
    }
    let source = feed.state.as_deref();
    let parted = source.filter(|_| !delayed::has_joined(&view, cluster)).and_then(|source| {
        rejoin_method::standby_has_diverged(
            running.timeline,
            standby,
            &view.obs.data_dir_history,
            view.me(),
            source,
            &cluster.history,
        )
    });
    let newest = source.and_then(|source| source.timeline);
    if parted == Some(true)
        && standby.closed.is_none()
        && let Some(newest) = newest.filter(|newest| running.timeline < *newest)
    {
        // After a restart it reports the timeline of its last restartpoint. It would seem to have continued on a
        // timeline that it actually left in time.
        let ordered = view.memory.checkpoint.filter(|order| order.timeline == newest).map(|order| order.at);
        if ordered.is_none_or(|at| view.now().since(at) < RESTARTPOINT) {
            let actions = view.checkpoint(newest).into_iter().collect();
            return view.verdict(Reason::NotStreaming { leader: feed.head.clone() }, actions).within(Millis(500));
        }
    }
    if parted == Some(true) {
        return diverged(view, cluster, feed);
    }
    if let Some(stop) = delayed::stop_for_timeline(&view, cluster, running, standby).filter(|_| parted == Some(false)) {
        return view.verdict(Reason::RestartingForTimeline, vec![stop]);
    }
    if !standby.streaming && rejoin_method::awaits_record(&view.obs.data_dir_history, &cluster.history) {
        return view.verdict(Reason::WaitingForHistory { leader: feed.head.clone() }, vec![]).within(SOON);
    }
    // A synchronous standby keeps its upstream until another one replaces it.
    let counted_on = standby.streaming
        && standby.upstream.as_ref() == Some(&feed.head)
        && cluster.settings().is_synchronous()
        && cluster.sync.standbys.contains(view.me());
    if standby.upstream != *upstream && !counted_on {
        return redirected(view, feed);
    }
    if !standby.streaming && upstream.is_some() && !(is_delayed && standby.delayed) {
        let stalled = StalledStandby {
            reason: if is_delayed {
                Reason::ReplayingDelayed
            } else {
                Reason::NotStreaming { leader: feed.head.clone() }
            },
            // A standby with a backlog replays it all before it connects again.
            position: standby.replayed,
            upstream: standby.upstream.clone(),
            paused: standby.paused || standby.delayed,
        };
        // A stopped leader may be waiting for this standby to replay its timeline from the archive. Only a restartpoint shows that.
        let has_passed = cluster.history.switches.end_of(running.timeline).is_some_and(|end| standby.replayed > end);
        let is_awaited = has_passed && source.is_some_and(|source| !source.is_running);
        let restartpoint = is_awaited.then(|| view.checkpoint(cluster.history.timeline())).flatten();
        return stalled_replication(view, cluster, feed, stalled).and(restartpoint);
    }
    view.memory.serves();
    view.memory.following.stall = None;
    if let Some(why) = standby.closed {
        // Its slots wait until it can be queried.
        return view.verdict(Reason::StandbyClosed { why }, vec![]);
    }
    let settings = cluster.settings();
    // A pause keeps the old data directory, unless an operator requested the clone.
    let ordered = view.memory.order.take().is_some();
    // PostgreSQL also reports `streaming` for an attempt that then fails, and a clone of a standby can be behind the old data.
    let is_behind = standby.streaming && standby.position() < cluster.status.optime;
    let drops_old_data = view.obs.data_dir_history.old_data_kept
        && !is_behind
        && !view.settings.adoption.keeps_data
        && (standby.streaming || leader != view.me())
        && (ordered || !settings.pause);
    if slot_copies::must_convert(&mut view, cluster, leader, standby, is_held) {
        let stop = drain::best_effort_stop(&view, false);
        return view.verdict(Reason::RestartingForSlots, vec![stop]);
    }
    if let Some(primary) = if cluster.mode().is_standby() { feed.primary.as_ref() } else { Some(&feed.head) } {
        let missing = slot_copies::to_copy(&mut view, cluster, leader, standby);
        if !missing.is_empty() {
            return view.verdict(
                Reason::CopyingSlots { leader: primary.clone() },
                vec![Action::CopySlots(primary.clone(), missing)],
            );
        }
    }
    let mut actions = slots::of_standby(&mut view, cluster, leader, standby);
    if standby.checkpoint_pending {
        actions.extend(view.checkpoint(running.timeline));
    }
    if standby.has_sync_names != settings.is_strict() {
        // Commits wait only once the checkpointer has loaded a value, and at the promotion it may be busy for seconds.
        actions.push(Action::SetSyncNames(StandbyNames::without_standbys(settings).render()));
    }
    if drops_old_data {
        actions.push(Action::RemoveOldData);
        return view.verdict(Reason::DroppingOldData, actions);
    }
    match upstream {
        _ if settings.pause => view.verdict(Reason::Paused, actions),
        Some(_) if !standby.streaming => view.verdict(Reason::ReplayingDelayed, actions),
        Some(upstream) => view.verdict(Reason::Following { leader: upstream.clone() }, actions),
        None => view.verdict(Reason::Replaying, actions),
    }
}
