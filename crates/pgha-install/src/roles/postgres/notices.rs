//! Predicts what clients notice of a run: restarts of PostgreSQL, a switchover, the stop of a migration, and the end of HTTP.

use std::collections::BTreeMap;

use pgha_core::config::Clear;
use pgha_core::postgres::parameters::value::parse_int;
use pgha_inventory::model::{Cluster, Host};

use super::installed::{installed_config, installed_configs};
use super::restarts::settings_awaiting_restart;
use super::{hba, upgrade_state};
use crate::host::facts::Facts;
use crate::host::manifest::PAUSED;
use crate::roles::blueprint::{Blueprint, HostContext};

/// The stop of a migration, and the clients that PostgreSQL rejects afterwards.
pub(super) fn stop(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Vec<String> {
    let stop = "the cluster is stopped to migrate it from a version before 1.0: all sessions end, no client can connect until it \
                has started again, and unlogged tables are emptied";
    let members = blueprint.reachable(all).into_iter().filter(|(host, _)| host.is_member());
    let effects = members
        .max_by_key(|(_, facts)| facts.is_primary())
        .map(|(host, facts)| hba::changes(&HostContext { blueprint, cluster: &blueprint.cluster, host, facts, all }));
    let effects = effects.as_deref().and_then(|text| text.strip_prefix("; ")).map(|text| format!("afterwards, {text}"));
    [stop.to_owned()].into_iter().chain(effects).collect()
}

/// Tells the operator if the agents answer other hosts without TLS now, and will not.
pub(super) fn plaintext(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Option<String> {
    let is_open = installed_configs(cluster, all).any(|it| it.tls.is_none() || it.rest.clear == Clear::Everything);
    (is_open && cluster.rest.clear != Clear::Everything).then(|| {
        "after this run, clients of the REST API on other hosts need HTTPS (rest.clear allows HTTP)".to_owned()
    })
}

/// One sentence for each member that the run restarts, the primary first.
pub(super) fn restarts(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Vec<String> {
    let cluster = &blueprint.cluster;
    let mut members = blueprint.reachable(all);
    members.retain(|(host, facts)| host.is_member() && facts.is_in_use());
    members.sort_by_key(|(_, facts)| !facts.is_primary());
    // The plan reports a rendering error.
    let changed: Vec<Vec<String>> =
        members.iter().map(|(host, _)| settings_awaiting_restart(blueprint, host, all).unwrap_or_default()).collect();
    let has_reserve = cluster.members().any(|member| upgrade_state::is_reserve(&member.name, all.values()));
    // The run ends the installer's own pause, and then restarts.
    let is_own_pause = all.values().any(|facts| facts.files.contains_key(PAUSED));
    let is_paused = all.values().any(|facts| facts.paused) && !is_own_pause;
    if has_reserve || is_paused || changed.iter().all(Vec::is_empty) {
        return Vec::new();
    }
    let may_lead = |(host, facts): &(&Host, &Facts)| {
        let tags = &host.tags;
        !(facts.is_primary() || tags.nofailover || tags.failover_priority == Some(0) || tags.is_delayed())
    };
    let has_successor = members.iter().any(may_lead);
    let mut notices = Vec::new();
    for ((host, facts), names) in members.iter().zip(changed) {
        // The rolling restart includes every member that has a pending restart, whatever its cause.
        let why = match names.as_slice() {
            [] if facts.pending_restart => " for an earlier change".to_owned(),
            [] => continue,
            names => format!(" for {}", names.join(", ")),
        };
        let switches_over = has_successor && !lowers_minimum(cluster, host, facts);
        notices.push(format!("{}: {}", host.name, restart(facts, switches_over, &why)));
    }
    notices
}

/// What the clients of a member notice of its restart. `why` follows the verb.
pub(super) fn restart(facts: &Facts, switches_over: bool, why: &str) -> String {
    if !facts.is_primary() {
        format!("PostgreSQL is restarted{why}, which closes its read-only sessions")
    } else if switches_over {
        format!("it is the primary: a switchover closes its sessions, and PostgreSQL is restarted{why}")
    } else {
        format!("it is the primary: PostgreSQL is restarted in place{why}, which closes its sessions and stops writes")
    }
}

/// Whether the leader gets less of a parameter of which no standby may have less. It is then restarted in place.
fn lowers_minimum(cluster: &Cluster, host: &Host, facts: &Facts) -> bool {
    let (Some(installed), Some(stored)) = (installed_config(facts), &facts.settings) else { return false };
    let wanted = host.parameters_over(&cluster.parameters);
    cluster.version.standby_minimum_defaults().into_iter().any(|(name, built_in)| {
        let value = |own: &BTreeMap<String, String>| {
            let set = own.iter().chain(&stored.settings().parameters).find(|(it, _)| it.eq_ignore_ascii_case(name));
            set.and_then(|(_, value)| parse_int(value, None).ok()).unwrap_or(built_in.into())
        };
        value(&wanted) < value(&installed.postgres.parameters)
    })
}
