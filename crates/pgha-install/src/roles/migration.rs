//! Recognizes a cluster from before 1.0, whose agents must never meet this version's, and names what its migration stops.

use std::collections::BTreeMap;

use super::postgres::installed::installed_config;
use super::postgres::names::{self as member, AGENT_UNIT, POSTGRES_UNIT};
use super::zookeeper::names as server;
use crate::host::facts::Facts;
use crate::host::manifest::{self, Manifest};
use crate::inventory::model::Cluster;

/// The files that [`is_old`] reads.
pub(crate) const EVIDENCE: [&str; 4] = [manifest::PATH, manifest::BEGUN, member::CONFIG, server::CONFIG];
/// The agent shuts PostgreSQL down, unless it is not running itself. The guard stays until PostgreSQL is down.
pub(crate) const MEMBER_UNITS: [&str; 2] = [AGENT_UNIT, POSTGRES_UNIT];
pub(crate) const ENSEMBLE_UNITS: [&str; 1] = [server::UNIT];

/// Whether a host has a version before 1.0, or has not completed the move from 0.1 to TLS that 1.0.0 made in several passes.
pub(crate) fn is_old(facts: &Facts) -> bool {
    let mut settings = facts.files.get(server::CONFIG).and_then(|it| it.text.as_deref()).unwrap_or_default().lines();
    // With only its client port in plaintext, a server can be changed while the others serve.
    let has_plaintext_quorum = settings.clone().any(|line| line.starts_with("clientPort="))
        && !settings.any(|line| line == "portUnification=false");
    Manifest::predates_1_0(facts)
        || has_plaintext_quorum
        || installed_config(facts).is_some_and(|config| config.tls.is_none())
}

/// Whether a run must stop the cluster. A host that leaves does not count.
pub(crate) fn is_needed(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> bool {
    cluster.hosts.iter().filter_map(|host| all.get(host.name.as_str())).any(is_old)
}

/// Whether a host's ZooKeeper server has been installed before.
pub(crate) fn has_server(facts: &Facts) -> bool {
    facts.files.contains_key(server::ID)
}

/// Whether a host has a member, even one that is stopped.
pub(crate) fn has_member(facts: &Facts) -> bool {
    facts.units.get(AGENT_UNIT).is_some_and(|unit| unit.load == "loaded")
}

/// The facts without the units that the migration stops, so that the plan starts them.
pub(crate) fn stopped(all: &BTreeMap<String, Facts>) -> BTreeMap<String, Facts> {
    let mut all = all.clone();
    for (name, unit) in all.values_mut().flat_map(|facts| &mut facts.units) {
        if MEMBER_UNITS.contains(&name.as_str()) || ENSEMBLE_UNITS.contains(&name.as_str()) {
            "inactive".clone_into(&mut unit.active);
        }
    }
    all
}
