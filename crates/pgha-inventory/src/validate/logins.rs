//! The keys of `[postgres]` for roles and passwords that existed before the cluster, and the databases to which roles log in.

use std::collections::BTreeSet;

use ipnet::IpNet;
use pgha_core::config::{REWIND_USER, SUPERUSER};

use crate::model::{Database, Host, Logins, POOLER_ROLE};
use crate::network::parse_cidr;
use crate::problem::Problems;
use crate::schema::{Inventory, PostgresSection};
use crate::spanned::Spanned;

pub(super) fn logins(inventory: &Inventory, databases: &[Database], hosts: &[Host], problems: &mut Problems) -> Logins {
    let section = &inventory.postgres;
    if let Some(user) = section.replication_user.as_ref().filter(|_| inventory.standby_cluster.is_some()) {
        let title = "postgres.replication_user cannot be combined with [standby_cluster]";
        problems.at(user.span(), title, "this role", "remove the key: a standby cluster has the role of its source");
    }
    let declared: BTreeSet<&str> = databases.iter().map(|database| database.name.as_str()).collect();
    for database in inventory.roles.iter().flat_map(|role| &role.databases) {
        let name = database.get_ref().as_str();
        if name != "postgres" && !declared.contains(name) {
            let title = format!("the database `{}` is not in the inventory", name.escape_debug());
            problems.at(database.span(), title, "this database", "add it to [[databases]]");
        }
    }
    let user = section.replication_user.as_ref();
    Logins {
        replication_user: user.map(|user| replication_user(user, "postgres.replication_user", databases, problems)),
        keep_superuser_password: section.keep_superuser_password,
        md5_passwords: section.md5_passwords,
        public_databases: section.public_databases.iter().cloned().collect(),
        hba_only: hba_only(section, hosts, problems),
        proxied_clients: proxied_clients(section, problems),
    }
}

fn hba_only(section: &PostgresSection, hosts: &[Host], problems: &mut Problems) -> bool {
    let Some(key) = section.hba_only.as_ref().filter(|it| *it.get_ref()) else { return false };
    for (name, list) in [("clients", &section.clients), ("superuser", &section.superuser)] {
        if let Some(list) = list {
            let title = format!("postgres.{name} cannot be combined with postgres.hba_only");
            problems.at(list.span(), title, "this list", "admit these networks with lines in postgres.hba");
        }
    }
    for host in hosts.iter().filter(|host| host.is_balancer() && host.cluster_address.ip().is_none()) {
        let title = format!("postgres.hba_only needs the IP address of the balancer {}", host.name);
        problems.at(key.span(), title, "this key", "set the host's `cluster_address` to its IP address");
    }
    true
}

fn proxied_clients(section: &PostgresSection, problems: &mut Problems) -> Option<IpNet> {
    let given = section.proxied_clients.as_ref()?;
    let network = parse_cidr(given.get_ref());
    if network.is_none() {
        let help = "expected CIDR notation, as in \"10.0.0.0/8\"";
        problems.at(given.span(), "postgres.proxied_clients is not a network", "this value", help);
    } else if section.hba_only.as_ref().is_none_or(|it| !*it.get_ref()) {
        let help = "remove the key: without hba_only, postgres.clients lists the networks that HAProxy accepts";
        problems.at(given.span(), "postgres.proxied_clients needs postgres.hba_only", "this value", help);
    }
    network
}

/// The name appears unquoted in `pg_hba.conf`, and the agent manages the role.
pub(super) fn replication_user(
    user: &Spanned<String>,
    key: &str,
    databases: &[Database],
    problems: &mut Problems,
) -> String {
    let name = user.get_ref().as_str();
    let is_plain =
        (1..=63).contains(&name.len()) && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"_-".contains(&it));
    let is_reserved =
        [SUPERUSER, REWIND_USER, POOLER_ROLE, "all", "none", "public"].contains(&name) || name.starts_with("pg_");
    if !is_plain || is_reserved || databases.iter().any(|it| it.owner == name) {
        let help = "expected a role that is used only for replication, with a name of letters, digits, `_` and `-`";
        problems.at(user.span(), format!("invalid {key}"), "this role", help);
    }
    name.to_owned()
}
