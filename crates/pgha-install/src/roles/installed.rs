//! What earlier runs have given a host, as its own files tell.

use std::collections::BTreeMap;

use pgha_core::config::Config;

use crate::host::facts::Facts;
use crate::host::script;
use crate::inventory::Role;
use crate::inventory::model::{AGENT_CONFIG, Cluster};

/// The agent's unit.
pub(crate) const UNIT: &str = "pgha-agent.service";
/// What the agent is told.
pub(crate) const CONFIG: &str = AGENT_CONFIG;
/// The unit of a ZooKeeper server.
pub(crate) const SERVER: &str = "pgha-zookeeper.service";
/// What that runs with: its settings, and where it keeps the newest list of servers.
pub(crate) const SERVER_STATE: &str = "/var/lib/pgha-zookeeper/conf/zoo.cfg";

/// The configuration that a host has.
pub(crate) fn had(facts: &Facts) -> Option<Config> {
    Config::parse(facts.files.get(CONFIG)?.text.as_ref()?).ok()
}

/// Whether the agent was started with the configuration that is there now.
pub(super) fn runs_with_configuration(facts: &Facts) -> bool {
    let started = facts.files.get(&script::started(UNIT)).and_then(|file| file.text.as_deref());
    let with = started.and_then(|text| script::read_inputs(text).remove(CONFIG));
    with.is_some_and(|with| facts.files.get(CONFIG).is_some_and(|now| now.sum == with))
}

/// The configurations that members have, as far as they are known.
pub(super) fn configurations(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> impl Iterator<Item = Config> {
    cluster.with(Role::Postgres).filter_map(|host| had(all.get(host.name.as_str())?))
}
