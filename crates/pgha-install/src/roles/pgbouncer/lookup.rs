//! What PgBouncer needs inside PostgreSQL to look up passwords: a login role, and a function that only this role may call.
//!
//! The login role is named after its password. A new password is thus a new role, which works beside the old one until
//! every pooler has been reloaded.

use std::collections::BTreeMap;
use std::fmt;

use pgha_core::config::{Pooler, REPLICATION_USER, REWIND_USER};
use postgres_protocol::escape::escape_literal;
use serde::Serialize;

use super::pooling::{keeps_lookup, lookup_condition};
use super::version::all_modern;
use crate::credentials::secrets::{POOLER_AUTH, Secrets};
use crate::host::content::Content;
use crate::host::facts::Facts;
use crate::inventory::model::{Cluster, POOLER_ROLE};
use crate::roles::blueprint::Blueprint;

const SCHEMA: &str = Pooler::LOOKUP_SCHEMA;
pub(super) const FUNCTION: &str = Pooler::LOOKUP_FUNCTION;
/// The hexadecimal digits that end the name of a login role.
const SUFFIX: usize = 8;

/// The databases that need the function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// `postgres`, to which PgBouncer sends all lookups.
    Postgres,
    /// All that accept connections: an old PgBouncer looks in the client's database. New ones inherit it from `template1`.
    Everywhere,
}

impl Scope {
    pub(crate) fn of(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Self {
        if all_modern(cluster, all) { Self::Postgres } else { Self::Everywhere }
    }
}

/// A change inside PostgreSQL for the pooler.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LookupChange {
    /// Creates this login role.
    CreateRole(String),
    /// Creates the function in these databases.
    CreateFunction(Vec<String>),
    /// Drops this login role, whose password has been replaced.
    DropRole(String),
    /// Drops all roles and functions of the pooler.
    DropAll,
}

impl fmt::Display for LookupChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateRole(role) => write!(f, "+ create role {role} for the pooler's password lookups"),
            Self::CreateFunction(databases) => write!(f, "+ create function {FUNCTION} in {}", databases.join(", ")),
            Self::DropRole(role) => write!(f, "- drop role {role}, which has the pooler's previous password"),
            Self::DropAll => write!(f, "- drop the pooler's roles and its schema {SCHEMA}"),
        }
    }
}

/// Compares what the poolers need with what the primary, if there is one, has.
pub(crate) fn changes(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Vec<LookupChange> {
    let unknown = Facts::default();
    let primary = all.values().find(|facts| facts.is_primary()).unwrap_or(&unknown);
    if blueprint.cluster.hosts.is_empty() {
        return Vec::new();
    }
    if blueprint.cluster.pooler.is_none() {
        return primary
            .roles
            .iter()
            .any(|role| is_login_role(role))
            .then_some(LookupChange::DropAll)
            .into_iter()
            .collect();
    }
    let role = login_role(&blueprint.secrets);
    let mut lacking = vec!["postgres".to_owned()];
    if Scope::of(&blueprint.cluster, all) == Scope::Everywhere {
        lacking.extend(primary.pooler_lookup.keys().filter(|name| *name != "postgres").cloned());
    }
    let wanted = Content::new(body(&blueprint.cluster, all).into_bytes());
    let keeps = keeps_lookup(&blueprint.cluster, all);
    let is_current = |sum: &String| sum == wanted.sum() || (keeps && !sum.is_empty());
    lacking.retain(|name| !primary.pooler_lookup.get(name).is_some_and(is_current));
    let previous = primary.roles.iter().filter(|other| is_login_role(other) && **other != role);
    let create = (!primary.roles.contains(&role)).then(|| LookupChange::CreateRole(role.clone()));
    let function = (!lacking.is_empty()).then_some(LookupChange::CreateFunction(lacking));
    create.into_iter().chain(function).chain(previous.cloned().map(LookupChange::DropRole)).collect()
}

/// The role as which PgBouncer runs its `auth_query`.
pub(super) fn login_role(secrets: &Secrets) -> String {
    let digest = Content::new(format!("{}{}", secrets.first_installation(), secrets.get(POOLER_AUTH)).into_bytes());
    format!("{POOLER_ROLE}_{:.SUFFIX$}", digest.sum())
}

fn is_login_role(name: &str) -> bool {
    let suffix = name.strip_prefix(POOLER_ROLE).and_then(|rest| rest.strip_prefix('_'));
    suffix.is_some_and(|it| it.len() == SUFFIX && it.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')))
}

/// A query that returns the checksum of the function's body, if the pooler can call it in the current database. In `postgres`,
/// that must not depend on the privileges of `PUBLIC`.
pub(super) fn probe_query() -> String {
    format!(
        "select encode(sha256(convert_to(prosrc, 'UTF8')), 'hex') from pg_proc p, pg_roles r \
         where p.oid = to_regprocedure('{FUNCTION}(text)') and rolname = '{POOLER_ROLE}' \
         and has_database_privilege(r.oid, current_database(), 'connect') \
         and exists (select from pg_database, aclexplode(datacl) a where datname = 'postgres' and a.grantee = r.oid) \
         and has_function_privilege(r.oid, p.oid, 'execute')"
    )
}

/// Creates the group role and the current login role, unless they exist.
pub(crate) fn create_roles(secrets: &Secrets) -> String {
    let role = login_role(secrets);
    let verifier = postgres_protocol::password::scram_sha_256(secrets.get(POOLER_AUTH).as_bytes());
    let create = |name: &str, options: &str| {
        let statement = escape_literal(&format!("CREATE ROLE {name} {options}"));
        format!("SELECT {statement} WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '{name}') \\gexec\n")
    };
    // A role's settings take precedence over those that the owner of a database has chosen.
    create(POOLER_ROLE, "NOLOGIN")
        + &create(&role, &format!("LOGIN PASSWORD {} IN ROLE {POOLER_ROLE}", escape_literal(&verifier)))
        + &format!("ALTER ROLE {role} SET search_path = pg_catalog;\nALTER ROLE {role} SET role = 'none';\n")
}

/// Drops the login roles of previous passwords.
pub(crate) fn drop_previous_roles(secrets: &Secrets) -> String {
    drop_login_roles(&format!("rolname <> '{}'", login_role(secrets)))
}

/// Drops all of the pooler's roles, after [`drop_function`] has run in every database.
pub(crate) fn drop_roles() -> String {
    format!("BEGIN;\n{}DROP ROLE IF EXISTS {POOLER_ROLE};\nCOMMIT;\n", drop_login_roles("true"))
}

fn drop_login_roles(condition: &str) -> String {
    format!(
        "SELECT format('DROP ROLE %I', rolname) FROM pg_roles \
         WHERE rolname ~ '^{POOLER_ROLE}_[0-9a-f]{{{SUFFIX}}}$' AND {condition} \\gexec\n"
    )
}

/// It returns no row for a role that must not log in through the pooler.
pub(super) fn body(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> String {
    format!(
        "
    SELECT rolname::text, rolpassword FROM pg_authid
    WHERE rolname = login::name AND rolcanlogin AND NOT rolsuper AND rolpassword IS NOT NULL
        AND (rolvaliduntil IS NULL OR rolvaliduntil > now())
        AND rolname NOT IN ('{REPLICATION_USER}', '{REWIND_USER}') AND NOT pg_has_role(oid, '{POOLER_ROLE}', 'MEMBER'){}
",
        lookup_condition(cluster, all)
    )
}

/// Creates the function in the current database, or replaces it unless [`keeps_lookup`].
pub(crate) fn create_function(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> String {
    let (body, keeps) = (body(cluster, all), keeps_lookup(cluster, all));
    format!(
        "BEGIN;
SET LOCAL allow_system_table_mods = on;
CREATE SCHEMA IF NOT EXISTS {SCHEMA};
SELECT {keeps} AND to_regprocedure('{FUNCTION}(text)') IS NOT NULL AS stays \\gset
\\if :stays
\\else
CREATE OR REPLACE FUNCTION {FUNCTION}(login text) RETURNS TABLE (username text, verifier text)
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $${body}$$;
\\endif
REVOKE ALL ON FUNCTION {FUNCTION}(text) FROM PUBLIC;
GRANT USAGE ON SCHEMA {SCHEMA} TO {POOLER_ROLE};
GRANT EXECUTE ON FUNCTION {FUNCTION}(text) TO {POOLER_ROLE};
SELECT format('GRANT CONNECT ON DATABASE %I TO {POOLER_ROLE}', current_database()) \\gexec
COMMIT;
"
    )
}

/// Drops the function from the current database, and revokes the pooler's privileges there.
pub(crate) fn drop_function() -> String {
    format!(
        "DROP SCHEMA IF EXISTS {SCHEMA} CASCADE;\n\
         SELECT 'DROP OWNED BY {POOLER_ROLE}' FROM pg_roles WHERE rolname = '{POOLER_ROLE}' \\gexec\n"
    )
}
