//! The state of the rules by which a leader that cannot serve passes the lock on.

use serde::{Deserialize, Serialize};

use crate::observation::{Dcs, JobKind, Observation};
use crate::sync::waits_in_vain;
use crate::types::name::{Epoch, NodeName};
use crate::types::time::Instant;
use crate::wire::{SyncRecord, Unreachable};

/// All of it belongs to one epoch.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SuccessionMemory {
    epoch: Option<Epoch>,
    /// This member was elected, and no job that has ended can have called `pg_promote`.
    pub(super) promotion: Option<PendingPromotion>,
    /// Since when no new client can write to this primary.
    pub(super) unreachable_since: Option<Instant>,
    /// Since when this leader is looking for a successor, and why.
    pub(super) search: Option<(Instant, String)>,
    /// When it last found none.
    pub(super) searched_in_vain: Option<Instant>,
}

/// What a promotion needs to be undone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PendingPromotion {
    /// `sync` as it was before.
    pub(super) sync: Option<SyncRecord>,
    /// An operator has chosen this member, so it may lack commits.
    pub(super) is_forced: bool,
    /// It has been tried.
    pub(super) is_ordered: bool,
}

impl SuccessionMemory {
    pub(super) fn learn(&mut self, me: &NodeName, obs: &Observation, is_disturbed: bool) {
        let Dcs::Seen(cluster) = &obs.dcs else {
            self.unreachable_since = None;
            return;
        };
        let leads = cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session);
        let epoch = leads.then_some(cluster.epoch.epoch);
        if self.epoch != epoch {
            *self = Self { epoch, ..Self::default() };
        }
        // A running job may still take its record back.
        let is_promoting = obs.job.is_some_and(|job| job.kind == JobKind::Promote);
        if !is_promoting && self.pending(obs).is_none() && self.promotion.take().is_some() {
            self.search = None;
        }
        let is_unreachable = obs.postgres.primary().is_some_and(|primary| match cluster.unreachable(me) {
            Some(Unreachable::FromBalancers) => true,
            Some(Unreachable::FromMembers) => waits_in_vain(primary),
            None => false,
        });
        self.unreachable_since = (is_unreachable && !is_disturbed).then(|| self.unreachable_since.unwrap_or(obs.now));
    }

    /// The promotion, if `pg_promote` cannot have been called: the job records the epoch first.
    pub(super) fn pending(&self, obs: &Observation) -> Option<&PendingPromotion> {
        self.promotion.as_ref().filter(|_| obs.data_dir_history.last_leader_epoch != self.epoch)
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
