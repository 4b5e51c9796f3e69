//! What earlier runs have installed on the balancers.

use std::collections::BTreeMap;

use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::inventory::Role;
use crate::inventory::model::Cluster;

/// HAProxy's unit.
pub(crate) const UNIT: &str = "haproxy.service";
/// The balancer's certificate and key, for its health checks and its statistics page.
pub(super) const CERTIFICATE: &str = "/etc/haproxy/pgha.pem";

/// Whether every balancer of before checks the agents by TLS, as far as that is known: it got its certificate with that.
pub(in crate::roles) fn checks_encrypted(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> bool {
    let unit = format!("unit {UNIT}");
    cluster.with(Role::Haproxy).all(|host| {
        let facts = all.get(host.name.as_str());
        let is_ours = |facts: &Facts| Manifest::of(facts).is_some_and(|kept| kept.resources.contains_key(&unit));
        facts.is_some_and(|facts| !is_ours(facts) || facts.files.contains_key(CERTIFICATE))
    })
}
