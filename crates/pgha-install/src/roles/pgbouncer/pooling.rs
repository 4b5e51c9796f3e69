//! The pool mode, and the roles that may use the pooler.
//!
//! In transaction pooling, a client of a PgBouncer with [`CVE`] can run SQL on any server connection of that process. Such a
//! build therefore serves either one role, or roles that trust each other, or all roles with session pooling.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::config::{REPLICATION_USER, REWIND_USER};
use pgha_inventory::model::{Cluster, POOLER_ROLE};
use pgha_inventory::sql_objects::{Attribute, DatabaseRole};
use pgha_inventory::{Pooler, Role};

use super::names::Instance;
use super::reset::Reset;
use super::version::Version;
use crate::host::facts::Facts;
use crate::resource::sql::Name;
use crate::roles::blueprint::Blueprint;
use crate::roles::postgres::restarts::settings_awaiting_restart;

pub(super) const CVE: &str = "CVE-2026-145683";
/// The comment in the `.ini` file of a process that has the fix.
const FIXED: &str = "; This build has the fix for CVE-2026-145683.";
/// The comment in that file before the number of [`Pooling::exclusions`].
const EXCLUSIONS: &str = "; Restarts that have disconnected excluded roles: ";
/// How to get transaction pooling for several roles.
pub(super) const REMEDY: &str = "list one role in pooler.roles and let the others use HAProxy's ports, set \
                                 pooler.roles_trust_each_other, or install PgBouncer 1.26.2 or later";

/// How the poolers of one balancer serve their clients.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pooling {
    pub(super) is_fixed: bool,
    /// Session pooling for all databases.
    pub(super) is_session: bool,
    /// The roles that can log in, unless all can.
    pub(super) roles: Option<BTreeSet<String>>,
}

impl Pooling {
    pub(super) fn of(cluster: &Cluster, pooler: &Pooler, facts: &Facts, all: &BTreeMap<String, Facts>) -> Self {
        let has_fix = Version::of(facts).is_some_and(|it| it >= Version::ISOLATES_ROLES)
            || facts.pgbouncer.changelog_cves.contains(CVE);
        // A package upgrade does not restart the process.
        let runs_fix = !facts.pgbouncer.runs_replaced_binary || installed(facts).is_some_and(|it| it.contains(FIXED));
        let is_fixed = has_fix && runs_fix;
        if is_fixed || pooler.roles_trust_each_other {
            return Self { is_fixed, is_session: false, roles: pooler.roles.clone() };
        }
        let roles = pooler.roles.clone().or_else(|| only_role(cluster, all));
        Self { is_fixed, is_session: roles.as_ref().is_none_or(|roles| roles.len() > 1), roles }
    }

    /// The clause that limits `auth_query` to [`Self::roles`].
    pub(super) fn condition(&self) -> String {
        self.roles.as_ref().map(condition).unwrap_or_default()
    }

    /// The roles whose verifiers the lookup connection may know, if clients can reach that connection.
    pub(super) fn lookup_limit(&self) -> Option<&BTreeSet<String>> {
        self.roles.as_ref().filter(|_| !self.is_fixed && !self.is_session)
    }

    /// Whether a run would end the transaction pooling of this host.
    pub(super) fn ends_transaction_pooling(&self, facts: &Facts) -> bool {
        self.is_session && installed(facts).is_some_and(|text| text.contains("\npool_mode = transaction\n"))
    }

    /// Whether that waits for the next pass, because only transaction pooling lets clients outlast the restarts of this one. A pooler
    /// with a list of roles cannot wait: the new list would expose more than the installed one.
    pub(super) fn is_postponed(&self, blueprint: &Blueprint, facts: &Facts, all: &BTreeMap<String, Facts>) -> bool {
        self.ends_transaction_pooling(facts)
            && installed(facts).is_some_and(|text| text.contains("($1)\n"))
            && restarts_postgres(blueprint, all)
    }

    /// Names the roles that the installed pooler admits, and this one does not. Without a leader, any role may exist.
    fn excluded(&self, cluster: &Cluster, facts: &Facts, all: &BTreeMap<String, Facts>) -> Option<String> {
        let (_, before) = installed(facts)?.lines().find_map(|line| line.split_once("($1)"))?;
        let roles = self.roles.as_ref()?;
        let Some(mut existing) = existing_roles(cluster, all) else {
            let kept = literals(roles);
            let is_dropped = |word: &str| word.starts_with("E'") && !kept.contains(word);
            let is_narrowed = before.is_empty() || before.split(['(', ',', ' ', ')']).any(is_dropped);
            return is_narrowed.then(|| format!("roles other than {}", list(roles)));
        };
        existing.retain(|role| (before.is_empty() || before.contains(&literal(role))) && !roles.contains(role));
        (!existing.is_empty()).then(|| list(&existing))
    }

    /// How many runs have excluded a role, including this one. Each needs a restart, because a reload keeps that role's clients.
    /// The file has the number, so that the restart remains due after an interrupted run.
    pub(super) fn exclusions(&self, cluster: &Cluster, facts: &Facts, all: &BTreeMap<String, Facts>) -> u32 {
        let number = |line: &str| line.strip_prefix(EXCLUSIONS)?.parse::<u32>().ok();
        let before = installed(facts).and_then(|text| text.lines().find_map(number));
        before.unwrap_or(0) + u32::from(self.excluded(cluster, facts, all).is_some())
    }

    /// What changes for the clients of an installed pooler.
    pub(super) fn disturbance(
        &self,
        cluster: &Cluster,
        facts: &Facts,
        all: &BTreeMap<String, Facts>,
    ) -> Option<String> {
        let existing = existing_roles(cluster, all).unwrap_or_default();
        let lost =
            self.excluded(cluster, facts, all).map(|it| format!("{it} can no longer log in on the pooled ports"));
        let mode = self.ends_transaction_pooling(facts).then(|| {
            let roles = self.roles.clone().unwrap_or_else(|| &existing | &declared_roles(cluster));
            format!(
                "PgBouncer changes to session pooling, because {CVE} would let its roles ({}) act as each other. A \
                 switchover or restart then ends the pooled sessions. To avoid that, {REMEDY}",
                list(&roles)
            )
        });
        lost.into_iter().chain(mode).reduce(|first, second| format!("{first}; {second}"))
    }
}

fn restarts_postgres(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> bool {
    let restarts = |host| settings_awaiting_restart(blueprint, host, all).is_ok_and(|names| !names.is_empty());
    blueprint.cluster.members().any(restarts)
}

/// The reachable balancers.
pub(super) fn balancers<'a>(
    cluster: &'a Cluster,
    all: &'a BTreeMap<String, Facts>,
) -> impl Iterator<Item = (Pooling, &'a Facts)> {
    cluster.with(Role::Haproxy).filter_map(move |host| {
        let facts = all.get(host.name.as_str())?;
        Some((Pooling::of(cluster, cluster.pooler.as_ref()?, facts, all), facts))
    })
}

/// Describes the change of the pool mode, or of the reset, that needs another pass.
pub(in crate::roles) fn left_for_later(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Option<&'static str> {
    let cluster = &blueprint.cluster;
    let awaits_roles = cluster.standby_cluster.is_some() && existing_roles(cluster, all).is_none();
    balancers(cluster, all).find_map(|(pooling, facts)| {
        if pooling.is_postponed(blueprint, facts, all) {
            return Some("PgBouncer changes to session pooling in a second pass, after the restarts of PostgreSQL");
        }
        let reset = Reset { cluster, pooler: cluster.pooler.as_ref()?, facts, all };
        if !pooling.is_session && reset.is_wanted() && reset.options().is_none() && restarts_postgres(blueprint, all) {
            return Some("PgBouncer stops running DISCARD ALL in a second pass, after the restarts of PostgreSQL");
        }
        (awaits_roles && pooling.is_session && installed(facts).is_none())
            .then_some("a second pass chooses PgBouncer's pool mode, once the source's roles are known")
    })
}

/// The value of [`Pooling::lookup_limit`] if a balancer of this inventory has one. It needs no facts, so the other site knows it too.
pub(super) fn possible_lookup_limit(cluster: &Cluster) -> Option<BTreeSet<String>> {
    cluster.pooler.as_ref()?.roles.clone().or_else(|| only_declared_role(cluster))
}

fn only_declared_role(cluster: &Cluster) -> Option<BTreeSet<String>> {
    Some(declared_roles(cluster)).filter(|roles| roles.len() == 1)
}

/// The inventory's one application, unless the pooler may have served other roles so far.
fn only_role(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Option<BTreeSet<String>> {
    let declared = only_declared_role(cluster)?;
    let texts: Vec<&str> = all.values().filter_map(installed).collect();
    let is_limited = texts.iter().any(|text| text.contains(&condition(&declared)));
    // A standby cluster gets its roles from its source.
    let is_new = texts.is_empty() && cluster.standby_cluster.is_none();
    let has_no_other = existing_roles(cluster, all).map_or(is_new, |roles| roles.is_subset(&declared));
    (is_limited || has_no_other).then_some(declared)
}

/// The inventory's roles that the password lookup finds.
fn declared_roles(cluster: &Cluster) -> BTreeSet<String> {
    let is_found = |role: &&DatabaseRole| {
        role.logs_in() && role.uses_password() && role.attributes.get(&Attribute::Superuser) != Some(&true)
    };
    let roles = cluster.roles.iter().filter(is_found).map(|role| role.name.clone());
    roles.chain(cluster.undeclared_owners().into_iter().map(str::to_owned)).collect()
}

/// The same of the leader, if one answers.
fn existing_roles(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Option<BTreeSet<String>> {
    let leader = all.values().find(|facts| facts.is_leader() && !facts.roles.is_empty())?;
    let replication = cluster.logins.replication_user.as_deref().unwrap_or(REPLICATION_USER);
    let is_own =
        |role: &str| [REPLICATION_USER, replication, REWIND_USER].contains(&role) || role.starts_with(POOLER_ROLE);
    Some(leader.password_roles.iter().filter(|role| !is_own(role)).cloned().collect())
}

fn installed(facts: &Facts) -> Option<&str> {
    facts.files.get(&Instance::Write.config_file())?.text.as_deref()
}

fn condition(roles: &BTreeSet<String>) -> String {
    format!(" WHERE username IN ({})", literals(roles))
}

pub(super) fn literals(roles: &BTreeSet<String>) -> String {
    roles.iter().map(String::as_str).map(literal).collect::<Vec<_>>().join(", ")
}

/// Every unusual byte is escaped, so that a name stays text in the `.ini` file and in SQL.
fn literal(role: &str) -> String {
    let escaped = |byte: u8| {
        if byte.is_ascii_alphanumeric() || byte == b'_' {
            char::from(byte).to_string()
        } else {
            format!("\\x{byte:02x}")
        }
    };
    format!("E'{}'", role.bytes().map(escaped).collect::<String>())
}

pub(super) fn list<'a>(roles: impl IntoIterator<Item = &'a String>) -> String {
    roles.into_iter().map(|role| Name(role).to_string()).collect::<Vec<_>>().join(", ")
}
