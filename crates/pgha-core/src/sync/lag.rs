//! Tracks the standbys that lag too far for their priority or zone to make them synchronous.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::selection::priority;
use crate::observation::{Cluster, Primary};
use crate::types::name::{NodeName, ZoneName};
use crate::types::time::{Instant, Millis};

/// A standby must stay within the bound for this long before its priority counts again. One whose lag hovers around the bound
/// would otherwise be added to `synchronous_standby_names` and removed again, and hold up commits each time.
const RECOVERY_TIME: Millis = Millis::from_secs(15);

/// Preferred standbys that are, or recently were, more than `maximum_lag_on_failover` behind the most advanced standby. The value
/// is the time since which one has been within that bound again.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LaggingStandbys(BTreeMap<NodeName, Option<Instant>>);

impl LaggingStandbys {
    /// Records one observation of the primary, which is in `zone`. For a standby in another zone a stall counts as lag, so that
    /// an unreliable link does not hold up commits again and again.
    pub(crate) fn update(
        &mut self,
        cluster: &Cluster,
        primary: &Primary,
        zone: Option<&ZoneName>,
        is_stalled: impl Fn(&NodeName) -> bool,
        now: Instant,
    ) {
        let settings = cluster.settings();
        let eligible = cluster.members.iter().filter(|(_, member)| settings.is_synchronous() && !member.nosync);
        let standbys = eligible.filter_map(|(name, member)| {
            Some((name, priority(member), primary.commit_position(member.sender_in(primary)?)))
        });
        let best = standbys.clone().map(|(_, _, position)| position).max().unwrap_or_default();
        let lowest = standbys.clone().map(|(_, priority, _)| priority).min().unwrap_or_default();
        let lagging: Vec<&NodeName> = standbys
            .filter(|&(name, priority, at)| {
                let lags = best.ahead_of(at) > settings.maximum_lag_on_failover;
                let is_outside = cluster.members.get(name).is_some_and(|member| member.is_outside(zone));
                if is_outside { lags || is_stalled(name) } else { lags && priority > lowest }
            })
            .map(|(name, ..)| name)
            .collect();
        self.0.retain(|_, within_since| now.since(*within_since.get_or_insert(now)) < RECOVERY_TIME);
        self.0.extend(lagging.into_iter().map(|name| (name.clone(), None)));
    }

    pub(crate) fn names(&self) -> BTreeSet<NodeName> {
        self.0.keys().cloned().collect()
    }
}
