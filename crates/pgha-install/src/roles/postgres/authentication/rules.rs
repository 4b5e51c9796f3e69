//! Completes the operator's certificate and LDAP rules for `pg_hba.conf`.
//!
//! Such a rule leaves the decision to a CA or a directory that pgha does not control, and PostgreSQL cannot tell which of its CAs
//! has signed a certificate. A line before the rule therefore rejects the names that it must not admit.

use std::collections::BTreeSet;

use pgha_core::config::{REWIND_USER, SUPERUSER};
use pgha_core::postgres::hba::{fields, option};
use pgha_inventory::Role;
use pgha_inventory::model::Cluster;

use super::ldap::{self, BIND_FILE};
use crate::credentials::secrets::Secrets;
use crate::roles::postgres::names::AGENT_COMMON_NAME;

/// The lines that stand for one rule with this method.
pub(in crate::roles::postgres) fn complete(
    cluster: &Cluster,
    secrets: &Secrets,
    line: &str,
    method: &str,
) -> Vec<String> {
    let has_password = ldap::password(cluster, secrets).is_some();
    let guard = guard(line, method, &rejected(cluster, secrets, line, method));
    let own = if has_password && ldap::needs_password(line) {
        format!("{} @{BIND_FILE}", without_comment(line).trim_end())
    } else {
        line.to_owned()
    };
    guard.into_iter().chain([own]).collect()
}

/// The roles that a rule must not admit.
pub(super) fn rejected(cluster: &Cluster, secrets: &Secrets, line: &str, method: &str) -> BTreeSet<String> {
    let mut roles = BTreeSet::new();
    if method == "ldap" || is_by_certificate(line, method) {
        roles.extend([SUPERUSER, secrets.replication_user(), REWIND_USER].map(str::to_owned));
    }
    if cluster.authentication.client_ca.is_some() && is_by_certificate(line, method) {
        roles.extend(cluster_common_names(cluster));
    }
    let users = fields(line).into_iter().nth(2).unwrap_or_default();
    let is_open = users.iter().any(|it| it.is_keyword("all") || it.text.starts_with(['+', '@', '/']));
    roles.retain(|role| is_open || users.iter().any(|it| it.text == *role));
    roles
}

/// Whether a certificate alone admits a client.
pub(super) fn is_by_certificate(line: &str, method: &str) -> bool {
    method == "cert" || (method == "trust" && option(line, "clientcert").is_some())
}

/// The common names in the cluster's certificates that could be the name of a role. The others are phrases like `Postgres on db1`.
pub(super) fn cluster_common_names(cluster: &Cluster) -> BTreeSet<String> {
    let hosts = cluster.at_both_sites(Role::Postgres).chain(cluster.at_both_sites(Role::Archive));
    hosts.map(|host| host.name.to_string()).chain([AGENT_COMMON_NAME.to_owned()]).collect()
}

/// The rule with these roles, and `reject` as its method.
fn guard(line: &str, method: &str, roles: &BTreeSet<String>) -> Option<String> {
    let fields = fields(line);
    let [kind, databases, _users, rest @ ..] = &fields[..] else { return None };
    // A host name can be spelled like the method, and no option can.
    let address = &rest[..rest.iter().rposition(|field| field.iter().any(|token| token.text == method))?];
    let users = roles.iter().map(|role| format!("\"{role}\"")).collect::<Vec<_>>().join(",");
    let list = |field: &Vec<_>| field.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let words = [list(kind), list(databases), users].into_iter().chain(address.iter().map(list));
    (!roles.is_empty()).then(|| words.chain(["reject".to_owned()]).collect::<Vec<_>>().join(" "))
}

fn without_comment(line: &str) -> &str {
    let mut is_quoted = false;
    let comment = line.char_indices().find(|(_, char)| {
        is_quoted ^= *char == '"';
        *char == '#' && !is_quoted
    });
    comment.map_or(line, |(start, _)| &line[..start])
}
