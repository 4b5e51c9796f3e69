//! The state of one simulated host: power, clock, disk, agent, guard and PostgreSQL.

use std::ops::Range;

use pgha_core::decide::zookeeper_leader::Attempts;
use pgha_core::decide::{FailsafeMembers, KnownCluster};
use pgha_core::lease::Lease;
use pgha_core::observation::{Disk, Promise};
use pgha_core::types::time::Instant;

use crate::driver::agent::Agent;
use crate::model::postgres::Postgres;
use crate::scenario::Defect;
use crate::time::{Clock, Time};

/// The lease file.
#[derive(Debug)]
pub struct LeaseRecord {
    /// The lease.
    pub lease: Lease,
    /// When to fence.
    pub fence_at: Instant,
    /// When to kill a frozen server.
    pub kill_at: Instant,
    /// The guard may thaw it.
    pub thaw: bool,
    /// Whom the leader needs in failsafe mode.
    pub electorate: FailsafeMembers,
}

/// One machine.
#[derive(Debug)]
pub struct Host {
    /// It has power.
    pub on: bool,
    /// Counts its starts.
    pub boot: u32,
    /// Its clock.
    pub clock: Clock,
    /// Nothing on it moves until then.
    pub frozen_until: Time,
    /// When it last went on.
    pub thawed: Time,
    /// The agent's process.
    pub agent: Option<Box<Agent>>,
    /// Counts its starts.
    pub agent_starts: u32,
    /// The agent stands still until then.
    pub agent_frozen_until: Time,
    /// The service is stopped by an operator.
    pub agent_stopped: bool,
    /// The guard runs.
    pub guard: bool,
    /// A look of the guard is due then.
    pub guard_look: Option<Time>,
    /// Under `/run`: lost with the power.
    pub lease_file: Option<LeaseRecord>,
    /// What its member knows of the cluster: on its disk.
    pub known: Option<KnownCluster>,
    /// The word of its member not to lead: under `/run` as well.
    pub promise: Option<Promise>,
    /// The agent's file of its attempts to move ZooKeeper's leader; a reboot removes it.
    pub step_downs: Option<Attempts>,
    /// When its agent first ran in this boot.
    pub up_since: Instant,
    /// Until then all that might lead have given this member their word not to.
    pub promised_until: Instant,
    /// The disk.
    pub disk: Disk,
    /// Until when it was last not sound.
    pub disk_failed_until: Time,
    /// The kernel watchdog is armed, and resets the host then.
    pub resets_at: Option<Time>,
    /// Looking at Postgres is slow until then.
    pub slow_disk_until: Time,
    /// `pg_rewind` fails until then.
    pub rewind_fails_until: Time,
    /// Its Postgres, as a standby, replays nothing until then.
    pub replay_paused_until: Time,
    /// Where a delayed replay stands meanwhile.
    pub replay_delayed_at: Option<u64>,
    /// From when until when a library is missing that new sessions load.
    pub library_missing: Range<Time>,
    /// What makes it unfit, from when until when.
    pub defect: Option<(Defect, Range<Time>)>,
    /// Its data directory cannot be read until then.
    pub unreadable_until: Time,
    /// Postgres does not start until then.
    pub start_fails_until: Time,
    /// Until then it lacks a directory that a standby needs in replay.
    pub missing_until: Time,
    /// Recovery takes until then.
    pub recovers_until: Time,
    /// WAL reaches it late until then.
    pub throttled_until: Time,
    /// Files that its agent has saved after conflicts in the archive.
    pub saved_conflicts: usize,
    /// Its Postgres.
    pub pg: Postgres,
}

impl Host {
    pub(super) fn new(on: bool, clock: Clock) -> Self {
        Self {
            on,
            boot: 1,
            clock,
            frozen_until: Time(0),
            thawed: Time(0),
            agent: None,
            agent_starts: 0,
            agent_frozen_until: Time(0),
            agent_stopped: false,
            guard: true,
            guard_look: None,
            lease_file: None,
            known: None,
            promise: None,
            step_downs: None,
            up_since: Instant::default(),
            promised_until: Instant::default(),
            disk: Disk::Sound,
            disk_failed_until: Time(0),
            resets_at: None,
            slow_disk_until: Time(0),
            rewind_fails_until: Time(0),
            replay_paused_until: Time(0),
            replay_delayed_at: None,
            library_missing: Time(0)..Time(0),
            defect: None,
            unreadable_until: Time(0),
            start_fails_until: Time(0),
            missing_until: Time(0),
            recovers_until: Time(0),
            throttled_until: Time(0),
            saved_conflicts: 0,
            pg: Postgres::default(),
        }
    }
}
