//! What earlier runs have installed on the balancers.

use std::collections::BTreeMap;

use super::names::{CERTIFICATE_FILE, UNIT};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::inventory::Role;
use crate::inventory::model::Cluster;

/// Whether every existing balancer is known to check the agents over TLS. It receives its certificate with that change.
pub(in crate::roles) fn checks_encrypted(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> bool {
    let unit = format!("unit {UNIT}");
    cluster.with(Role::Haproxy).all(|host| {
        let facts = all.get(host.name.as_str());
        let is_ours = |facts: &Facts| Manifest::of(facts).is_some_and(|kept| kept.resources.contains_key(&unit));
        facts.is_some_and(|facts| !is_ours(facts) || facts.files.contains_key(CERTIFICATE_FILE))
    })
}
