//! Ends a successful run with its summary and the connection details.

use std::collections::{BTreeMap, BTreeSet};

use pgha_inventory::model::Cluster;

use super::hosts::Hosts;
use crate::credentials::secrets::written_key;
use crate::engine::outcome::Outcome;
use crate::host::facts::Facts;
use crate::roles::connection_strings::{ConnectionStrings, example_database, uri_component};
use crate::roles::{Blueprint, registry};

/// Reports the end of a run that has made `changes` in all its passes.
pub(crate) fn finish(hosts: &Hosts<'_>, facts: &BTreeMap<String, Facts>, changes: usize) -> Outcome {
    let outcome = finish_without_summary(hosts, changes);
    hosts.report_finished(changes, next_steps(hosts.blueprint, facts));
    outcome
}

pub(crate) fn finish_without_summary(hosts: &Hosts<'_>, changes: usize) -> Outcome {
    // An unreachable host may still have the previous passwords, so they are kept.
    if hosts.all_reachable()
        && let Err(error) = hosts.blueprint.secrets.remove_previous()
    {
        hosts.remark(error.to_string());
    }
    if hosts.all_reachable() { Outcome::Done(changes) } else { Outcome::Partly }
}

/// How to connect to the cluster and inspect it.
pub(crate) fn next_steps(blueprint: &Blueprint, facts: &BTreeMap<String, Facts>) -> Vec<String> {
    let cluster = &blueprint.cluster;
    if cluster.hosts.is_empty() {
        return Vec::new();
    }
    let roles = registry::in_start_order();
    let mut lines = Vec::new();
    if let Some(database) = example_database(cluster) {
        let [user, name] = [&database.owner, &database.name].map(|name| uri_component(name));
        let mut uris = roles.iter().map(|role| role.reporting().connection_uris(cluster, &user, &name));
        let through_balancers = ConnectionStrings::of(blueprint).map(|strings| strings.direct());
        lines.extend(through_balancers.or_else(|| uris.find(|uris| !uris.is_empty())).unwrap_or_default());
        if !cluster.databases.is_empty() && blueprint.secrets.knows_password(&database.owner) {
            let file = blueprint.secrets.path().display();
            lines.push(("Password", format!("{} in {file}", written_key(&database.owner))));
        }
        lines.extend(other_logins(cluster).map(|it| ("Other logins", format!("{it} (substitute them above)"))));
    }
    lines.extend(roles.iter().flat_map(|role| role.reporting().next_steps(blueprint, facts)));
    let lines = lines.into_iter().map(|(label, text)| format!("  {label:12} {text}"));
    [String::new()].into_iter().chain(lines).collect()
}

/// The inventory's roles and their databases, except the pair in the connection strings.
fn other_logins(cluster: &Cluster) -> Option<String> {
    const SHOWN: usize = 6;
    let mut logins = BTreeSet::new();
    for database in &cluster.databases {
        logins.extend(database.options.grantees.keys().chain([&database.owner]).map(|role| (role, &database.name)));
    }
    for role in &cluster.roles {
        logins.extend(role.databases.iter().map(|database| (&role.name, database)));
    }
    logins.retain(|(name, _)| cluster.roles.iter().all(|role| role.name != **name || role.logs_in()));
    let first = cluster.databases.first()?;
    logins.remove(&(&first.owner, &first.name));
    let shown =
        logins.iter().take(SHOWN).map(|(role, name)| format!("{}@…/{}", uri_component(role), uri_component(name)));
    let more = (logins.len() > SHOWN).then(|| format!("and {} more", logins.len() - SHOWN));
    shown.chain(more).reduce(|first, second| format!("{first}, {second}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_further_login_is_listed_with_its_database() {
        let host = "hosts = [{ name = 'db', address = '10.0.0.9', roles = ['postgres', 'zookeeper', 'archive'] }]";
        let logins = |keys: &str| other_logins(&pgha_inventory::parse("t", &format!("{host}\n{keys}")).unwrap());
        assert_eq!(logins(""), None);
        let keys = "roles = [{ name = 'api' }, { name = 'staff', login = false }]\n\
                    databases = [{ name = 'app', owner = 'app' }, \
                    { name = 'shop', owner = 'app', writers = ['api'], readers = ['staff'] }]";
        assert_eq!(logins(keys).as_deref(), Some("api@…/shop, app@…/shop"));
    }
}
