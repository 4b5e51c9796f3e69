//! The order in which members leave format 1.
//!
//! A primary's agent accepts only standbys of its own format as synchronous: newer ones add a token to their
//! `application_name`. So one synchronous standby keeps its old agent until the primary has the new one, and can rely on the
//! others from then on.

use std::collections::BTreeMap;

use super::format1::is_format_1;
use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};

/// How the upgrade departs from the usual rollout order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Order {
    /// The synchronous standby that is upgraded after the primary.
    pub(crate) last: Option<String>,
    /// The primary is without a synchronous standby for a part of the pass, so no gate may wait for one.
    pub(crate) has_gap: bool,
}

impl Order {
    /// The default unless the primary is in format 1 and in a synchronous mode.
    pub(crate) fn of(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Self {
        let is_synchronous = |facts: &Facts| facts.settings.as_ref().is_some_and(|it| it.settings().is_synchronous());
        let primary = all.iter().find(|(_, facts)| facts.is_primary() && is_format_1(facts) && is_synchronous(facts));
        let Some((primary, view)) = primary else { return Self::default() };
        let Some(last) = view.synchronous.iter().find(|name| all.get(*name).is_some_and(is_format_1)) else {
            // With an upgraded synchronous standby, the primary already runs the new agent.
            return Self {
                last: None,
                has_gap: view.synchronous.is_empty() && cluster.with(Role::Postgres).count() > 1,
            };
        };
        let can_be_synchronous = |host: &Host| {
            let (name, tags) = (host.name.as_str(), &host.tags);
            let is_barred = tags.nosync || tags.nostream || tags.replicatefrom.is_some();
            name != primary && name != last && !is_barred && all.get(name).is_some_and(Facts::is_in_use)
        };
        Self { last: Some(last.clone()), has_gap: !cluster.with(Role::Postgres).any(can_be_synchronous) }
    }
}
