//! Records which commits were acknowledged to clients, and so must survive.

use std::collections::BTreeMap;

use pgha_core::types::name::Epoch;

use crate::event::Who;
use crate::model::wal::{BranchId, Position};
use crate::time::{Span, Time};

/// An operator has let a primary in strict mode commit alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiver {
    /// It has not done so yet.
    Given,
    /// It has, so the next synchronous standby ends the waiver.
    Used,
}

/// The record.
#[derive(Debug, Default)]
pub struct Oracle {
    /// Writes that were sent.
    pub sent: u32,
    /// Writes that were acknowledged.
    pub acknowledged: u32,
    /// The end of what was acknowledged, on each branch.
    pub promised: BTreeMap<BranchId, u64>,
    /// The branch of the newest promotion.
    pub newest: Option<BranchId>,
    /// Where the copy was when the last restore was done.
    pub restored: Option<Position>,
    /// The last acknowledged commit before that restore.
    pub abandoned: Option<Position>,
    /// Branches of promoted copies whose restore is not done.
    pub unrecorded_copies: Vec<BranchId>,
    /// Leaderships that members reached for because an operator had named them.
    pub forced: Vec<(usize, Epoch)>,
    /// Branches that were begun by members that did not lead any more.
    pub late: Vec<BranchId>,
    /// Servers that were primary, or about to be, when an operator made somebody else primary.
    pub passed_over: Vec<Who>,
    /// The waivers in force, by host.
    pub waivers: BTreeMap<usize, Waiver>,
    /// When a member last tried to take the leader lock, by host.
    pub bids: BTreeMap<usize, Time>,
    /// When the last write was made.
    pub last_written: Time,
    /// When the last write was acknowledged.
    pub last: Time,
    /// The longest time without an acknowledgement, since the cluster was made.
    pub longest_gap: Span,
    /// Which server wrote on which branch.
    pub(crate) writers: BTreeMap<(usize, u32), BranchId>,
    /// Whom each client believes to be the primary.
    pub(crate) believed: BTreeMap<u32, usize>,
}

impl Oracle {
    /// A server writes on a branch.
    pub fn wrote(&mut self, server: Who, branch: BranchId, now: Time) {
        self.last_written = now;
        self.writers.insert((server.host, server.start), branch);
    }

    /// The branch that a server of the past wrote on.
    pub fn branch_of(&self, server: Who) -> Option<BranchId> {
        self.writers.get(&(server.host, server.start)).copied()
    }

    /// A row is promised.
    pub fn acknowledged(&mut self, at: Position, now: Time) {
        self.shown(at);
        self.answered(now);
    }

    /// A client or a consumer has seen everything up to here.
    pub fn shown(&mut self, at: Position) {
        let end = self.promised.entry(at.branch).or_insert(0);
        *end = (*end).max(at.lsn);
    }

    /// A client is told that its row is safe.
    pub fn answered(&mut self, now: Time) {
        self.acknowledged += 1;
        if self.last > Time(0) {
            self.longest_gap = self.longest_gap.max(now.since(self.last));
        }
        self.last = now;
    }
}
