//! What a leader remembers about its stop for a switchover, in order to refuse the right request.

use serde::{Deserialize, Serialize};

use crate::diagnostics::failure::Class;
use crate::observation::{Dcs, Observation, Outcome};
use crate::types::name::NodeName;
use crate::wire::rest::drain_refusal;

/// A switchover whose stop may still be called off, or was. The cause is kept because ZooKeeper may not accept the refusal at once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchoverStop {
    /// The version of `failover` that holds the request. A later request gets a stop of its own.
    pub failover: i32,
    /// The standby that is to take over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub candidate: Option<NodeName>,
    /// The transaction that has outlasted the drain.
    pub canceled: Option<String>,
    /// How a standby that the switchover needs has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<String>,
}

impl SwitchoverStop {
    /// Records the end of the stop, and forgets a refusal once its request is gone.
    pub(super) fn learn(known: &mut Option<Self>, obs: &Observation) {
        let outcome = obs.ended.as_ref().map(|ended| &ended.outcome);
        if let (Dcs::Seen(cluster), None, None) = (&obs.dcs, obs.job, outcome) {
            known.take_if(|stop| stop.refusal().is_some() && cluster.failover.version != Some(stop.failover));
        }
        match (outcome, known.as_mut()) {
            (Some(Outcome::Canceled(why)), Some(stop)) => stop.canceled = Some(why.clone()),
            (Some(Outcome::Failed(failure)), Some(stop)) if failure.class == Class::Unreachable => {
                stop.lost.get_or_insert_with(|| failure.why.clone());
            }
            (Some(_), _) => drop(known.take_if(|stop| stop.lost.is_none())),
            (None, _) => {}
        }
    }

    /// Why the request is refused. A failed standby comes first, because transactions cannot commit without it.
    pub(super) fn refusal(&self) -> Option<String> {
        let lost = |why| format!("{why}; try again when `pghactl list` shows the standbys streaming");
        self.lost.as_ref().map(lost).or_else(|| self.canceled.as_deref().map(drain_refusal))
    }
}
