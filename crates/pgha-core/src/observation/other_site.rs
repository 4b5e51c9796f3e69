//! The other site, or the source of a standby cluster, as this member last reached it.

use serde::{Deserialize, Serialize};

use crate::{types::time::Instant, wire::rest::SiteReport};

/// The merged responses of its agents or servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherSite {
    /// Each of them has answered or failed a request that was sent at this time or later.
    pub checked: Option<Instant>,
    /// The newest of what they report; empty if none responds.
    pub report: SiteReport,
    /// Why none responds.
    pub failure: Option<String>,
}

impl OtherSite {
    /// Merges the reports of those whose latest request succeeded. `failure` is the error of one of the others.
    pub fn of<'a>(
        checked: Option<Instant>,
        reports: impl Iterator<Item = &'a SiteReport> + Clone,
        failure: Option<String>,
    ) -> Self {
        // A member without ZooKeeper reports an old record, but no leader does so for long.
        let newest = reports.clone().max_by_key(|it| {
            let record = it.record.as_ref().map(|record| (record.generation, record.token.is_some()));
            (record, it.primary.is_some() || it.standby_leader.is_some(), it.system_id.is_some())
        });
        let Some(newest) = newest else { return Self { checked, report: SiteReport::default(), failure } };
        let generation = |report: &SiteReport| report.record.as_ref().map(|record| record.generation);
        let current = reports.filter(|it| it.system_id == newest.system_id && generation(it) == generation(newest));
        let primary = current.clone().filter_map(|it| it.primary.as_ref()).max_by_key(|it| it.timeline).cloned();
        let standby_leader = current.filter_map(|it| it.standby_leader.as_ref()).max_by_key(|it| it.replayed).cloned();
        Self { checked, report: SiteReport { primary, standby_leader, ..newest.clone() }, failure: None }
    }
}
