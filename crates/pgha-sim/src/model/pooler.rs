//! A model of the pooler: the transactions that run through it, and the planned stops that drain it.

use std::collections::BTreeMap;

use pgha_core::types::name::SystemId;
use pgha_core::types::time::{Instant, Millis};

use crate::event::Who;
use crate::time::Time;

/// How long a planned stop waits for transactions: first for those that are open, and again while it holds logins.
pub const DRAIN_TIMEOUT: Millis = Millis::from_secs(3);
/// Both waits.
pub const LONGEST_DRAIN: Millis = Millis(2 * DRAIN_TIMEOUT.0);

/// The pooler's state.
#[derive(Debug, Default)]
pub struct Pooler {
    /// Open transactions: the server that each runs on, and when its client commits.
    pub transactions: Vec<(Who, Time)>,
    /// It closes each server connection after one transaction. The setting outlives the agent that made it.
    pub is_drained: bool,
    /// The latest stop that each host's agent has decided on.
    pub stops: BTreeMap<usize, PlannedStop>,
    /// How many requests each host's agent has received directly.
    pub requests: BTreeMap<usize, u32>,
}

impl Pooler {
    /// The drain of the latest stop on a host, while it lasts.
    pub fn drain(&self, host: usize) -> Option<RunningDrain> {
        self.stops.get(&host)?.drain
    }
}

/// A stop of PostgreSQL, from its decision on.
#[derive(Debug, Clone, Copy)]
pub struct PlannedStop {
    /// The agent process.
    pub agent: Who,
    /// The request behind it, if that allows no interruption of a transaction.
    pub unforced: Option<UnforcedRequest>,
    /// The drain, while it lasts.
    pub drain: Option<RunningDrain>,
    /// A transaction has outlasted the drain, and canceled the stop.
    pub is_canceled: bool,
}

/// Identifies an operator's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnforcedRequest {
    /// A major upgrade, by its new system identifier.
    Upgrade(SystemId),
    /// By the version of `failover`.
    Switchover(i32),
    /// By the version of `pgha/site`.
    Demotion(i32),
    /// By its number in [`Pooler::requests`].
    Restart(u32),
}

/// A drain in progress.
#[derive(Debug, Clone, Copy)]
pub struct RunningDrain {
    /// When it began, by the host's clock.
    pub since: Instant,
    /// How long the checkpoint before it took.
    pub checkpoint: Millis,
    /// When the last of the transactions ends that were open at its beginning.
    pub earlier_end: Time,
    /// Since when it holds logins. Until then, clients are served.
    pub held_since: Option<Instant>,
}
