//! The balancer.

mod clients;
mod defaults;
mod installed;

use std::collections::BTreeMap;

use pgha_core::lease::timing::Profile;
use serde::Serialize;

pub use defaults::HAPROXY_DEFAULTS;
use installed::CERTIFICATE;
pub(crate) use installed::UNIT;
pub(super) use installed::checks_encrypted;

use super::blueprint::HostContext;
use super::encryption::Stage;
use super::steps::{Phase, StepBuilder};
use crate::credentials::pki::{Authority, Pair, Use};
use crate::engine::legacy::{self, LegacyAccess};
use crate::host::facts::Facts;
use crate::inventory::model::{Cluster, REST_PORT};
use crate::inventory::network::Network;
use crate::inventory::{ReadBalance, Role};
use crate::resource::{File, Unit};
use crate::roles::templates::RenderError;

const CONFIG: &str = "/etc/haproxy/haproxy.cfg";
const DROP_IN: &str = "/etc/systemd/system/haproxy.service.d/pgha.conf";
/// Closes sessions to a former primary or a lost host, and delivers cancel requests.
const SCRIPT: &str = "/etc/haproxy/pgha.lua";
/// The CA of the agents' certificates.
const AUTHORITY: &str = "/etc/haproxy/pgha-ca.crt";
const RESOLVER: &str = "pgha-resolve.service";
const RESOLVER_SCRIPT: &str = "/usr/local/lib/pgha/resolve";
/// `as` is the client as PostgreSQL's `%r` prints it.
const LOG_FORMAT: &str = "client %ci:%cp port %f server %b/%s as %bi(%bp) state %ts";
/// The first bytes of a `CancelRequest`: its length and its code.
const CANCEL_REQUEST: &str = "0000001004d2162e";

#[derive(Serialize)]
struct Values<'a> {
    script: &'a str,
    port: u16,
    read_port: u16,
    stats_port: u16,
    rest_port: u16,
    stats_networks: Vec<String>,
    stats_password: String,
    clients: &'a str,
    log_format: &'a str,
    cancel_request: &'a str,
    idle_timeout: Option<String>,
    max_read_lag: Option<String>,
    read_balance: ReadBalance,
    timeout_connect: &'a str,
    retries: u32,
    /// For how long a client waits for a primary, in seconds.
    patience: u32,
    timeout_check: &'a str,
    inter: &'a str,
    fastinter: &'a str,
    downinter: &'a str,
    fall: u32,
    primary_fall: u32,
    certificate: &'a str,
    authority: &'a str,
    /// Agents are checked by TLS.
    encrypted: bool,
    stats_tls: bool,
    way_port: u16,
    servers: Vec<Server>,
}

#[derive(Serialize)]
struct Server {
    name: String,
    address: String,
    /// Where its agent is, and on which of its own addresses the balancer leads to that.
    agent: String,
    way: String,
}

/// On addresses that belong to nobody but the host itself (`127.0.0.0/8`).
const WAY_PORT: u16 = 18_008;

/// A text as one word of `haproxy.cfg`.
fn escaped(text: &str) -> String {
    let escape =
        |byte: u8| if byte.is_ascii_alphanumeric() { char::from(byte).to_string() } else { format!("\\x{byte:02x}") };
    text.bytes().map(escape).collect()
}

/// `encrypted`: agents are checked over TLS.
fn config(context: &HostContext<'_>, encrypted: bool) -> Result<String, RenderError> {
    // `inter` and `fall` are how soon a dead primary is noticed. A new one says so itself (`send-state`); `downinter` is the
    // pause between two checks of which each waits for that, and how soon an agent that was away is asked.
    //
    // Of the primary's checks more may fail: an agent that stands still does not answer, and Postgres serves until its lease is over. A
    // connection that fails, and a new primary, end that.
    let (timeout_check, inter, fastinter, downinter, fall) = match context.cluster.profile {
        Profile::Fast => ("1s", "250ms", "100ms", "50ms", 2),
        Profile::Balanced => ("1s", "500ms", "100ms", "50ms", 2),
        Profile::Wide => ("3s", "2s", "500ms", "500ms", 3),
    };
    // Of a server that does not answer; one that refuses is dead at once.
    let (timeout_connect, retries) = match context.cluster.profile {
        Profile::Fast => ("250ms", 12),
        Profile::Balanced => ("250ms", 20),
        Profile::Wide => ("2s", 5),
    };
    // A lease, and the time that a new primary takes after it.
    let patience = if context.cluster.profile == Profile::Wide { 30 } else { 10 };
    let ports = &context.cluster.haproxy;
    let seconds = |seconds: u32| format!("{seconds}s");
    // HAProxy would match IPv4 clients against an IPv6 network such as `::/0`.
    let stats_networks = ports.stats_networks.iter().filter_map(|network| Network::parse(network));
    context.blueprint.templates.render(
        "haproxy.cfg",
        &Values {
            script: SCRIPT,
            port: ports.port,
            read_port: ports.read_port,
            stats_port: ports.stats_port,
            rest_port: REST_PORT,
            stats_networks: stats_networks.map(|network| network.to_string()).collect(),
            stats_password: escaped(context.blueprint.secrets.get("haproxy_stats_password")),
            clients: clients::PATH,
            log_format: LOG_FORMAT,
            cancel_request: CANCEL_REQUEST,
            idle_timeout: ports.idle_timeout.map(seconds),
            max_read_lag: ports.max_read_lag.map(seconds),
            read_balance: ports.read_balance,
            timeout_connect,
            retries,
            patience,
            timeout_check,
            inter,
            fastinter,
            downinter,
            fall,
            primary_fall: 5,
            certificate: CERTIFICATE,
            authority: AUTHORITY,
            encrypted,
            stats_tls: has_stats_tls(context.cluster, context.all),
            way_port: WAY_PORT,
            servers: context
                .cluster
                .with(Role::Postgres)
                .zip(1..)
                .map(|(host, number)| Server {
                    name: host.name.to_string(),
                    address: host.endpoint(context.cluster.port),
                    agent: host.endpoint(REST_PORT),
                    way: format!("127.0.8.{number}"),
                })
                .collect(),
        },
    )
}

/// Adds the balancer's files and units.
pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let encrypted = context.stage() == Stage::Required;
    let config = config(context, encrypted)?;
    steps.packages(&["haproxy"]);
    steps.directory("/etc/systemd/system/haproxy.service.d", 0o755, "root", "root");
    steps.file(File::public(DROP_IN, include_str!("../../../../../units/systemd/system/haproxy.service.d/pgha.conf")));
    if encrypted {
        let pki = &context.blueprint.pki;
        let certificate = pki.of(Use::Balancer, context.host).map(Pair::joined).unwrap_or_default();
        steps.file(File::public(CERTIFICATE, certificate).unshown().owned(0o640, "root", "haproxy"));
        steps.file(File::public(AUTHORITY, pki.authority(Authority::Cluster)).unshown());
    }
    steps.file(clients::file(context, context.facts.files.contains_key(DROP_IN)));
    steps.file(File::public(SCRIPT, include_str!("../../../../../units/haproxy/pgha.lua")));
    steps.file(
        File::public(CONFIG, config)
            .unshown()
            .owned(0o640, "root", "haproxy")
            .replaces_conffile_of("haproxy")
            .checked_by("haproxy -c -q -f \"$new\""),
    );
    let unit = Unit::new(UNIT)
        .restart_on([DROP_IN])
        .reload_on([CONFIG, SCRIPT, clients::PATH, CERTIFICATE, AUTHORITY])
        .restart_hurts("a restart of haproxy.service closes every connection that runs through it");
    steps.add(Phase::Services, unit);
    if context.cluster.with(Role::Postgres).any(|host| Network::parse(&host.cluster_address).is_none()) {
        resolver(steps);
    }
    Ok(())
}

/// Follows the members' host names while HAProxy runs.
fn resolver(steps: &mut StepBuilder) {
    steps.directory("/usr/local/lib/pgha", 0o755, "root", "root");
    steps.file(
        File::public(RESOLVER_SCRIPT, include_str!("../../../../../units/lib/resolve")).owned(0o755, "root", "root"),
    );
    steps.file(File::public(
        format!("/etc/systemd/system/{RESOLVER}"),
        include_str!("../../../../../units/systemd/system/pgha-resolve.service"),
    ));
    steps.add(Phase::Services, Unit::new(RESOLVER).restart_on([RESOLVER_SCRIPT]));
}

/// Whether the statistics page is served over HTTPS after this pass. A balancer gets its certificate with the last stage.
pub(crate) fn has_stats_tls(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> bool {
    let stays_plaintext = legacy::kept(cluster, all).contains(&LegacyAccess::StatsPlaintext);
    cluster.haproxy.stats_tls && !stays_plaintext && Stage::next(cluster, all) == Stage::Required
}
