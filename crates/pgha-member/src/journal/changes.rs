//! Decides which iterations differ enough from the previous one to be written.

use std::sync::Arc;

use jiff::Timestamp;
use pgha_core::decide::Memory;
use pgha_core::decide::action::{Action, Write};
use pgha_core::lease::renewal::LastRenewal;
use pgha_core::observation::{Dcs, Observation, Postgres, Role, Slots};
use pgha_core::types::lsn::Lsn;
use pgha_core::types::time::{Instant, Millis};

use super::format::Turn;

/// An iteration is written at least this often.
pub const HEARTBEAT: Millis = Millis::from_secs(60);

impl Turn {
    /// Whether this iteration must be written after `last`: it has another reason, has actions beyond the routine ones,
    /// differs in more than the passage of time, or comes a [`HEARTBEAT`] later.
    ///
    /// The passage of time covers the clocks, lease times, other members' renewals, ZooKeeper's latency, and the WAL
    /// positions of running servers.
    pub fn is_news_after(&self, last: &Self) -> bool {
        (&self.code, &self.text) != (&last.code, &last.text)
            || !self.actions.iter().all(|action| {
                matches!(
                    action,
                    Action::Write(Write::Renew { .. }) | Action::RenewByPromise { .. } | Action::AdvanceSlots(_)
                )
            })
            || self.observation.now.since(last.observation.now) >= HEARTBEAT
            || self.memory_without_time() != last.memory_without_time()
            || self.observation_without_time() != last.observation_without_time()
    }

    fn memory_without_time(&self) -> Memory {
        let mut memory = self.memory.clone();
        if let Some(stall) = &mut memory.following.stall {
            (stall.position, stall.since) = (Lsn::INVALID, Instant(0));
        }
        memory.looked = None;
        memory.candidate.leader_seen = memory.candidate.leader_seen.map(|_| Instant(0));
        memory.candidate.failure_detector = memory.candidate.failure_detector.out_of_time();
        memory.candidate.evidence = memory.candidate.evidence.out_of_time();
        (memory.leading.asked, memory.leading.disturbed, memory.leading.mute_excused) = (None, None, None);
        memory.leading.renewal_ordered = None;
        memory.slot_work = None;
        memory.leading.written = None;
        if let Some(trouble) = &mut memory.disk {
            trouble.flushed = None;
        }
        memory
    }

    fn observation_without_time(&self) -> Observation {
        let mut seen = self.observation.clone();
        (seen.now, seen.wall_clock) = (Instant(0), Timestamp::default());
        if let Some(lease) = &mut seen.lease {
            (lease.sent, lease.counted_from) = (Instant(0), Instant(0));
        }
        if let Some(promise) = &mut seen.promise {
            promise.until = Instant(0);
        }
        seen.last_renewal = seen.last_renewal.map(|_| LastRenewal { version: None, seen: Instant(0) });
        seen.ensemble.slowest = Millis(0);
        if let Some(other) = &mut seen.other_site {
            other.checked = other.checked.map(|_| Instant(0));
            if let Some(primary) = &mut other.report.primary {
                primary.position = Lsn::INVALID;
                primary.logical_slots.clear();
            }
            if let Some(leader) = &mut other.report.standby_leader {
                leader.replayed = Lsn::INVALID;
            }
        }
        if let Dcs::Seen(cluster) = &mut seen.dcs {
            let cluster = Arc::make_mut(cluster);
            cluster.status.optime = Lsn::INVALID;
            cluster.status.slots.clear();
            cluster.status.version = cluster.status.version.map(|_| 0);
        }
        if let Postgres::Running(running) = &mut seen.postgres {
            match &mut running.role {
                Role::Primary(primary) => {
                    primary.flushed = Lsn::INVALID;
                    forget_positions(&mut primary.slots);
                    primary.commits_wait = false;
                    for sender in &mut primary.senders {
                        (sender.written, sender.flushed, sender.replayed) = (Lsn::INVALID, Lsn::INVALID, Lsn::INVALID);
                    }
                }
                Role::Standby(standby) => {
                    (standby.received, standby.replayed) = (Lsn::INVALID, Lsn::INVALID);
                    forget_positions(&mut standby.slots);
                }
            }
        }
        seen
    }
}

fn forget_positions(slots: &mut Slots) {
    slots.physical.values_mut().chain(slots.logical.values_mut()).for_each(|slot| slot.position = Lsn::INVALID);
}
