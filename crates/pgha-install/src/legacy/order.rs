//! The order in which members leave format 1.
//!
//! A primary's agent accepts only standbys of its own format as synchronous: newer ones add a token to their
//! `application_name`. So one synchronous standby keeps its old agent until the primary has the new one, and can rely on the
//! others from then on.

use std::collections::BTreeMap;

use super::format1::is_format_1;
use crate::cluster::{Cluster, Host};
use crate::facts::Facts;
use crate::inventory::Role;

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Order {
    pub(crate) primary: String,
    /// The synchronous standby that is upgraded after the primary.
    pub(crate) last: String,
    /// No other standby can be synchronous, so the primary has none until `last` is upgraded.
    pub(crate) has_gap: bool,
}

impl Order {
    /// `None` unless the primary is in format 1 and has a synchronous standby.
    pub(crate) fn of(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Option<Self> {
        let (primary, view) = all.iter().find(|(_, facts)| facts.is_primary() && is_format_1(facts))?;
        let last = view.synchronous.iter().find(|name| all.get(*name).is_some_and(is_format_1))?;
        let can_be_synchronous = |host: &Host| {
            let (name, tags) = (host.name.as_str(), &host.tags);
            let is_barred = tags.nosync || tags.nostream || tags.replicatefrom.is_some();
            name != primary && name != last && !is_barred && all.get(name).is_some_and(Facts::is_in_use)
        };
        let has_gap = !cluster.with(Role::Postgres).any(can_be_synchronous);
        Some(Self { primary: primary.clone(), last: last.clone(), has_gap })
    }
}
