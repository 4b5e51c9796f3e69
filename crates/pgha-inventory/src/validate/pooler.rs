//! Section `[pooler]`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use pgha_core::config;
use toml::Value;

use super::values;
use crate::model::POOLER_ROLE;
use crate::pooler::{Pooler, PoolerSection};
use crate::problem::Problems;
use crate::role::Role;
use crate::schema::Inventory;
use crate::spanned::Spanned;

const MAX_CLIENT_CONN: u32 = 10_000;
/// With the server connections, this stays below `LimitNOFILE` of `pgha-pgbouncer@.service`.
const LARGEST_MAX_CLIENT_CONN: u32 = 200_000;
/// Each has a unit name of its own.
const MOST_PROCESSES: u32 = 4;
const BUSY_ROLES: u32 = 2;
const LARGEST_POOL_SIZE: u32 = 10_000;

/// The values that a setting takes.
#[derive(Clone, Copy)]
enum Kind {
    /// A count, or a time in seconds.
    Number,
    Boolean,
    /// Parameter names, separated by commas.
    Names,
}

/// The settings that operators may choose. A reload applies them, and neither authentication nor draining depends on them.
const PARAMETERS: &[(&str, Kind)] = &[
    ("application_name_add_host", Kind::Boolean),
    ("client_idle_timeout", Kind::Number),
    ("idle_transaction_timeout", Kind::Number),
    ("ignore_startup_parameters", Kind::Names),
    ("log_connections", Kind::Boolean),
    ("log_disconnections", Kind::Boolean),
    ("log_stats", Kind::Boolean),
    ("max_db_connections", Kind::Number),
    ("max_prepared_statements", Kind::Number),
    ("max_user_connections", Kind::Number),
    ("query_timeout", Kind::Number),
    ("query_wait_timeout", Kind::Number),
    ("server_idle_timeout", Kind::Number),
    ("server_reset_query_always", Kind::Boolean),
    ("server_round_robin", Kind::Boolean),
    ("stats_period", Kind::Number),
];

pub(super) fn pooler(inventory: &Inventory, problems: &mut Problems) -> Option<Pooler> {
    let section = inventory.pooler.as_ref()?;
    if !inventory.hosts.iter().any(|host| host.has(Role::Haproxy)) {
        problems.global(
            "[pooler] needs a host with the role `haproxy`",
            "PgBouncer runs on the balancers: add the role to a host, or remove [pooler]",
        );
    }
    let owners = inventory.databases.iter().flatten().map(|database| database.owner.as_ref().unwrap_or(&database.name));
    let is_reserved = |name: &str| name.starts_with(POOLER_ROLE) || name == config::Pooler::CONSOLE_USER;
    for owner in owners.filter(|owner| is_reserved(owner.get_ref())) {
        let title = format!("the role name `{}` is reserved for the pooler", owner.get_ref());
        problems.at(owner.span(), title, "this name", "choose another owner, or remove [pooler]");
    }
    let max_client_conn = count(section.max_client_conn.as_ref(), "max_client_conn", LARGEST_MAX_CLIENT_CONN, problems);
    let processes = count(section.processes.as_ref(), "processes", MOST_PROCESSES, problems);
    Some(Pooler {
        port: values::port(section.port.as_ref(), 6432, "pooler.port", problems),
        read_port: values::port(section.read_port.as_ref(), 6433, "pooler.read_port", problems),
        drain_port: values::port(section.drain_port.as_ref(), 6434, "pooler.drain_port", problems),
        drain_timeout: drain_timeout(section, problems),
        hold: None,
        processes: processes.and_then(|it| it.try_into().ok()).unwrap_or(1),
        max_client_conn: max_client_conn.unwrap_or(MAX_CLIENT_CONN),
        pool_size: count(section.pool_size.as_ref(), "pool_size", LARGEST_POOL_SIZE, problems),
        read_pool_size: count(section.read_pool_size.as_ref(), "read_pool_size", LARGEST_POOL_SIZE, problems),
        busy_roles: count(section.busy_roles.as_ref(), "busy_roles", LARGEST_POOL_SIZE, problems).unwrap_or(BUSY_ROLES),
        roles: roles(section, problems),
        roles_trust_each_other: section.roles_trust_each_other,
        session_databases: session_databases(section, problems),
        lost_standby_timeout: count(section.lost_standby_timeout.as_ref(), "lost_standby_timeout", 60, problems),
        parameters: parameters(section, problems),
    })
}

fn drain_timeout(section: &PoolerSection, problems: &mut Problems) -> Option<Duration> {
    let (given, range) = (section.drain_timeout_ms.as_ref()?, config::Pooler::DRAIN_TIMEOUT_MS);
    if !range.contains(given.get_ref()) {
        let help = format!("expected {} to {} milliseconds", range.start(), range.end());
        problems.at(given.span(), "pooler.drain_timeout_ms is out of range", "this time", help);
    }
    Some(Duration::from_millis(*given.get_ref()))
}

/// They need no entry in `[[roles]]`, because the key also serves roles that were created with SQL.
fn roles(section: &PoolerSection, problems: &mut Problems) -> Option<BTreeSet<String>> {
    let given = section.roles.as_ref()?;
    let is_name = |name: &String| (1..=63).contains(&name.len()) && !name.contains('\0');
    if given.get_ref().is_empty() || !given.get_ref().iter().all(is_name) {
        problems.at(given.span(), "invalid pooler.roles", "this list", "expected one or more names of 1 to 63 bytes");
    }
    Some(given.get_ref().iter().cloned().collect())
}

fn session_databases(section: &PoolerSection, problems: &mut Problems) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for given in section.session_databases.iter().flatten() {
        let name = given.get_ref();
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        if !is_plain || !(1..=63).contains(&name.len()) || name == "pgbouncer" || name.starts_with(POOLER_ROLE) {
            let help = "expected 1 to 63 letters, digits, `_`, `-` or `.`; pgbouncer and pgha_pooler* are reserved";
            problems.at(given.span(), "invalid name in pooler.session_databases", "this name", help);
        }
        names.insert(name.clone());
    }
    names
}

fn count(given: Option<&Spanned<u32>>, key: &str, largest: u32, problems: &mut Problems) -> Option<u32> {
    let given = given?;
    if !(1..=largest).contains(given.get_ref()) {
        let help = format!("expected 1 to {largest}");
        problems.at(given.span(), format!("pooler.{key} is out of range"), "this number", help);
    }
    Some(*given.get_ref())
}

fn parameters(section: &PoolerSection, problems: &mut Problems) -> BTreeMap<String, String> {
    let mut parameters = BTreeMap::new();
    for (name, value) in &section.parameters {
        let key = format!("pooler.parameters.{}", name.get_ref());
        let Some((_, kind)) = PARAMETERS.iter().find(|(known, _)| known == name.get_ref()) else {
            let known: Vec<&str> = PARAMETERS.iter().map(|(known, _)| *known).collect();
            let help = format!("expected one of {}", known.join(", "));
            problems.at(name.span(), format!("{key} cannot be set"), "this setting", help);
            continue;
        };
        match kind.text(value.get_ref()) {
            Ok(text) => parameters.extend([(name.get_ref().clone(), text)]),
            Err(help) => problems.at(value.span(), format!("invalid value of {key}"), "this value", help),
        }
    }
    parameters
}

impl Kind {
    /// The value as `pgbouncer.ini` has it, or what was expected.
    fn text(self, value: &Value) -> Result<String, &'static str> {
        let is_name = |name: &str| {
            !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.".contains(&byte))
        };
        match (self, value) {
            (Self::Number, Value::Integer(number)) if (0..=i64::from(i32::MAX)).contains(number) => {
                Ok(number.to_string())
            }
            (Self::Number, _) => Err("expected a whole number that is not negative; times are in seconds"),
            (Self::Boolean, Value::Boolean(on)) => Ok(u8::from(*on).to_string()),
            (Self::Boolean, _) => Err("expected true or false"),
            (Self::Names, Value::String(names)) if names.split(',').all(|name| is_name(name.trim_matches(' '))) => {
                Ok(names.clone())
            }
            (Self::Names, _) => Err("expected parameter names separated by commas, as in \"options, search_path\""),
        }
    }
}
