//! Copies of logical slots on standbys: when one is created or replaced, and which members have them.

use std::collections::{BTreeMap, BTreeSet};

use super::failover_slots::{is_synchronized, needs_start};
use super::memory::SlotCopying;
use super::settings::Settings;
use super::site::record;
use super::view::View;
use crate::observation::{Cluster, Dcs, JobKind, Observation, Postgres, Primary, Slot, Standby};
use crate::types::lsn::Lsn;
use crate::types::name::{NodeName, SlotName};
use crate::types::time::Millis;
use crate::wire::Mode;

/// How long the slot sync worker gets for a slot before the standby copies it. The worker can create a slot only once the
/// consumer has advanced it beyond the standby's oldest transaction, which takes up to two `xl_running_xacts` records, 15 s apart.
const SYNC_TIMEOUT: Millis = Millis::from_secs(45);

/// The logical slots that a change of the primary must keep.
fn protected(cluster: &Cluster) -> BTreeSet<&SlotName> {
    cluster.kept_slots().into_iter().chain(&cluster.status.failover_slots).collect()
}

/// The protected slots that this member would have as the primary, for its znode. `None` if the cluster has none.
pub fn usable_logical_slots(obs: &Observation) -> Option<BTreeSet<SlotName>> {
    let Dcs::Seen(cluster) = &obs.dcs else { return None };
    let protected = protected(cluster);
    protected.first()?;
    let slots = obs.postgres.standby().map(|it| &it.slots).or(obs.postgres.primary().map(|it| &it.slots));
    let is_usable = |name: &&SlotName| {
        let copy = slots.and_then(|slots| slots.logical.get(*name));
        copy.is_some_and(|copy| !copy.incomplete && !is_stale(cluster, name, copy))
    };
    Some(protected.into_iter().filter(is_usable).cloned().collect())
}

/// The oldest position of the leader's logical slots that this standby has yet to copy.
pub fn oldest_uncopied(settings: &Settings, cluster: &Cluster, postgres: &Postgres) -> Option<Lsn> {
    let standby = postgres.standby().filter(|standby| keeps_copies(settings) && standby.closed.is_none())?;
    (cluster.kept_slots().into_iter())
        .filter(|slot| !standby.slots.has(slot))
        .filter_map(|slot| cluster.status.slots.get(slot))
        .min()
        .copied()
}

fn keeps_copies(settings: &Settings) -> bool {
    !settings.nofailover && !settings.nostream
}

/// The usable slots of the primary that its successor needs, including those that it has yet to publish or is about to create.
pub(super) fn needed<'a>(cluster: &'a Cluster, primary: &'a Primary) -> impl Iterator<Item = &'a SlotName> {
    // A slot that is being created has no position yet.
    let usable = primary.slots.logical.iter().filter(|(_, slot)| !slot.invalidated && slot.position != Lsn::INVALID);
    let kept = usable.filter(move |(name, slot)| slot.failover || cluster.may_keep(name)).map(|(name, _)| name);
    // Once it is listed, no successor would create it.
    let is_due = move |name: &&SlotName| {
        cluster.is_announced(&primary.slots, name) || !cluster.status.logical_slots.contains_key(*name)
    };
    kept.chain(primary.slots.creatable.iter().filter(is_due))
}

/// The positions of the leader's slots. `None` while `status` is still the previous leader's, which may have had WAL
/// that the cluster has lost.
pub(super) fn positions<'a>(cluster: &'a Cluster, leader: &NodeName) -> Option<&'a BTreeMap<SlotName, Lsn>> {
    let leads_on = cluster
        .members
        .get(leader)
        .filter(|member| member.is_primary || member.follows_source)
        .and_then(|member| member.timeline);
    (leads_on.is_some() && leads_on == cluster.status.timeline).then_some(&cluster.status.slots)
}

/// Whether a standby's copy of a logical slot must make room for a new copy: it is invalidated, or an operator has recreated the
/// primary's slot with another database or plugin.
pub(super) fn is_stale(cluster: &Cluster, name: &SlotName, copy: &Slot) -> bool {
    let original = cluster.status.recorded_slots().get(name).copied().flatten();
    copy.invalidated || original.zip(copy.source).is_some_and(|(original, copy)| original != copy)
}

/// Whether commits can continue without this standby: another one has been streaming for a while, or there is no other.
fn is_relieved(view: &mut View<'_>, cluster: &Cluster, leader: &NodeName) -> bool {
    let mut others = cluster.members.iter().filter(|(name, _)| *name != view.me() && *name != leader).peekable();
    if !cluster.sync.standbys.contains(view.me()) || others.peek().is_none() {
        return true;
    }
    // `status` lists the members that stream.
    let streams = |name: &NodeName| cluster.status.slots.keys().any(|slot| name.owns(slot));
    let now = view.now();
    let since = others.any(|(name, member)| member.is_running && streams(name));
    view.memory.following.relieved_since = since.then(|| view.memory.following.relieved_since.unwrap_or(now));
    let settled = Millis(view.timing().heartbeat.0 * 2);
    view.memory.following.relieved_since.is_some_and(|since| now.since(since) >= settled)
}

/// How long this member waits before a restart, so that the standbys restart one after the other. A synchronous one comes last: by
/// then one that has the copies has usually replaced it, and no commit waits for its restart.
fn turn(view: &View<'_>, cluster: &Cluster, leader: &NodeName) -> Millis {
    let is_sync = |name: &NodeName| cluster.sync.standbys.contains(name);
    let is_earlier = |name: &&NodeName| *name != leader && (is_sync(name), *name) < (is_sync(view.me()), view.me());
    let place = cluster.members.keys().filter(is_earlier).count() as u64;
    Millis(view.timing().base_ttl().0 * place)
}

/// Whether this standby should restart now to convert its failover slots. Members do that one after the other, and not while
/// they are `held` or a change of the primary is under way.
pub(super) fn must_convert(
    view: &mut View<'_>,
    cluster: &Cluster,
    leader: &NodeName,
    standby: &Standby,
    held: bool,
) -> bool {
    let is_stuck = needs_start(view.settings, cluster, &standby.slots);
    let is_switching = cluster.request(view.obs.wall_clock).is_some()
        || !matches!(cluster.mode(), Mode::Primary | Mode::Standby)
        || record::is_switching(view, cluster);
    let since = view.memory.following.stuck_slots_since.take();
    if !is_stuck || held || is_switching || !view.can_start() || view.backing_off(JobKind::Stop).is_some() {
        return false;
    }
    let since = since.unwrap_or(view.now());
    let waits = view.now().since(since);
    // The demoted primary restarts first.
    let is_due = waits >= Millis(view.timing().base_ttl().0 + turn(view, cluster, leader).0);
    let is_due = (is_relieved(view, cluster, leader) || waits >= view.settings.stall_timeout) && is_due;
    view.memory.following.stuck_slots_since = (!is_due).then_some(since);
    is_due
}

/// The missing logical slots that this standby should copy now. Copying restarts Postgres, so members do it one after
/// the other, not during a switchover, site switchover or failover request, and not again if it did not help.
pub(super) fn to_copy(
    view: &mut View<'_>,
    cluster: &Cluster,
    leader: &NodeName,
    standby: &Standby,
) -> BTreeSet<SlotName> {
    let barred = !keeps_copies(view.settings) || !view.can_start();
    let asked = cluster.request(view.obs.wall_clock).is_some() || cluster.mode() == Mode::Demoting;
    if barred || cluster.settings().pause || asked || view.backing_off(JobKind::CopySlots).is_some() {
        return BTreeSet::new();
    }
    let leaders = positions(cluster, leader);
    let position = |slot: &SlotName| leaders.and_then(|it| it.get(slot));
    let (now, settings) = (view.now(), view.settings);
    let turn = turn(view, cluster, leader);
    let (pause, free) = (view.settings.stall_timeout, view.free_slots());
    let relieved = is_relieved(view, cluster, leader);
    let known = std::mem::take(&mut view.memory.slot_copies);
    view.memory.slot_copies = (cluster.kept_slots().into_iter())
        .filter_map(|slot| {
            let known = known.get(slot).copied().unwrap_or_default();
            let lacks = !standby.slots.has(slot) && position(slot).is_some();
            let missing = lacks.then(|| known.missing.unwrap_or(now));
            let ordered = known.ordered.filter(|ordered| now.since(*ordered) < pause);
            (missing.is_some() || ordered.is_some()).then(|| (slot.clone(), SlotCopying { missing, ordered }))
        })
        .collect();
    // A slot that is temporarily ahead of this standby does not lose its turn.
    let usable = |slot: &SlotName| position(slot).is_some_and(|position| standby.replayed >= *position);
    let head_start = |slot: &SlotName| {
        if is_synchronized(settings, cluster, &standby.slots, slot) { SYNC_TIMEOUT } else { Millis(0) }
    };
    let missing = |(slot, copying): &(&SlotName, &SlotCopying)| {
        copying.missing.is_some_and(|since| now.since(since) >= head_start(slot)) && usable(slot)
    };
    let is_due = |(slot, copying): (&SlotName, &SlotCopying)| {
        let waits = copying.missing.map_or(Millis(0), |since| now.since(since + head_start(slot)));
        copying.ordered.is_none() && waits >= turn && (relieved || waits >= pause)
    };
    if !view.memory.slot_copies.iter().filter(missing).any(is_due) {
        return BTreeSet::new();
    }
    // One restart copies them all. A server with more slots on disk than `max_replication_slots` does not start
    // (`RestoreSlotFromDisk`).
    let wanted: BTreeSet<SlotName> =
        view.memory.slot_copies.iter().filter(missing).map(|(slot, _)| slot.clone()).take(free).collect();
    for slot in &wanted {
        if let Some(copying) = view.memory.slot_copies.get_mut(slot) {
            copying.ordered = Some(now);
        }
    }
    wanted
}
