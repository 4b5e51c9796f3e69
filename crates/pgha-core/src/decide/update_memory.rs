//! Updates the agent's memory from an observation, before any rule runs.

use super::election::last_known_cluster::KnownCluster;
use super::memory::{Backoff, DiskFault, Memory, PendingOperation};
use super::settings::Settings;
use super::switchover_stop::SwitchoverStop;
use crate::decide::rejoin_method::RejoinStep;
use crate::diagnostics::failure::{Class, Failure};
use crate::observation::{Cluster, Dcs, Disk, JobKind, Observation, Outcome, Postgres, Request};
use crate::types::name::SlotName;
use crate::types::time::{Instant, Millis};

pub(super) fn update(memory: &mut Memory, settings: &Settings, obs: &Observation) {
    ended(memory, settings, obs);
    SwitchoverStop::learn(&mut memory.switchover_stop, obs);
    serves(memory, obs);
    match obs.request {
        Some(Request::Reinitialize) => memory.order = Some(PendingOperation::Copy),
        Some(Request::Restart | Request::ForcedRestart) => memory.order_running(),
        Some(Request::Shutdown) | None => {}
    }
    if !obs.postgres.is_up() {
        // The checkpoint has ended with the server.
        memory.checkpoint = None;
    }
    // Changes during a freeze of the host were not observed.
    let looked = memory.looked.replace(obs.now);
    let slept = looked.is_some_and(|last| obs.now.since(last) >= settings.timing.base_ttl());
    // An iteration sleeps and observes for one heartbeat each. After a longer pause, systemd replaces the agent.
    let longest_gap = Millis(settings.timing.heartbeat.0 * 5 / 2);
    let paused = settings.rides_out() && looked.is_none_or(|last| obs.now.since(last) > longest_gap);
    memory.following.learn(settings, obs);
    memory.logins.learn(obs);
    memory.site.learn(obs);
    memory.upgrade.learn(obs);
    memory.candidate.learn(settings, obs, slept, paused);
    let is_unrenewed = obs.last_renewal.is_some_and(|renewal| obs.now.since(renewal.seen) > settings.timing.base_ttl());
    if paused || settings.rides_out() && is_unrenewed {
        // The leader may be frozen or unreachable, so missing WAL says nothing about this standby's data.
        memory.following.stall = None;
    }
    if let Dcs::Seen(cluster) = &obs.dcs {
        shown(memory, obs, cluster);
    }
    let flushed = obs.postgres.primary().map(|primary| primary.flushed);
    if matches!(obs.postgres, Postgres::Running(_)) {
        memory.overrides.learn(&obs.settings, flushed, looked, obs.now);
    }
    memory.leading.learn(settings, obs, paused);
    // WAL cannot advance while the primary is frozen, and storage that stalls for ZooKeeper too is not this member's alone.
    let is_disturbed = memory.leading.disturbed == Some(obs.now);
    memory.disk = (obs.disk != Disk::Sound).then(|| match memory.disk {
        Some(trouble) if !is_disturbed && (flushed.is_none() || trouble.flushed == flushed) => trouble,
        known => {
            let since = known.map_or(obs.now, |trouble| trouble.since);
            DiskFault { since, stuck: obs.now, flushed }
        }
    });
}

/// How often a copy of slots that has failed before its restart is repeated after the mere backoff, which adds up to 63 heartbeats.
/// A new clone lacks a slot's WAL until the consumer has passed the next `xl_running_xacts` record.
const EARLY_SLOT_COPIES: u32 = 6;

/// Records the end of a job, or a crash of Postgres.
fn ended(memory: &mut Memory, settings: &Settings, obs: &Observation) {
    if let Some(ended) = &obs.ended {
        match &ended.outcome {
            Outcome::Done => {
                // A start counts as successful only when the standby streams.
                memory.backoff.take_if(|backoff| backoff.kind == ended.kind && ended.kind != JobKind::Start);
                memory.leading.prepared |= ended.kind == JobKind::Prepare;
                if ended.kind == JobKind::Clone {
                    memory.order = memory.order.map(|_| PendingOperation::Run);
                }
                if matches!(ended.kind, JobKind::Rewind | JobKind::Clone) {
                    memory.following.next_step = RejoinStep::Start;
                    memory.following.recovery_failures = 0;
                    // Both remove the slots, which does not show that copying them is futile.
                    memory.slot_copies.clear();
                }
            }
            Outcome::Failed(failure) => {
                failed(memory, settings, obs.now, ended.kind, failure);
                let is_early = memory.backoff.as_ref().is_some_and(|backoff| backoff.failures <= EARLY_SLOT_COPIES);
                if ended.kind == JobKind::CopySlots && obs.postgres.standby().is_some() && is_early {
                    memory.slot_copies.values_mut().for_each(|copying| copying.ordered = None);
                }
            }
            // Nothing has failed, so the operator may try again at once.
            Outcome::Canceled(_) => {}
        }
    }
    if let Some(death) = &obs.death {
        failed(memory, settings, obs.now, JobKind::Start, death);
        if let Some(backoff) = memory.backoff.as_mut().filter(|backoff| backoff.failures == 1) {
            // After its first crash, a standby is restarted at once.
            backoff.until = obs.now;
        }
    }
}

/// A working Postgres clears earlier failures.
fn serves(memory: &mut Memory, obs: &Observation) {
    if obs.postgres.primary().is_some() {
        memory.serves();
        memory.order = None;
    }
    // This holds under any leader, and without ZooKeeper.
    if obs.postgres.standby().is_some_and(|standby| standby.streaming) && obs.job.is_none() {
        memory.serves();
    }
}

/// Records what every member needs to remember from ZooKeeper.
fn shown(memory: &mut Memory, obs: &Observation, cluster: &Cluster) {
    memory.held = obs.namesake.is_some() || cluster.settings().pause;
    KnownCluster::learn(&mut memory.known, cluster);
    memory.reserved = memory.reserved.max(cluster.history.reserved);
    memory.epoch_version = memory.epoch_version.max(cluster.epoch.version);
    // Once a withdrawn slot is gone, a consumer may create its own with that name. A standby drops logical slots by `status`.
    if let Some(primary) = obs.postgres.primary() {
        memory.permanent.retain(|slot| primary.slots.has(slot));
    } else if let Some(standby) = obs.postgres.standby().filter(|standby| standby.closed.is_none()) {
        memory.permanent.retain(|slot| standby.slots.physical.contains_key(slot));
    }
    memory.permanent.extend(cluster.permanent_slots().into_keys().cloned());
    // A permanent slot does not expire. Its TTL starts when its entry is removed, which gives every standby time to drop it while
    // `retain_slots` still lists it.
    let expires = |slot: &SlotName| cluster.permanent_member_slots().all(|permanent| permanent != slot);
    let away = |slot: &&SlotName| !cluster.members.keys().any(|name| name.owns(slot)) && expires(slot);
    // A member that was absent before a ZooKeeper outage may have been present during it.
    let watched = memory.candidate.answered_since.unwrap_or(obs.now);
    let since = |slot: &SlotName| memory.away.get(slot).map_or(obs.now, |since| watched.max(*since));
    memory.away = cluster.status.retain_slots.iter().filter(away).map(|slot| (slot.clone(), since(slot))).collect();
}

/// Records a failure: the delay before the next attempt, and any escalation.
///
/// An error in the environment is only retried, because a clone would meet it too. So is a source that is unreachable
/// or has no free connections.
fn failed(memory: &mut Memory, settings: &Settings, now: Instant, kind: JobKind, failure: &Failure) {
    let before = memory.backoff.as_ref().filter(|backoff| backoff.kind == kind);
    let failures = before.map_or(0, |backoff| backoff.failures).saturating_add(1);
    let since = before.map_or(now, |backoff| backoff.since);
    match (kind, failure.class) {
        (JobKind::Rewind, Class::Data) => memory.following.escalate_to(RejoinStep::Clone),
        (JobKind::Start, Class::Data) => memory.following.recovery_failures += 1,
        // Other failures occur before the data is read, so a clone would not help.
        _ => {}
    }
    // The delay doubles from one heartbeat up to 32, or up to 8 for a start, which puts no load on other members.
    let doublings = if kind == JobKind::Start { 3 } else { 5 };
    let wait = Millis(settings.timing.heartbeat.0 << (failures - 1).min(doublings));
    memory.backoff = Some(Backoff { kind, failures, since, until: now + wait, failure: failure.clone() });
}
