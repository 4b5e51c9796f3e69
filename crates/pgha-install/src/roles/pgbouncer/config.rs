//! Renders the `.ini` file of a PgBouncer process, and its list of users.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::config::{self, SslMode};
use pgha_inventory::model::{POOLER_RELAY_PORTS, POOLER_ROLE};
use pgha_inventory::{Pooler, Tls};
use serde::Serialize;

use super::lookup::{FUNCTION, login_role};
use super::names::{AUTH_DATABASE, CA_FILE, CERTIFICATE_FILE, HBA_FILE, Instance, USERS_FILE};
use super::pooling::Pooling;
use super::reset::{BY_POOLER, Reset};
use super::sizes::{AUTH_CONNECTIONS, initial_pool_size, max_connections};
use super::version::{Version, is_modern};
use crate::credentials::secrets::{POOLER_AUTH, POOLER_CONSOLE, Secrets};
use crate::resource::MARK;
use crate::roles::blueprint::HostContext;
use crate::roles::client_timeouts::ClientTimeouts;
use crate::roles::postgres::tls::all_have_certificates;
use crate::roles::template::{RenderError, Template};

static PGBOUNCER_INI: Template = Template::new("pgbouncer.ini", include_str!("../../../templates/pgbouncer.ini.tera"));

/// JDBC sends it in every login.
const IGNORED_PARAMETER: &str = "extra_float_digits";

#[derive(Serialize)]
struct Values<'a> {
    instance: String,
    /// Its number among the `peers`.
    process: u8,
    /// The instance names of the processes that share its port, if there are several.
    peers: Vec<String>,
    port: u16,
    ipv6: bool,
    /// HAProxy's port for this process.
    relay_port: u16,
    modern: bool,
    auth_user: String,
    auth_database: &'a str,
    auth_connections: u32,
    auth_function: &'a str,
    auth_condition: String,
    exclusions: u32,
    is_fixed: bool,
    session_pooling: bool,
    /// The end of each entry of `[databases]` with transaction pooling.
    reset: &'a str,
    console_user: &'a str,
    hba_file: &'a str,
    users_file: &'a str,
    certificate: &'a str,
    authority: &'a str,
    client_tls: &'a str,
    verifies_server: bool,
    max_client_conn: u32,
    pool_size: u32,
    size_entry: &'a str,
    session_databases: &'a BTreeSet<String>,
    /// In seconds, like the next.
    server_lifetime: u64,
    server_connect_timeout: u64,
    timeouts: ClientTimeouts,
    settings: Vec<String>,
}

pub(super) fn render(
    context: &HostContext<'_>,
    pooler: &Pooler,
    instance: Instance,
    process: u8,
) -> Result<String, RenderError> {
    let (cluster, all) = (context.cluster, context.all);
    let (tls, modern) = (cluster.tls, is_modern(context.facts));
    let (relay_port, lifetime) = match instance {
        Instance::Write => (POOLER_RELAY_PORTS.0, config::Pooler::WRITE_LIFETIME),
        Instance::Read => (POOLER_RELAY_PORTS.1, config::Pooler::READ_LIFETIME),
    };
    let (timeouts, pooling) = (ClientTimeouts::of(cluster), Pooling::of(cluster, pooler, context.facts, all));
    let session_pooling = pooling.is_session && !pooling.is_postponed(context.blueprint, context.facts, all);
    let reset = Reset { cluster, pooler, facts: context.facts, all }.options().filter(|_| !session_pooling);
    PGBOUNCER_INI.render(&Values {
        instance: instance.name(process),
        process,
        peers: (1..=pooler.processes).filter(|_| pooler.processes > 1).map(|peer| instance.name(peer)).collect(),
        port: instance.port(pooler),
        ipv6: context.listens_on_ipv6(),
        relay_port,
        modern,
        auth_user: login_role(&context.blueprint.secrets, pooling.lookup_limit()),
        auth_database: AUTH_DATABASE,
        auth_connections: AUTH_CONNECTIONS,
        auth_function: FUNCTION,
        auth_condition: pooling.condition(),
        exclusions: pooling.exclusions(cluster, context.facts, all),
        is_fixed: pooling.is_fixed,
        session_pooling,
        reset: reset.as_deref().unwrap_or_default(),
        console_user: config::Pooler::CONSOLE_USER,
        hba_file: HBA_FILE,
        users_file: USERS_FILE,
        certificate: CERTIFICATE_FILE,
        authority: CA_FILE,
        client_tls: if tls == Tls::Require { "require" } else { "allow" },
        verifies_server: tls != Tls::Off
            && cluster
                .adoption_to_new_hosts()
                .and(cluster.external_source())
                .is_none_or(|it| it.sslmode == SslMode::VerifyCa)
            && all_have_certificates(cluster, all),
        max_client_conn: pooler.max_client_conn,
        pool_size: initial_pool_size(cluster, pooler, instance, max_connections(cluster, all)),
        size_entry: config::Pooler::SIZE_ENTRY,
        session_databases: &pooler.session_databases,
        server_lifetime: lifetime.as_secs(),
        server_connect_timeout: timeouts.pooled_wait + 10,
        timeouts,
        settings: settings(pooler, instance, context, timeouts, reset.is_some()),
    })
}

/// The lines for the settings that `pooler.parameters` can change.
fn settings(
    pooler: &Pooler,
    instance: Instance,
    context: &HostContext<'_>,
    timeouts: ClientTimeouts,
    library_resets: bool,
) -> Vec<String> {
    let discards = !library_resets && !Version::of(context.facts).is_some_and(Version::mishandles_discard);
    let modern = is_modern(context.facts);
    // Without `auth_dbname`, lookups count against the client's database, and a busy pool must leave room for them.
    let per_database =
        instance.database_limit(pooler).map_or(0, |limit| limit + if modern { 0 } else { AUTH_CONNECTIONS });
    let defaults = [
        ("log_connections", 0),
        ("log_disconnections", 0),
        ("max_db_connections", per_database),
        ("max_prepared_statements", 200),
        // Returns the connections of a database that is no longer busy. An idle connection to a lost standby would hold
        // the next reader, so those go sooner.
        ("server_idle_timeout", if instance == Instance::Read { 3 } else { 60 }),
        // `DISCARD ALL` after each transaction, so that no client inherits the session state of another.
        (BY_POOLER, u32::from(discards)),
    ];
    let mut settings: BTreeMap<&str, String> = defaults.map(|(name, value)| (name, value.to_string())).into();
    settings.insert("query_wait_timeout", timeouts.queue_wait.to_string());
    settings.extend(pooler.parameters.iter().map(|(name, value)| (name.as_str(), value.clone())));
    settings
        .entry("ignore_startup_parameters")
        .and_modify(|names| *names = format!("{IGNORED_PARAMETER}, {names}"))
        .or_insert_with(|| IGNORED_PARAMETER.to_owned());
    settings.retain(|name, _| modern || *name != "max_prepared_statements");
    settings.iter().map(|(name, value)| format!("{name} = {value}")).collect()
}

/// The users that `auth_query` does not find. PgBouncer needs the password itself to log in to PostgreSQL.
pub(super) fn users(secrets: &Secrets, auth_user: &str) -> String {
    let line = |user: &str, key: &str| format!("\"{user}\" \"{}\"\n", secrets.get(key).replace('"', "\"\""));
    format!(
        "; {MARK}: changes made here are undone by its next run.\n{}{}",
        line(auth_user, POOLER_AUTH),
        line(config::Pooler::CONSOLE_USER, POOLER_CONSOLE)
    )
}

/// The reverse of [`users`].
pub(super) fn read_secrets(text: &str) -> Vec<(&'static str, String)> {
    let secret = |line: &str| {
        let (user, password) = line.strip_prefix('"')?.strip_suffix('"')?.split_once("\" \"")?;
        let key = match user {
            config::Pooler::CONSOLE_USER => POOLER_CONSOLE,
            _ if user.starts_with(POOLER_ROLE) => POOLER_AUTH,
            _ => return None,
        };
        Some((key, password.replace("\"\"", "\"")))
    };
    text.lines().filter_map(secret).collect()
}
