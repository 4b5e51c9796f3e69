//! The certificates of a member: which it has, and what it asks of others, while a cluster comes by them.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::config::{Clear, Config};
use serde::Serialize;

use super::blueprint::HostContext;
use super::encryption::Stage;
use super::haproxy::checks_encrypted;
use super::installed::{configurations, had};
use crate::credentials::pki::Use;
use crate::engine::legacy::{self, LegacyAccess};
use crate::host::facts::Facts;
use crate::inventory::model::Cluster;
use crate::inventory::{Role, Tls};

/// Certificates of the member.
pub(super) const TLS: &str = "/etc/pgha/tls";
/// Who has signed them.
pub(crate) const AUTHORITY: &str = "/etc/pgha/tls/ca.crt";
/// Who has signed those of ZooKeeper's servers, and the agent's for them.
pub(super) const ENSEMBLE_AUTHORITY: &str = "/etc/pgha/tls/zookeeper-ca.crt";

/// The member's certificate, and what it takes from the others.
#[derive(Serialize)]
pub(super) struct Certificates {
    pub(super) authority: &'static str,
    /// The certificate and its key in one file: an interrupted run leaves no pair that does not fit.
    pub(super) file: String,
    pub(super) required: bool,
}

impl Certificates {
    pub(super) fn of(serves: Use, required: bool) -> Self {
        let (authority, name) = match serves {
            Use::Member => (ENSEMBLE_AUTHORITY, "zookeeper"),
            Use::Postgres => (AUTHORITY, "postgres"),
            _ => (AUTHORITY, "agent"),
        };
        Self { authority, file: format!("{TLS}/{name}.pem"), required }
    }
}

/// `postgres.tls` of the inventory, or what an upgraded cluster has kept instead.
pub(super) fn postgres_tls(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Tls {
    let kept = legacy::kept(cluster, all);
    match () {
        () if kept.contains(&LegacyAccess::PostgresOwnCertificates) => Tls::Off,
        () if kept.contains(&LegacyAccess::PostgresPlaintext) => Tls::Allow,
        () => cluster.tls,
    }
}

/// The files, where there is TLS. Members have certificates before they ask each other for them, and cease to ask before they lose
/// them: either way takes two passes.
pub(super) fn certificates(context: &HostContext<'_>) -> Option<Certificates> {
    let wanted = postgres_tls(context.cluster, context.all) != Tls::Off;
    (wanted || some_ask(context.cluster, context.all))
        .then(|| Certificates::of(Use::Postgres, wanted && all_certified(context)))
}

/// The agent's own, for others or for ZooKeeper, from when on it uses them.
pub(super) fn own_certificate(context: &HostContext<'_>, serves: Use) -> Option<Certificates> {
    let stage = context.stage();
    // With `required`, an agent restricts the znodes to agents.
    let stays_open = serves == Use::Member && context.keeps(LegacyAccess::ZookeeperPlaintext);
    (stage >= Stage::Spoken).then(|| Certificates::of(serves, stage == Stage::Required && !stays_open))
}

/// Whether every member has a certificate, or gets its first one with its first configuration.
fn all_certified(context: &HostContext<'_>) -> bool {
    let own = had(context.facts);
    if own.as_ref().is_some_and(asks) {
        return true;
    }
    context.cluster.with(Role::Postgres).all(|host| match context.all.get(host.name.as_str()) {
        Some(facts) => had(facts).is_none_or(|config| config.postgres.tls.is_some()),
        None => own.is_none(),
    })
}

/// Whether a member lets others in only with a certificate.
fn asks(config: &Config) -> bool {
    config.postgres.tls.as_ref().is_some_and(|tls| tls.required)
}

fn some_ask(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> bool {
    configurations(cluster, all).any(|config| asks(&config))
}

/// Members are always on it: not all of them can be known by a certificate.
pub(super) fn allowlist(cluster: &Cluster) -> Vec<String> {
    let mut list = cluster.rest.allowlist.clone();
    if !list.is_empty() {
        let addresses =
            cluster.with(Role::Postgres).filter_map(|host| host.cluster_address.parse::<std::net::IpAddr>().ok());
        list.extend(addresses.map(|address| format!("{address}/{}", if address.is_ipv4() { 32 } else { 128 })));
    }
    list
}

/// Whether somebody may still ask in clear that will ask by TLS later: another member, or a balancer.
pub(super) fn answers_in_clear(cluster: &Cluster, all: &BTreeMap<String, Facts>, stage: Stage) -> bool {
    let clear: BTreeSet<Clear> = configurations(cluster, all).map(|config| config.rest.clear).collect();
    // Where one member is closed already, every balancer has been seen to check by TLS.
    let all_open = clear.iter().eq([&Clear::Everything]);
    stage < Stage::Required || (all_open && !checks_encrypted(cluster, all))
}

/// What is left for another run.
pub(super) fn left_for_later(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Option<&'static str> {
    let plain = || configurations(cluster, all).any(|config| config.postgres.tls.is_none());
    if answers_in_clear(cluster, all, Stage::next(cluster, all)) {
        return Some("HAProxy switches its health checks to TLS; agents stop accepting plaintext in the next pass");
    }
    match postgres_tls(cluster, all) {
        Tls::Off => some_ask(cluster, all).then_some(
            "members stop requiring certificates from each other; the certificates are removed in the next pass",
        ),
        _ => plain().then_some("members receive certificates, and require them from each other in the next pass"),
    }
}
