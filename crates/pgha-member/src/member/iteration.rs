//! The state of one iteration of a member's loop.

use std::collections::VecDeque;
use std::sync::Arc;

use pgha_core::decide::action::Action;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Observation;
use pgha_core::types::time::Millis;

use crate::decode::{Documents, OwnMember};
use crate::snapshot::Snapshot;
use crate::transaction::Transaction;

/// One iteration of the loop: the observation, the decision, and the remaining actions.
#[derive(Debug)]
pub struct Turn {
    /// The input of the decision.
    pub observation: Arc<Observation>,
    /// The decoded znodes.
    pub documents: Arc<Documents>,
    /// The raw znodes.
    pub snapshot: Option<Arc<Snapshot>>,
    /// The reason for the decision.
    pub reason: Reason,
    /// The remaining actions, in order.
    pub actions: VecDeque<Action>,
    /// The decision has actions other than background maintenance.
    pub acts: bool,
    pub(super) own_member: Option<OwnMember>,
    pub(super) longest_rest: Millis,
    pub(super) failed: bool,
    /// The member has acquired the leader lock. Clients are waiting for the next iteration, which promotes.
    pub(super) won: bool,
    /// The remaining transactions of the current action.
    pub(super) writes: VecDeque<Transaction>,
}

impl Turn {
    /// Drops the remaining actions, which depend on the one that failed.
    pub(super) fn fail(&mut self) {
        self.failed = true;
        self.actions.clear();
        self.writes.clear();
    }
}
