//! Takes note of what ended and what changed since the last decision.

use super::election::last_known_cluster::KnownCluster;
use super::memory::{Backoff, DiskTrouble, Memory, Order};
use super::settings::Settings;
use crate::decide::rejoin_method::RejoinStep;
use crate::diagnostics::failure::{Class, Failure};
use crate::observation::{Cluster, Dcs, Disk, JobKind, Observation, Outcome, Postgres, Request};
use crate::types::name::SlotName;
use crate::types::time::{Instant, Millis};

pub(super) fn update(memory: &mut Memory, settings: &Settings, obs: &Observation) {
    ended(memory, settings, obs);
    serves(memory, obs);
    match obs.request {
        Some(Request::Reinitialize) => memory.order = Some(Order::Copy),
        Some(Request::Restart) => memory.order_running(),
        Some(Request::Shutdown) | None => {}
    }
    if !obs.postgres.is_up() {
        // It ended with the server that was to write it.
        memory.checkpoint = None;
    }
    // What came and went while the host stood still nobody has seen.
    let looked = memory.looked.replace(obs.now);
    let slept = looked.is_some_and(|last| obs.now.since(last) >= settings.timing.ttl);
    memory.following.learn(settings, obs);
    memory.logins.learn(obs);
    memory.candidate.learn(settings, obs, slept);
    if let Dcs::Seen(cluster) = &obs.dcs {
        shown(memory, obs, cluster);
    }
    let flushed = obs.postgres.primary().map(|primary| primary.flushed);
    if matches!(obs.postgres, Postgres::Running(_)) {
        memory.overrides.learn(&obs.settings, flushed, looked, obs.now);
    }
    memory.disk = (obs.disk != Disk::Sound).then(|| match memory.disk {
        Some(trouble) if flushed.is_none() || trouble.flushed == flushed => trouble,
        known => {
            let since = known.map_or(obs.now, |trouble| trouble.since);
            DiskTrouble { since, stuck: obs.now, flushed }
        }
    });
    memory.leading.learn(settings, obs);
}

/// A slow action, or Postgres.
fn ended(memory: &mut Memory, settings: &Settings, obs: &Observation) {
    if let Some(ended) = &obs.ended {
        match &ended.outcome {
            Outcome::Done => {
                // Whether a start has helped shows only when it streams.
                memory.backoff.take_if(|backoff| backoff.kind == ended.kind && ended.kind != JobKind::Start);
                memory.leading.prepared |= ended.kind == JobKind::Prepare;
                if ended.kind == JobKind::Clone {
                    memory.order = memory.order.map(|_| Order::Run);
                }
                if matches!(ended.kind, JobKind::Rewind | JobKind::Clone) {
                    memory.following.next_step = RejoinStep::Start;
                    memory.following.recovery_failures = 0;
                }
            }
            Outcome::Failed(failure) => failed(memory, settings, obs.now, ended.kind, failure),
        }
    }
    if let Some(death) = &obs.death {
        failed(memory, settings, obs.now, JobKind::Start, death);
        if let Some(backoff) = memory.backoff.as_mut().filter(|backoff| backoff.failures == 1) {
            // A standby that has ended once is started at once.
            backoff.until = obs.now;
        }
    }
}

/// What a Postgres that does its work has made good.
fn serves(memory: &mut Memory, obs: &Observation) {
    if obs.postgres.primary().is_some() {
        memory.serves();
        memory.order = None;
    }
    // This counts under any leader, and without ZooKeeper: what failed before is mended.
    if obs.postgres.standby().is_some_and(|standby| standby.streaming) && obs.job.is_none() {
        memory.serves();
    }
}

/// What ZooKeeper shows of the cluster, and any member needs to know.
fn shown(memory: &mut Memory, obs: &Observation, cluster: &Cluster) {
    memory.held = obs.namesake.is_some() || cluster.settings().pause;
    KnownCluster::learn(&mut memory.known, cluster);
    memory.reserved = memory.reserved.max(cluster.history.reserved);
    memory.epoch_version = memory.epoch_version.max(cluster.epoch.version);
    memory.permanent.extend(cluster.permanent_slots().into_keys().cloned());
    // A permanent slot does not expire. Its TTL starts when its entry is removed, which gives every standby time to drop it while
    // `retain_slots` still lists it.
    let expires = |slot: &SlotName| cluster.permanent_member_slots().all(|permanent| permanent != slot);
    let away = |slot: &&SlotName| !cluster.members.keys().any(|name| name.owns(slot)) && expires(slot);
    // A member that was away before ZooKeeper was silent may have been there since.
    let watched = memory.candidate.answered_since.unwrap_or(obs.now);
    let since = |slot: &SlotName| memory.away.get(slot).map_or(obs.now, |since| watched.max(*since));
    memory.away = cluster.status.retain_slots.iter().filter(away).map(|slot| (slot.clone(), since(slot))).collect();
}

/// Takes note of a failure: of the wait before the next try, and of what is due instead.
///
/// An error of the environment is only waited for: a copy would meet it, too. So is a source that is away, or crowded.
fn failed(memory: &mut Memory, settings: &Settings, now: Instant, kind: JobKind, failure: &Failure) {
    let before = memory.backoff.as_ref().filter(|backoff| backoff.kind == kind);
    let failures = before.map_or(0, |backoff| backoff.failures).saturating_add(1);
    let since = before.map_or(now, |backoff| backoff.since);
    match (kind, failure.class) {
        (JobKind::Rewind, Class::Data) => memory.following.escalate_to(RejoinStep::Clone),
        (JobKind::Start, Class::Data) => memory.following.recovery_failures += 1,
        // What fails otherwise has not got as far as to its data: another copy would not either.
        _ => {}
    }
    // One heartbeat, then twice as long each time, up to 32; up to 8 for a start, which costs nobody else anything.
    let doublings = if kind == JobKind::Start { 3 } else { 5 };
    let wait = Millis(settings.timing.heartbeat.0 << (failures - 1).min(doublings));
    memory.backoff = Some(Backoff { kind, failures, since, until: now + wait, failure: failure.clone() });
}
