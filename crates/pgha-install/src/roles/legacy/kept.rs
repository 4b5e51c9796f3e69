//! Which legacy access a cluster keeps.

use std::collections::{BTreeMap, BTreeSet};

use super::format1::is_format_1;
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::inventory::LegacyAccess;
use crate::inventory::model::Cluster;

/// What every installed host has kept so far, and the inventory does not decide. Access that was closed once stays closed: if the
/// key is removed again, and if a host returns that missed the change.
pub(crate) fn kept(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> BTreeSet<LegacyAccess> {
    let own_certificates = all.values().any(|facts| facts.postgres_ssl);
    let of_format_1 = || {
        let applies = |access: &LegacyAccess| own_certificates || *access != LegacyAccess::PostgresOwnCertificates;
        LegacyAccess::ALL.into_iter().filter(applies).collect()
    };
    let of_host = |facts: &Facts| recorded(facts).or_else(|| is_format_1(facts).then(of_format_1));
    let common = all.values().filter_map(of_host).reduce(|one: BTreeSet<_>, other| &one & &other);
    &common.unwrap_or_default() & &cluster.undecided
}

/// What a run has recorded on a host; `None` before the upgrade has begun there.
pub(crate) fn recorded(facts: &Facts) -> Option<BTreeSet<LegacyAccess>> {
    // An empty list in an unfinished run proves nothing: release `ee7ee44` leaves one when it fails to upgrade format 1.
    let begun = || Manifest::begun(facts).filter(|begun| !begun.legacy_access.is_empty());
    Manifest::of(facts).or_else(begun).map(|manifest| manifest.legacy_access)
}
