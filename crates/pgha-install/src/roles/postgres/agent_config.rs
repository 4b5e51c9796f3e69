//! Renders `agent.toml`.

use std::collections::BTreeMap;

use ipnet::IpNet;
use pgha_core::config::{
    Clear, DataOrigin, PoolerHost, REPLICATION_USER, Restore, SslMode, VerifyClient, WatchdogMode,
};
use pgha_core::lease::timing::Profile;
use pgha_core::postgres::version::PgVersion;
use pgha_core::types::address::Address;
use pgha_core::types::name::SlotName;
use pgha_core::types::time::Millis;
use pgha_core::wire::{MemberTags, PermanentSlot, SynchronousMode};
use pgha_inventory::Role;
use pgha_inventory::model::{Archive, Cluster, Host, REST_PORT, ZOOKEEPER_TLS_PORT};
use pgha_inventory::schedule::longest_interval;
use serde::Serialize;

use super::authentication::client_ca;
use super::installed::{installed_config, installed_configs};
use super::names::{AGENT_CERTIFICATE, CA_FILE, EXTERNAL_CA_FILE, ZOOKEEPER_CLIENT_CERTIFICATE};
use super::tls::{TlsFiles, postgres_files};
use super::{hba, in_place, libraries, memory};
use crate::roles::blueprint::HostContext;
use crate::roles::cluster_settings::{defaults, initial, strict};
use crate::roles::template::{RenderError, Template};

static AGENT_TOML: Template = Template::new("agent.toml", include_str!("../../../templates/agent.toml.tera"));

#[derive(Serialize)]
struct Values<'a> {
    cluster: &'a str,
    name: &'a str,
    zookeeper: Vec<String>,
    profile: Profile,
    /// Omitted if it is zero.
    failover_delay: Option<Millis>,
    rest_listen: String,
    rest_advertise: String,
    clear: Clear,
    verify_client: VerifyClient,
    allowlist: Vec<IpNet>,
    /// Omitted for the default.
    version: Option<PgVersion>,
    bin_dir: String,
    data_dir: String,
    wal_dir: Option<&'a str>,
    tablespaces: &'a [String],
    listen: &'a str,
    port: u16,
    advertise: String,
    /// Omitted for the default.
    replication_user: Option<&'a str>,
    replication_networks: Vec<String>,
    keep_superuser_password: bool,
    keep_data: bool,
    hba: Vec<String>,
    /// Omitted if it is empty, like the next two.
    ident: &'a [String],
    ssl_ca_file: Option<&'a str>,
    ssl_crl_file: Option<&'a str>,
    /// For the agent's REST API.
    own_tls: TlsFiles,
    /// For the agent's connections to ZooKeeper.
    ensemble_tls: TlsFiles,
    /// For PostgreSQL.
    tls: Option<TlsFiles>,
    defaults: Vec<Setting>,
    parameters: Vec<Setting>,
    stanza: Option<&'a str>,
    archive_path: Option<String>,
    restore: Option<Restore>,
    /// Omitted without a pooler.
    pooler: Option<Pooler>,
    site: Option<Site<'a>>,
    /// Omitted for the default.
    origin: Option<DataOrigin>,
    system_identifier: Option<String>,
    slots: Vec<Setting>,
    watchdog: WatchdogMode,
    watchdog_device: &'a str,
    tags: Vec<Setting>,
    bootstrap: Bootstrap,
}

/// The initial cluster settings. An installed host keeps its values: they no longer take effect, and changing them would restart
/// the agent for nothing.
#[derive(Serialize)]
struct Bootstrap {
    synchronous: SynchronousMode,
    synchronous_strict: bool,
    synchronous_node_count: usize,
    strict_by_default: bool,
    failsafe: bool,
    parameters: Vec<Setting>,
}

#[derive(Serialize)]
struct Pooler {
    drain_timeout_ms: Option<u64>,
    balancers: Vec<PoolerHost>,
}

#[derive(Serialize)]
struct Site<'a> {
    agents: Vec<String>,
    external: Option<External<'a>>,
    restore_command: Option<&'a str>,
}

#[derive(Serialize)]
struct External<'a> {
    hosts: &'a [Address],
    follows: bool,
    slot: String,
    sslmode: &'a str,
    sslrootcert: Option<&'a str>,
}

#[derive(Serialize)]
struct Setting {
    name: String,
    value: String,
}

pub(super) fn render(context: &HostContext<'_>) -> Result<String, RenderError> {
    AGENT_TOML.render(&values(context))
}

fn values<'a>(context: &'a HostContext<'_>) -> Values<'a> {
    let (cluster, host) = (context.cluster, context.host);
    let (stanza, archive_path) = match &cluster.archive {
        Archive::Pgbackrest { .. } => (Some(cluster.name.as_str()), None),
        Archive::Directory { path } => (None, Some(path.display().to_string())),
    };
    let [own_tls, ensemble_tls] =
        [AGENT_CERTIFICATE, ZOOKEEPER_CLIENT_CERTIFICATE].map(|kind| TlsFiles::of(kind, true));
    Values {
        own_tls,
        ensemble_tls,
        cluster: cluster.name.as_str(),
        name: host.name.as_str(),
        zookeeper: cluster.with(Role::Zookeeper).map(|host| host.endpoint(ZOOKEEPER_TLS_PORT)).collect(),
        profile: cluster.profile,
        failover_delay: Some(cluster.failover_delay).filter(|delay| delay.0 > 0),
        rest_listen: format!("{}:{REST_PORT}", if context.listens_on_ipv6() { "[::]" } else { "0.0.0.0" }),
        rest_advertise: host.endpoint(REST_PORT),
        clear: cluster.rest.clear,
        verify_client: cluster.rest.verify_client,
        allowlist: allowlist(cluster),
        version: Some(cluster.version).filter(|version| *version != PgVersion::DEFAULT),
        bin_dir: cluster.bin_dir(host),
        data_dir: cluster.data_dir(host),
        wal_dir: cluster.wal_dir.as_deref(),
        tablespaces: &cluster.tablespaces,
        listen: if context.listens_on_ipv6() { "*" } else { "0.0.0.0" },
        port: cluster.port,
        advertise: host.endpoint(cluster.port),
        replication_user: Some(context.blueprint.secrets.replication_user()).filter(|user| *user != REPLICATION_USER),
        replication_networks: replication_networks(cluster),
        keep_superuser_password: cluster.keeps_superuser_password(),
        keep_data: in_place::is_source(context),
        hba: hba::lines(cluster, &context.blueprint.secrets),
        ident: &cluster.authentication.ident,
        ssl_ca_file: client_ca::ssl_ca_file(context),
        ssl_crl_file: client_ca::ssl_crl_file(context),
        tls: postgres_files(context),
        defaults: settings(host_defaults(context)),
        parameters: settings(host.parameters_over(&cluster.parameters)),
        stanza,
        archive_path,
        restore: restore(cluster),
        pooler: pooler(cluster),
        site: site(cluster, host),
        origin: origin(context),
        system_identifier: cluster.adopt.as_ref().map(|adoption| adoption.system_identifier.to_string()),
        slots: slots(context),
        watchdog: cluster.watchdog,
        watchdog_device: &cluster.watchdog_device,
        // JSON is also TOML here, except that it leaves DEL unescaped.
        tags: MemberTags::from(&host.tags)
            .0
            .into_iter()
            .map(|(name, value)| Setting { name, value: value.to_string().replace('\x7f', "\\u007f") })
            .collect(),
        bootstrap: bootstrap(context),
    }
}

fn site<'a>(cluster: &'a Cluster, host: &'a Host) -> Option<Site<'a>> {
    let members = cluster.other_site().into_iter().flat_map(|other| other.with(Role::Postgres));
    let is_known = cluster.other_site().is_some() || cluster.external_source().is_some();
    is_known.then(|| Site {
        agents: members.map(|host| host.endpoint(REST_PORT)).collect(),
        external: cluster.external_source().map(|source| External {
            hosts: &source.hosts,
            follows: cluster.adopt.is_some(),
            slot: source.slot.to_string(),
            sslmode: source.sslmode.as_str(),
            sslrootcert: match (&source.ca, source.sslmode) {
                (Some(_), _) => Some(EXTERNAL_CA_FILE),
                // Without its CA, the source of an adoption is not trusted.
                (None, SslMode::VerifyCa) => Some(CA_FILE),
                (None, _) => source.uses_system_cas().then_some(host.platform().system_cas.as_str()),
            },
        }),
        restore_command: cluster.standby_cluster.as_ref().and_then(|section| section.restore_command.as_deref()),
    })
}

/// After an adoption it is the default again, so that new hosts can restore the cluster from its backups.
fn origin(context: &HostContext<'_>) -> Option<DataOrigin> {
    if context.cluster.adoption_in_place().is_some() {
        return Some(DataOrigin::Existing);
    }
    began_as_standby(context).then_some(DataOrigin::Source)
}

/// Kept like the rest of [`Bootstrap`], except in place, where the first start can be long after the installation.
fn slots(context: &HostContext<'_>) -> Vec<Setting> {
    let installed = installed_config(context.facts).filter(|_| context.cluster.adoption_in_place().is_none());
    let setting = |(name, slot): (SlotName, PermanentSlot)| Setting {
        name: name.to_string(),
        value: match slot {
            PermanentSlot::Physical => "\"physical\"".to_owned(),
            PermanentSlot::Logical { database, plugin } => {
                let [database, plugin] = [database, plugin].map(toml::Value::String);
                format!("{{ logical = {{ database = {database}, plugin = {plugin} }} }}")
            }
        },
    };
    installed.map_or_else(|| context.cluster.slots.clone(), |it| it.bootstrap.slots).into_iter().map(setting).collect()
}

/// The inventory decides that only for a new cluster. It is forgotten with the source.
fn began_as_standby(context: &HostContext<'_>) -> bool {
    let cluster = context.cluster;
    let installed = installed_configs(cluster, context.all).map(|it| it.bootstrap.origin == DataOrigin::Source).max();
    cluster.has_site() && installed.unwrap_or(cluster.standby_cluster.is_some())
}

/// The poolers of both sites connect to the one primary.
fn pooler(cluster: &Cluster) -> Option<Pooler> {
    let pooler = cluster.pooler.as_ref()?;
    let sites = cluster.sites().filter_map(|site| Some((site, site.pooler.as_ref()?)));
    let hosts = sites.flat_map(|(site, pooler)| site.with(Role::Haproxy).map(move |host| (host, pooler)));
    let balancers = hosts.map(|(host, pooler)| PoolerHost {
        name: host.name.clone(),
        write: host.endpoint(pooler.port),
        read: host.endpoint(pooler.read_port),
        drain: host.endpoint(pooler.drain_port),
        processes: pooler.processes,
    });
    let drain_timeout_ms = pooler.drain_timeout.and_then(|timeout| timeout.as_millis().try_into().ok());
    Some(Pooler { drain_timeout_ms, balancers: balancers.collect() })
}

/// A restore test is overdue one day after the schedule's longest interval.
fn restore(cluster: &Cluster) -> Option<Restore> {
    let test = &cluster.backups()?.restore_test;
    let restore = Restore {
        test_query: test.query.clone(),
        test_database: test.database.clone(),
        test_overdue_hours: test.schedule.as_ref().map(|(days, _)| 24 * (longest_interval(days) + 1)),
        ..Restore::default()
    };
    (!restore.is_default()).then_some(restore)
}

/// `rest.allowlist` plus the members, because not all of them can be identified by a certificate.
fn allowlist(cluster: &Cluster) -> Vec<IpNet> {
    let mut list = cluster.rest.allowlist.clone();
    if !list.is_empty() {
        let addresses = cluster.at_both_sites(Role::Postgres).filter_map(|host| host.cluster_address.ip());
        list.extend(addresses.map(IpNet::from));
    }
    list
}

fn bootstrap(context: &HostContext<'_>) -> Bootstrap {
    let cluster = context.cluster;
    if let Some(installed) = installed_config(context.facts).map(|config| config.bootstrap) {
        return Bootstrap {
            synchronous: installed.synchronous_mode,
            synchronous_strict: installed.synchronous_mode_strict,
            synchronous_node_count: installed.synchronous_node_count as usize,
            strict_by_default: installed.strict_by_default,
            failsafe: installed.failsafe_mode || cluster.failsafe.is_none(),
            parameters: settings(defaults::migrated(&cluster.parameters, installed.parameters)),
        };
    }
    let first = initial(cluster);
    Bootstrap {
        synchronous: first.synchronous_mode,
        synchronous_strict: first.synchronous_mode_strict,
        synchronous_node_count: first.synchronous_node_count,
        strict_by_default: strict::is_initial(cluster),
        failsafe: cluster.failsafe.unwrap_or(true),
        parameters: settings(first.parameters),
    }
}

/// The parameters that apply unless the cluster settings or the inventory have them.
fn host_defaults(context: &HostContext<'_>) -> BTreeMap<String, String> {
    let mut parameters = memory::settings(context.facts);
    parameters.extend(libraries::settings(context.cluster, context.all));
    if context.cluster.pooler.is_some() {
        // PgBouncer replaces the server connection of a client that has gone, and does not cancel its statement.
        parameters.insert("client_connection_check_interval".to_owned(), "2s".to_owned());
    }
    if !context.host.platform().installs_packages() {
        // Red Hat's initdb turns it on, which would take PostgreSQL's errors out of the journal.
        parameters.insert("logging_collector".to_owned(), "off".to_owned());
    }
    parameters
}

fn settings(map: BTreeMap<String, String>) -> Vec<Setting> {
    map.into_iter()
        .map(|(name, value)| Setting {
            // A dot in a bare key would create a table.
            name: if name.contains('.') { format!("\"{name}\"") } else { name },
            value,
        })
        .collect()
}

/// The networks from which members replicate: their exact addresses, or `samenet` if any has a host name.
fn replication_networks(cluster: &Cluster) -> Vec<String> {
    let exact: Option<Vec<String>> =
        cluster.at_both_sites(Role::Postgres).map(|host| Some(host.cluster_address.network()?.to_string())).collect();
    exact.unwrap_or_else(|| vec!["samenet".to_owned()])
}
