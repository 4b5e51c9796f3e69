//! What a leader remembers about the drain for a switchover, in order to refuse the right request.

use serde::{Deserialize, Serialize};

use crate::observation::{Dcs, Observation, Outcome};

/// A switchover whose stop may still be canceled, or was.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchoverDrain {
    /// The version of `failover` that holds the request. A later request gets a drain of its own.
    pub failover: i32,
    /// Why the stop was canceled. It is kept because ZooKeeper may not accept the refusal at once.
    pub canceled: Option<String>,
}

impl SwitchoverDrain {
    /// Records the end of the stop, and forgets a refusal once its request is gone.
    pub(super) fn learn(known: &mut Option<Self>, obs: &Observation) {
        if let Dcs::Seen(cluster) = &obs.dcs {
            known.take_if(|drain| drain.canceled.is_some() && cluster.failover.version != Some(drain.failover));
        }
        match (obs.ended.as_ref().map(|ended| &ended.outcome), known.as_mut()) {
            (Some(Outcome::Canceled(why)), Some(drain)) => drain.canceled = Some(why.clone()),
            (Some(_), _) => *known = None,
            (None, _) => {}
        }
    }
}
