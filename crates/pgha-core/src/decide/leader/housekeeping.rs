//! Routine work of a healthy primary: synchronous standbys, replication slots, and the checkpoint after a promotion.

use std::collections::btree_set::Difference;

use crate::decide::action::{Action, Write};
use crate::decide::view::{SETTLING, Verdict, View};
use crate::decide::{failover_slots, slots};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Member, Primary, Running};
use crate::sync::{self, StandbyHealth, Step};
use crate::types::name::{NodeName, StreamName};
use crate::types::time::Millis;
use crate::wire::{ClusterSettings, SyncRecord};

/// The loop interval while there is no synchronous standby but a member could become one. Until then, a single failure
/// loses commits.
const UNPROTECTED_POLL: Millis = Millis(200);

/// After a disturbance, standbys get this many heartbeats to reconnect to the primary and to ZooKeeper.
const RECONNECT_HEARTBEATS: u64 = 6;

pub(super) fn housekeeping(
    mut view: View<'_>,
    cluster: &Cluster,
    version: i32,
    running: &Running,
    primary: &Primary,
) -> Verdict {
    let settings = cluster.settings();
    let write = |record: SyncRecord| Action::Write(Write::WriteSync { version, sync: cluster.sync.version, record });
    if view.memory.leading.sync_ordered.is_some() && view.memory.leading.sync_ordered == cluster.sync.version {
        // Rewriting the znode makes the earlier, unanswered write fail. That one could otherwise still set an outdated
        // value.
        let mut record = SyncRecord::clone(&cluster.sync);
        if cluster.sync.unreadable {
            // It reads as a record without a leader, which would make every member eligible.
            record.leader = Some(view.me().clone());
        }
        return view.verdict(Reason::ConfirmingSync, vec![write(record)]).within(SETTLING);
    }
    if awaits_standbys(&view, cluster, primary) {
        return view.verdict(Reason::AwaitingStandbys, vec![]).within(SETTLING);
    }
    let mut stalled = view.stalled();
    stalled.extend(view.memory.leading.catch_up.iter().flat_map(|wait| wait.replace.iter().cloned()));
    let leading = &view.memory.leading;
    let zone = view.settings.zone.clone();
    let health = StandbyHealth { stalled, lagging: leading.lagging.names(), unfit: leading.unfit.counted(), zone };
    let barrier = std::mem::take(&mut view.memory.leading.sync_barrier);
    let (step, barrier) = sync::step(view.me(), settings, &cluster.sync, primary, &cluster.members, &health, barrier);
    view.memory.leading.sync_barrier = barrier;
    let awaited_slots = failover_slots::of_leader(&view, cluster, primary, &step);
    let (reason, step_action, settling) = match step {
        Step::Settled => (settled(settings, &cluster.sync, primary), None, false),
        Step::Claim(record) => (Reason::ClaimingSync, Some(write(record)), true),
        Step::Record(record) => (recording(&cluster.sync, &record), Some(write(record)), true),
        Step::SetNames(names) => {
            let reason = Reason::ChangingSyncNames { awaited: names.describe() };
            (reason, Some(Action::SetSyncNames(names.render())), true)
        }
        Step::WaitApplied => (Reason::WaitingForSync, None, true),
        Step::WaitCaughtUp => (Reason::CatchingUpSync, None, true),
    };
    let records = step_action.as_ref().is_some_and(|action| matches!(action, Action::Write(Write::WriteSync { .. })));
    view.memory.leading.sync_ordered = cluster.sync.version.filter(|_| records);
    // This step comes first, so that the failure of another action cannot block it.
    let mut actions: Vec<Action> = step_action.into_iter().collect();
    if primary.checkpoint_pending {
        actions.extend(view.checkpoint(running.timeline));
    }
    let mut slots = slots::of_leader(&mut view, cluster, running.timeline, primary);
    actions.append(&mut slots);
    actions.extend(awaited_slots);
    actions.extend(reserve_stray(&view, cluster, version));
    let others = |(name, member): (&NodeName, &Member)| name != view.me() && member.is_up();
    let lonely = settings.is_synchronous() && cluster.sync.standbys.is_empty() && cluster.members.iter().any(others);
    let waited_for = view.memory.leading.unconfirmed.iter().filter(|(name, _)| cluster.sync.standbys.contains(*name));
    let stalls = waited_for.map(|(_, still)| (still.since + view.stall()).since(view.now())).filter(|left| left.0 > 0);
    let stalls = stalls.min().unwrap_or(Millis(u64::MAX));
    let attention = if cluster.sync.standbys.is_empty() { view.timing().heartbeat } else { view.attention() };
    let decision = view.verdict(reason, actions).within(stalls).within(attention);
    match (settling, lonely) {
        (true, _) => decision.within(SETTLING),
        (false, true) => decision.within(UNPROTECTED_POLL),
        (false, false) => decision,
    }
}

/// Whether a synchronous standby is missing only because a disturbance has just ended. Removing it would acknowledge the waiting
/// commits on this host alone. If another standby could release them, it gets just one heartbeat.
fn awaits_standbys(view: &View<'_>, cluster: &Cluster, primary: &Primary) -> bool {
    let heartbeat = view.timing().heartbeat;
    let age = view.memory.leading.disturbed.map(|at| view.now().since(at));
    let Some(age) = age.filter(|age| age.0 < heartbeat.0 * RECONNECT_HEARTBEATS) else { return false };
    let stalled = view.stalled();
    let is_back = |name: &NodeName| {
        !stalled.contains(name) && cluster.members.get(name).is_some_and(|it| it.sender_in(primary).is_some())
    };
    // It confirms commits although its ZooKeeper session has expired.
    let lacks_only_znode = |name: &NodeName| {
        let mut streams = primary.senders.iter().filter(|it| it.streaming).filter_map(|it| StreamName::parse(&it.name));
        !cluster.members.contains_key(name) && streams.any(|stream| stream.member() == name)
    };
    let mut missing = cluster.sync.standbys.iter().filter(|name| !is_back(name)).peekable();
    cluster.sync.leader.as_ref() == Some(view.me())
        && missing.peek().is_some()
        && (age < heartbeat || missing.all(lacks_only_znode) || !cluster.members.keys().any(is_back))
}

/// Reserves the ID of a stray timeline in the archive, so that whichever member is promoted next skips it. If the reservations
/// are lost, writing one would cancel the margin of the next promotion.
fn reserve_stray(view: &View<'_>, cluster: &Cluster, version: i32) -> Option<Action> {
    let (timeline, reserved) = (view.obs.archived_timeline?, cluster.history.reserved?);
    (timeline > reserved).then_some(Action::Write(Write::ReserveTimeline { version, timeline }))
}

/// The reason to report if the synchronous standbys need no change, which does not mean that there are any.
fn settled(settings: &ClusterSettings, sync: &SyncRecord, primary: &Primary) -> Reason {
    if !settings.is_synchronous() {
        Reason::Leading
    } else if sync::waits_in_vain(primary) {
        Reason::CommitsWait
    } else if sync.standbys.is_empty() {
        Reason::LeadingAlone
    } else {
        Reason::Leading
    }
}

/// The reason that describes a change of `sync`.
fn recording(old: &SyncRecord, new: &SyncRecord) -> Reason {
    let listed = |names: Difference<'_, NodeName>| names.map(NodeName::as_str).collect::<Vec<_>>().join(", ");
    let (added, removed) =
        (listed(new.standbys.difference(&old.standbys)), listed(old.standbys.difference(&new.standbys)));
    match (added.is_empty(), removed.is_empty()) {
        (false, _) => Reason::AddingSyncStandby { names: added },
        (true, false) => Reason::RemovingSyncStandby { names: removed },
        (true, true) => Reason::ChangingQuorum { quorum: new.quorum },
    }
}
