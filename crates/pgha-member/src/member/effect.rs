//! The protocol between a member and its driver: observations, effects and their results.

use std::sync::Arc;

use pgha_core::decide::action::Action;
use pgha_core::lease::Lease;
use pgha_core::observation::{Observation, PeerAnswers};
use pgha_core::types::lsn::{Timeline, TimelineHistory};
use pgha_core::types::name::Epoch;
use pgha_core::types::time::Millis;
use pgha_core::wire;
use serde::{Deserialize, Serialize};

use crate::decode::{Documents, OwnMember};
use crate::snapshot::Snapshot;
use crate::transaction::Transaction;

/// What a driver observed at the start of an iteration.
#[derive(Debug, Clone, PartialEq)]
pub struct Look {
    /// The input of the decision: [`Member::observation`](super::Member::observation), completed by the driver.
    pub observation: Arc<Observation>,
    /// The decoded znodes; empty if ZooKeeper did not respond.
    pub documents: Arc<Documents>,
    /// The raw znodes, for the journal.
    pub snapshot: Option<Arc<Snapshot>>,
    /// The member's own znode.
    pub own_member: Option<OwnMember>,
    /// An earlier write is still unacknowledged.
    pub writing: bool,
}

/// The next thing that the driver must do.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// Log and publish the decision ([`Member::turn`](super::Member::turn)). None of its actions has run yet.
    Decided,
    /// Send this to ZooKeeper, and wait at most [`ActionDeadline::patience`](crate::deadlines::ActionDeadline::patience) for the
    /// response.
    Write(Transaction),
    /// Rewrite the lease file, because the members that this leader needs in failsafe mode are about to change.
    Record(Lease),
    /// Record that the data may have accepted writes in this epoch.
    Serve(Epoch),
    /// Read the history of this timeline.
    ReadHistory(Timeline),
    /// Run any other action; never an [`Action::Write`].
    Act(Action),
    /// Report the member's state, and publish it to load balancers immediately.
    Announce,
    /// The iteration is complete: sleep.
    Rest(Rest),
}

/// The result of an effect.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EffectResult {
    /// A new observation, which starts an iteration.
    #[serde(skip)]
    Looked(Look),
    /// The effect succeeded.
    Done,
    /// The effect certainly did not happen: a write was rejected or never sent.
    Refused,
    /// The effect failed, or its outcome is unknown.
    Failed,
    /// The other members' responses to [`Action::AskPeers`].
    Answered(PeerAnswers),
    /// The result of [`Effect::ReadHistory`].
    History(TimelineHistory),
    /// The member's state, in response to [`Effect::Announce`].
    Announcing(Arc<wire::Member>),
}

/// How long a member may sleep between two iterations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Rest {
    pub(super) longest: Millis,
    /// A shorter delay after an action, because the state has changed.
    pub(super) soon: Option<Millis>,
}

impl Rest {
    /// The time to sleep. `busy` means that a job is running, whose end wakes the member.
    pub fn length(self, busy: bool) -> Millis {
        self.soon.filter(|_| !busy).unwrap_or(self.longest).min(self.longest).max(Millis(10))
    }
}
