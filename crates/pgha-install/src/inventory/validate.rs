//! Rules that one key alone cannot break: from the parsed inventory to a [`Cluster`], or to everything wrong with it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
use std::path::{Path, PathBuf};

use pgha_core::lease::timing::Timing;
use pgha_core::postgres::parameters::start::{UnknownHost, misfits};
use pgha_core::postgres::parameters::{Catalog, Checked, Refusal, owned};
use pgha_core::types::name::{ClusterName, NodeName};
use pgha_core::{config, postgres::hba};
use toml::Spanned;

use super::login::login;
use super::paths::crosses_data;
use super::report::Problem;
use super::sections::{
    ArchiveSection, ClusterSection, HaproxySection, HostSection, Inventory, PostgresSection, RestSection, Role, Tls,
};
use crate::engine::legacy::LegacyAccess;
use crate::inventory::model::{
    Archive, Cluster, Database, Haproxy, Host, PGBACKREST_PORT, REST_PORT, Rest, WATCHDOG, ZOOKEEPER_PEER_PORTS,
    ZOOKEEPER_TLS_PORT,
};
use crate::ssh::openssh::{Known, expand_home};

/// The one major version that is installed and tested.
const POSTGRES_VERSION: u16 = 15;
/// Settings that pgha owns, and that a release accepted in `[postgres.parameters]`. Its inventories must still load.
const ONCE_ACCEPTED: [&str; 3] = ["archive_cleanup_command", "recovery_end_command", "update_process_title"];
/// In seconds: long enough for the standbys to replay a burst of writes.
const MAX_READ_LAG: u32 = 20;
const LOOPBACK: &str = "127.0.0.0/8";
/// Roles that the agent makes for itself.
const RESERVED_ROLES: &[&str] = &["postgres", "replicator", "pgha_rewind", "public", "none"];
/// Databases that every cluster has.
const RESERVED_DATABASES: &[&str] = &["postgres", "template0", "template1"];

/// Turns an inventory into a cluster.
pub(super) fn validate(inventory: &Inventory, known: Known<'_>) -> Result<Cluster, Vec<Problem>> {
    let mut problems = Problems::default();
    let name = cluster_name(inventory, &mut problems);
    version(inventory, &mut problems);
    if let Err(error) = Timing::of(inventory.cluster.timing).check() {
        problems.global(error.to_string(), "choose another value of cluster.timing");
    }
    let hosts = hosts(inventory, known, &mut problems);
    let first = inventory.hosts.first().map(|host| host.address.as_ref().unwrap_or(&host.name));
    let known_hosts = first.and_then(|first| known(first.get_ref()).known_hosts);
    let port = nonzero(inventory.cluster.port.as_ref(), 5432, "cluster.port", &mut problems);
    let haproxy = haproxy(&inventory.haproxy, inventory.postgres.clients.is_some(), &mut problems);
    ensemble(inventory, &mut problems);
    members(inventory, &mut problems);
    let archive = archive(inventory, &mut problems);
    ports(inventory, port, &haproxy, archive.as_ref(), &mut problems);
    let watchdog_device = watchdog_device(inventory, &mut problems);
    let PostgresChoices { parameters, hba, clients, mut remarks } = postgres(&inventory.postgres, &mut problems);
    let tls = tls(&inventory.postgres, &mut remarks, &mut problems);
    let (tablespaces, wal_dir) = directories(&inventory.postgres, &mut problems);
    let locales = locales(&inventory.postgres, &mut problems);
    let databases = databases(inventory, &mut problems);
    let rest = rest(&inventory.rest, &mut problems);
    let firewall = firewall(&inventory.cluster, &hosts, &mut problems);
    let superuser = networks(inventory.postgres.superuser.as_ref(), "postgres.superuser", &[], &mut problems);
    let packages =
        names(&inventory.postgres.packages, "postgres.packages", b"+-.", "postgresql-15-pgvector", &mut problems);
    let operators =
        names(&inventory.cluster.operators, "cluster.operators", b"%_-.", "alice\" or \"%dba", &mut problems);
    let packages = without(packages, "postgres.packages", instructs_apt, &mut remarks);
    let operators = without(operators, "cluster.operators", |name| name.trim_matches('%').is_empty(), &mut remarks);
    match (name, archive) {
        (Some(name), Some(archive)) if problems.0.is_empty() => Ok(Cluster {
            name,
            profile: inventory.cluster.timing,
            synchronous: inventory.cluster.synchronous,
            failsafe: inventory.cluster.failsafe,
            version: POSTGRES_VERSION,
            port,
            watchdog: inventory.cluster.watchdog,
            watchdog_device,
            archive,
            haproxy,
            parameters,
            hba,
            tablespaces,
            wal_dir,
            locales,
            mixed_glibc: inventory.postgres.mixed_glibc,
            clients,
            tls,
            rest,
            superuser,
            undecided: undecided(inventory, tls),
            packages,
            operators,
            firewall,
            databases,
            remarks: remarks_on(&hosts).into_iter().chain(remarks).collect(),
            hosts,
            known_hosts: inventory.ssh.known_hosts.as_deref().map(expand_home).or(known_hosts),
        }),
        _ => Err(problems.0),
    }
}

/// The legacy access for which the inventory sets no key.
fn undecided(inventory: &Inventory, tls: Tls) -> BTreeSet<LegacyAccess> {
    let is_unset = |access: &LegacyAccess| match access {
        // `ssl` in postgres.parameters decides it, too.
        LegacyAccess::PostgresPlaintext | LegacyAccess::PostgresOwnCertificates => {
            inventory.postgres.tls.is_none() && tls != Tls::Off
        }
        LegacyAccess::RemoteSuperuser => inventory.postgres.superuser.is_none(),
        // Plaintext would bypass the client certificates.
        LegacyAccess::RestPlaintext => {
            inventory.rest.clear.is_none() && inventory.rest.verify_client != config::VerifyClient::Required
        }
        LegacyAccess::StatsPlaintext => inventory.haproxy.stats_tls.is_none(),
        LegacyAccess::ZookeeperPlaintext => inventory.zookeeper.tls.is_none(),
    };
    LegacyAccess::ALL.into_iter().filter(is_unset).collect()
}

/// Everything found wrong so far.
#[derive(Default)]
struct Problems(Vec<Problem>);

impl Problems {
    fn global(&mut self, title: impl Into<String>, help: impl Into<String>) {
        self.0.push(Problem { title: title.into(), place: None, other: None, help: help.into() });
    }

    fn at(&mut self, span: Range<usize>, title: impl Into<String>, label: impl Into<String>, help: impl Into<String>) {
        self.0.push(Problem { title: title.into(), place: Some((span, label.into())), other: None, help: help.into() });
    }

    fn between(
        &mut self,
        span: Range<usize>,
        label: impl Into<String>,
        other: (Range<usize>, String),
        title: impl Into<String>,
        help: impl Into<String>,
    ) {
        self.0.push(Problem {
            title: title.into(),
            place: Some((span, label.into())),
            other: Some(other),
            help: help.into(),
        });
    }
}

fn cluster_name(inventory: &Inventory, problems: &mut Problems) -> Option<ClusterName> {
    let Some(name) = &inventory.cluster.name else {
        return ClusterName::try_from("main").ok();
    };
    if name.get_ref() == "global" && inventory.hosts.iter().any(|host| has(host, Role::Archive)) {
        let help = "it is also the name of the stanza, and pgBackRest reserves `global`: choose another name";
        problems.at(name.span(), "invalid cluster.name", "this name", help);
    }
    match ClusterName::try_from(name.get_ref().as_str()) {
        Ok(good) => Some(good),
        Err(error) => {
            problems.at(name.span(), "invalid cluster.name", "this name", error.to_string());
            None
        }
    }
}

fn version(inventory: &Inventory, problems: &mut Problems) {
    if let Some(version) = &inventory.cluster.postgres
        && *version.get_ref() != POSTGRES_VERSION
    {
        problems.at(
            version.span(),
            format!("PostgreSQL {} is not supported", version.get_ref()),
            "this version",
            format!("expected {POSTGRES_VERSION}"),
        );
    }
}

/// What udev lets the agent open.
fn watchdog_device(inventory: &Inventory, problems: &mut Problems) -> String {
    let Some(device) = &inventory.cluster.watchdog_device else {
        return WATCHDOG.to_owned();
    };
    let number = device.get_ref().strip_prefix(WATCHDOG);
    if number.is_none_or(|number| !number.bytes().all(|byte| byte.is_ascii_digit())) {
        problems.at(
            device.span(),
            "cluster.watchdog_device is not a kernel watchdog",
            "this device",
            format!("expected {WATCHDOG}, {WATCHDOG}0, {WATCHDOG}1 ..."),
        );
    }
    device.get_ref().clone()
}

fn nonzero(given: Option<&Spanned<u16>>, default: u16, key: &str, problems: &mut Problems) -> u16 {
    if let Some(port) = given
        && *port.get_ref() == 0
    {
        problems.at(
            port.span(),
            format!("{key} cannot be 0"),
            "this port",
            format!("expected 1 to 65535, as in {default}"),
        );
    }
    given.map_or(default, |port| *port.get_ref())
}

fn hosts(inventory: &Inventory, known: Known<'_>, problems: &mut Problems) -> Vec<Host> {
    if inventory.hosts.is_empty() {
        problems.global("the inventory has no hosts", "add [[hosts]] entries, each with `name`, `address` and `roles`");
    }
    let mut names: BTreeMap<String, &Spanned<String>> = BTreeMap::new();
    let mut addresses: BTreeMap<(String, u16), Range<usize>> = BTreeMap::new();
    let mut cluster_addresses: BTreeMap<String, Range<usize>> = BTreeMap::new();
    let mut hosts = Vec::new();
    for section in &inventory.hosts {
        let name = section.name.get_ref();
        if let Some(first) = names.insert(name.to_ascii_lowercase(), &section.name) {
            problems.between(
                section.name.span(),
                "used again here",
                (first.span(), "first used here".to_owned()),
                format!("two hosts are named `{name}`"),
                "give each host a unique name",
            );
        }
        let at = section.address.as_ref().unwrap_or(&section.name);
        let settings = known(at.get_ref());
        let login = login(&inventory.ssh, &section.ssh, &settings, known);
        if let Err(jump) = &login {
            problems.at(
                jump.clone(),
                "invalid jump host",
                "this value",
                "expected `[USER@]HOST[:PORT]`, or a comma-separated list of them",
            );
        }
        let login = login.unwrap_or_default();
        let address = settings.address.unwrap_or_else(|| at.get_ref().clone());
        if let Some(first) = addresses.insert((address.clone(), login.port), at.span()) {
            problems.between(
                at.span(),
                "used again here",
                (first, "first used here".to_owned()),
                format!("two hosts have the address `{address}`"),
                "give each host a unique address",
            );
        }
        let inside = section.cluster_address.as_ref().unwrap_or(at);
        if let Some(first) = cluster_addresses.insert(inside.get_ref().clone(), inside.span())
            && section.cluster_address.is_some()
        {
            problems.between(
                inside.span(),
                "used again here",
                (first, "first used here".to_owned()),
                format!("two hosts have the cluster address `{}`", inside.get_ref()),
                "give each host a unique cluster_address",
            );
        }
        for spot in [Some(at), section.cluster_address.as_ref()].into_iter().flatten() {
            if spot.get_ref().parse::<std::net::Ipv6Addr>().is_ok() {
                problems.at(
                    spot.span(),
                    format!("`{}` cannot be used: the agent and PostgreSQL do not listen on IPv6", spot.get_ref()),
                    "this address",
                    "expected an IPv4 address or a host name that resolves to one",
                );
            } else if !plain_address(spot.get_ref()) {
                problems.at(
                    spot.span(),
                    format!("`{}` is not an address", spot.get_ref()),
                    "this address",
                    "expected an IP address or a host name, without port or user",
                );
            }
        }
        if inventory.hosts.len() > 1
            && inside
                .get_ref()
                .parse::<Ipv4Addr>()
                .is_ok_and(|address| address.is_loopback() || address.is_unspecified())
        {
            problems.at(
                inside.span(),
                format!("the other hosts cannot reach this host at `{}`", inside.get_ref()),
                "this address",
                "expected its address on the cluster network; set `cluster_address` if that differs from the SSH address",
            );
        }
        let roles = roles(section, problems);
        match NodeName::try_from(name.as_str()) {
            Ok(node) => hosts.push(Host {
                name: node,
                // The way that the user has to a host (`~/.ssh/config`) is not that of the others.
                cluster_address: inside.get_ref().clone(),
                address,
                roles,
                ssh: login,
                tags: section.tags.clone(),
            }),
            Err(error) => {
                problems.at(section.name.span(), "invalid host name", "this name", error.to_string());
            }
        }
    }
    for section in inventory.hosts.iter().map(|host| &host.ssh).chain([&inventory.ssh]) {
        nonzero(section.port.as_ref(), 22, "ssh.port", problems);
        if let Some(user) = section.user.as_ref().filter(|user| !is_login(user.get_ref())) {
            let expected = "expected a user name, without host or password";
            problems.at(user.span(), "ssh.user is not a valid login name", "this name", expected);
        }
    }
    slots(inventory, problems);
    relays(inventory, problems);
    tags(inventory, problems);
    hosts
}

/// A member that another shall stream from must be one.
fn relays(inventory: &Inventory, problems: &mut Problems) {
    let members: BTreeSet<&str> = inventory
        .hosts
        .iter()
        .filter(|host| has(host, Role::Postgres))
        .map(|host| host.name.get_ref().as_str())
        .collect();
    for section in &inventory.hosts {
        let Some(relay) = &section.tags.replicatefrom else { continue };
        let own = section.name.get_ref() == relay.as_str();
        if own || !members.contains(relay.as_str()) {
            problems.at(
                section.name.span(),
                format!("host `{}` cannot replicate from `{relay}`", section.name.get_ref()),
                "tags.replicatefrom of this host",
                if own { "expected another member" } else { "expected the name of a host with the role postgres" },
            );
        }
    }
}

fn tags(inventory: &Inventory, problems: &mut Problems) {
    for section in &inventory.hosts {
        if let Some((tag, why)) = section.tags.mistake() {
            let title = format!("host `{}` cannot have the tag `{tag}`", section.name.get_ref());
            problems.at(section.name.span(), title, "tags of this host", why);
        }
    }
}

/// Members whose names differ only in case or punctuation would share one replication slot.
fn slots(inventory: &Inventory, problems: &mut Problems) {
    let mut seen: BTreeMap<_, &Spanned<String>> = BTreeMap::new();
    for section in inventory.hosts.iter().filter(|host| has(host, Role::Postgres)) {
        let Ok(node) = NodeName::try_from(section.name.get_ref().as_str()) else {
            continue;
        };
        if let Some(first) = seen.insert(node.slot(), &section.name)
            && !first.get_ref().eq_ignore_ascii_case(section.name.get_ref())
        {
            problems.between(
                section.name.span(),
                "and this one",
                (first.span(), "this name".to_owned()),
                format!("two members would share the replication slot `{}`", node.slot()),
                "choose names that differ in letters or digits, not only in `-`, `_` or `.`",
            );
        }
    }
}

fn roles(section: &HostSection, problems: &mut Problems) -> BTreeSet<Role> {
    let mut roles: BTreeMap<Role, Range<usize>> = BTreeMap::new();
    for role in section.roles.get_ref() {
        if let Some(first) = roles.insert(*role.get_ref(), role.span()) {
            problems.between(
                role.span(),
                "again here",
                (first, "first listed here".to_owned()),
                format!("host `{}` has the role `{}` twice", section.name.get_ref(), role.get_ref().as_str()),
                "list each role once",
            );
        }
    }
    if roles.is_empty() {
        problems.at(
            section.roles.span(),
            format!("host `{}` has no role", section.name.get_ref()),
            "nothing to install",
            "expected one or more of postgres, zookeeper, haproxy, archive",
        );
    }
    roles.into_keys().collect()
}

fn has(section: &HostSection, role: Role) -> bool {
    section.roles.get_ref().iter().any(|own| *own.get_ref() == role)
}

/// What `useradd` would not take, most directories of users do.
fn is_login(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('-') && !name.contains(|letter: char| " \t\n:;/'\"".contains(letter))
}

fn plain_address(address: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    !address.is_empty() && address.bytes().all(plain) && !address.starts_with('-')
}

fn ensemble(inventory: &Inventory, problems: &mut Problems) {
    let servers: Vec<&HostSection> = inventory.hosts.iter().filter(|host| has(host, Role::Zookeeper)).collect();
    if inventory.hosts.is_empty() {
        return;
    }
    match servers.as_slice() {
        [] => problems.global(
            "no host has the role `zookeeper`",
            "assign the role to 3 or 5 hosts (1 is enough for testing): leader election needs ZooKeeper",
        ),
        [.., last] if servers.len().is_multiple_of(2) => problems.at(
            last.roles.span(),
            format!("{} hosts have the role `zookeeper`", servers.len()),
            "one too many, or one too few",
            format!(
                "expected an odd number: {} servers tolerate no more failures than {}",
                servers.len(),
                servers.len() - 1
            ),
        ),
        _ => {}
    }
}

fn members(inventory: &Inventory, problems: &mut Problems) {
    if !inventory.hosts.is_empty() && !inventory.hosts.iter().any(|host| has(host, Role::Postgres)) {
        problems.global("no host has the role `postgres`", "assign the role to 2 or more hosts");
    }
}

fn archive(inventory: &Inventory, problems: &mut Problems) -> Option<Archive> {
    let holders: Vec<&HostSection> = inventory.hosts.iter().filter(|host| has(host, Role::Archive)).collect();
    if let [first, second, ..] = holders.as_slice() {
        problems.between(
            second.roles.span(),
            "and this one",
            (first.roles.span(), "this host".to_owned()),
            "two hosts have the role `archive`",
            "expected one: all members push to the same repository",
        );
    }
    match (inventory.archive.as_ref().map(|archive| (archive.span(), archive.get_ref())), holders.first()) {
        (Some((span, ArchiveSection::Directory { path })), holder) => {
            if let Some(holder) = holder {
                problems.between(
                    holder.roles.span(),
                    "this host has the role `archive`",
                    (span, "but the archive is a directory".to_owned()),
                    "an archive of kind `directory` needs no archive host",
                    "remove the role, or set kind = \"pgbackrest\"",
                );
            } else if !path.is_absolute() || !plain_path(path) {
                problems.at(
                    span,
                    format!("invalid archive.path \"{}\"", path.display()),
                    "this archive",
                    "expected an absolute path of letters, digits, `/`, `.`, `_` and `-`",
                );
            }
            Some(Archive::Directory { path: path.clone() })
        }
        (Some((span, ArchiveSection::Pgbackrest { .. })), None) => {
            problems.at(
                span,
                "no host has the role `archive`",
                "this archive needs a host",
                "assign the role `archive` to one host, preferably one without the role `postgres`",
            );
            None
        }
        (None, None) => {
            if !inventory.hosts.is_empty() {
                problems.global(
                    "there is no WAL archive",
                    "assign the role `archive` to one host, or add [archive] with kind = \"directory\" and the path of a shared mount",
                );
            }
            None
        }
        (section, Some(holder)) => Some(Archive::Pgbackrest {
            encrypt: matches!(section, Some((_, ArchiveSection::Pgbackrest { encrypt: true, .. }))),
            host: holder.name.get_ref().clone(),
            keep_full: match section {
                Some((span, ArchiveSection::Pgbackrest { keep_full, .. })) => {
                    if *keep_full == 0 {
                        problems.at(span, "archive.keep_full cannot be 0", "this archive", "expected 1 or more");
                    }
                    *keep_full
                }
                _ => 2,
            },
        }),
    }
}

fn plain_path(path: &Path) -> bool {
    path.to_str().is_some_and(|path| {
        path.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'/' | b'.' | b'_' | b'-'))
    })
}

fn haproxy(section: &HaproxySection, restricts_clients: bool, problems: &mut Problems) -> Haproxy {
    let networks = match &section.stats_networks {
        None => [LOOPBACK, "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].map(str::to_owned).to_vec(),
        Some(networks) => {
            cidrs(networks, "haproxy.stats_networks", problems);
            // The page is looked at from the balancer itself, to see that it works.
            [LOOPBACK.to_owned()].into_iter().chain(networks.get_ref().iter().cloned()).collect()
        }
    };
    Haproxy {
        port: nonzero(section.port.as_ref(), 5432, "haproxy.port", problems),
        read_port: nonzero(section.read_port.as_ref(), 5433, "haproxy.read_port", problems),
        stats_port: nonzero(section.stats_port.as_ref(), 7000, "haproxy.stats_port", problems),
        stats_networks: networks,
        stats_tls: section.stats_tls.unwrap_or(true),
        restricts_clients,
        idle_timeout: section.idle_timeout.and_then(|limit| limit.0),
        max_read_lag: section.max_read_lag.map_or(Some(MAX_READ_LAG), |limit| limit.0),
        read_balance: section.read_balance,
    }
}

fn rest(section: &RestSection, problems: &mut Problems) -> Rest {
    if let Some(networks) = &section.allowlist {
        cidrs(networks, "rest.allowlist", problems);
    }
    Rest {
        clear: section.clear.unwrap_or(config::Clear::Nothing),
        verify_client: section.verify_client,
        allowlist: section.allowlist.as_ref().map(|networks| networks.get_ref().clone()).unwrap_or_default(),
    }
}

fn cidrs(networks: &Spanned<Vec<String>>, key: &str, problems: &mut Problems) {
    for network in networks.get_ref() {
        if !is_cidr(network) {
            problems.at(
                networks.span(),
                format!("{key}: `{network}` is not a network"),
                "in this list",
                "expected CIDR notation, as in \"10.0.0.0/8\" or \"fd00::/8\"",
            );
        }
    }
}

fn is_cidr(text: &str) -> bool {
    let Some((address, bits)) = text.split_once('/') else {
        return false;
    };
    match (address.parse::<IpAddr>(), bits.parse::<u8>()) {
        (Ok(address), Ok(bits)) => bits <= if address.is_ipv4() { 32 } else { 128 },
        _ => false,
    }
}

/// A port of one host, and what listens there.
struct Listener {
    port: u16,
    what: String,
    span: Range<usize>,
}

fn ports(inventory: &Inventory, port: u16, haproxy: &Haproxy, archive: Option<&Archive>, problems: &mut Problems) {
    for host in &inventory.hosts {
        let fallback = host.roles.span();
        let span_of = |role: Role| {
            host.roles
                .get_ref()
                .iter()
                .find(|own| *own.get_ref() == role)
                .map_or_else(|| fallback.clone(), Spanned::span)
        };
        let mut listeners: Vec<Listener> = Vec::new();
        let mut add = |port: u16, what: &str, span: Range<usize>| {
            listeners.push(Listener { port, what: what.to_owned(), span });
        };
        let login = host.ssh.port.as_ref().or(inventory.ssh.port.as_ref()).map_or(22, |port| *port.get_ref());
        add(login, "SSH", host.name.span());
        if has(host, Role::Postgres) {
            let span = span_of(Role::Postgres);
            add(
                port,
                "PostgreSQL (role `postgres`, cluster.port)",
                inventory.cluster.port.as_ref().map_or_else(|| span.clone(), Spanned::span),
            );
            add(REST_PORT, "the agent (role `postgres`)", span);
        }
        if has(host, Role::Zookeeper) {
            let span = span_of(Role::Zookeeper);
            add(ZOOKEEPER_TLS_PORT, "ZooKeeper (role `zookeeper`)", span.clone());
            add(ZOOKEEPER_PEER_PORTS.0, "the ZooKeeper quorum port (role `zookeeper`)", span.clone());
            add(ZOOKEEPER_PEER_PORTS.1, "the ZooKeeper election port (role `zookeeper`)", span);
        }
        let pgbackrest = matches!(archive, Some(Archive::Pgbackrest { .. }));
        if pgbackrest && (has(host, Role::Postgres) || has(host, Role::Archive)) {
            add(PGBACKREST_PORT, "pgBackRest", fallback.clone());
        }
        if has(host, Role::Haproxy) {
            let span = span_of(Role::Haproxy);
            let section = &inventory.haproxy;
            for (port, what, given) in [
                (haproxy.port, "HAProxy (role `haproxy`, haproxy.port)", &section.port),
                (haproxy.read_port, "HAProxy (role `haproxy`, haproxy.read_port)", &section.read_port),
                (haproxy.stats_port, "HAProxy (role `haproxy`, haproxy.stats_port)", &section.stats_port),
            ] {
                add(port, what, given.as_ref().map_or_else(|| span.clone(), Spanned::span));
            }
        }
        for (index, listener) in listeners.iter().enumerate() {
            let Some(first) = listeners[..index].iter().find(|other| other.port == listener.port) else {
                continue;
            };
            problems.between(
                listener.span.clone(),
                listener.what.clone(),
                (first.span.clone(), first.what.clone()),
                format!("two services use port {} on host `{}`", listener.port, host.name.get_ref()),
                if has(host, Role::Haproxy) && has(host, Role::Postgres) {
                    "change the HAProxy ports: [haproxy] port = 5000, read_port = 5001"
                } else {
                    "change one of the ports, or move a role to another host"
                },
            );
        }
    }
}

/// The choices of section `[postgres]`.
struct PostgresChoices {
    parameters: BTreeMap<String, String>,
    hba: Vec<String>,
    clients: Vec<String>,
    remarks: Vec<String>,
}

fn postgres(section: &PostgresSection, problems: &mut Problems) -> PostgresChoices {
    let (parameters, remarks) = parameters(section, problems);
    let mut hba = Vec::new();
    for line in &section.hba {
        if line.get_ref().contains(['\n', '\0']) {
            problems.at(
                line.span(),
                "an entry of postgres.hba contains a line break",
                "this entry",
                "expected one line of pg_hba.conf per entry",
            );
        } else if let Err(error) = hba::check(line.get_ref()) {
            problems.at(
                line.span(),
                "invalid pg_hba.conf line",
                "this entry",
                format!("{error}; the form is `TYPE DATABASE USER ADDRESS METHOD`, and `local` has no ADDRESS"),
            );
        }
        hba.push(line.get_ref().clone());
    }
    let clients = networks(section.clients.as_ref(), "postgres.clients", &["samenet"], problems);
    PostgresChoices { parameters, hba, clients, remarks }
}

/// A filter counts with addresses: with a name it would keep a member out that has moved.
fn firewall(section: &ClusterSection, hosts: &[Host], problems: &mut Problems) -> bool {
    let Some(wanted) = section.firewall.as_ref().filter(|wanted| *wanted.get_ref()) else { return false };
    if let Some(named) = hosts.iter().find(|host| host.cluster_address.parse::<IpAddr>().is_err()) {
        problems.at(
            wanted.span(),
            format!("cluster.firewall needs IP addresses, but {} has a host name", named.name),
            "this setting",
            "set `address` or `cluster_address` to an IP address for every host",
        );
    }
    true
}

/// A list of networks, or what counts where there is none.
fn networks(list: Option<&Spanned<Vec<String>>>, key: &str, usual: &[&str], problems: &mut Problems) -> Vec<String> {
    let Some(list) = list else { return usual.iter().map(|network| (*network).to_owned()).collect() };
    for network in list.get_ref().iter().filter(|network| *network != "samenet" && !is_cidr(network)) {
        problems.at(
            list.span(),
            format!("{key}: `{network}` is not a network"),
            "in this list",
            "expected \"samenet\" or CIDR notation, as in \"10.0.0.0/8\"",
        );
    }
    // PostgreSQL reads `/+8`; nftables does not.
    list.get_ref().iter().map(|network| network.replace("/+", "/")).collect()
}

/// Leaves out the names that a release accepted although they cannot name anything.
fn without(mut names: Vec<String>, key: &str, is_void: fn(&str) -> bool, remarks: &mut Vec<String>) -> Vec<String> {
    let void = names.iter().filter(|name| is_void(name));
    remarks.extend(void.map(|name| format!("{key}: `{name}` is ignored, because it is not a valid name")));
    names.retain(|name| !is_void(name));
    names
}

/// apt takes `-x` for an option and `.x` for a pattern, and removes `x-`.
fn instructs_apt(package: &str) -> bool {
    package.starts_with(['-', '+', '.']) || package.ends_with('-')
}

/// A list of names that are letters, digits and `others`.
fn names(list: &[Spanned<String>], key: &str, others: &[u8], such: &str, problems: &mut Problems) -> Vec<String> {
    for name in list {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || others.contains(&byte);
        if name.get_ref().is_empty() || !name.get_ref().bytes().all(plain) {
            let title = format!("{key}: `{}` is not a valid name", name.get_ref());
            problems.at(name.span(), title, "this entry", format!("expected a name such as \"{such}\""));
        }
    }
    list.iter().map(|name| name.get_ref().clone()).collect()
}

/// Certificates of one's own leave no room for those of pgha.
fn tls(section: &PostgresSection, remarks: &mut Vec<String>, problems: &mut Problems) -> Tls {
    let is_own =
        |name: &&Spanned<String>| config::Tls::SETTINGS.iter().any(|own| name.get_ref().eq_ignore_ascii_case(own));
    let Some(name) = section.parameters.keys().find(is_own) else {
        return section.tls.as_ref().map(|tls| *tls.get_ref()).unwrap_or_default();
    };
    match &section.tls {
        Some(tls) if *tls.get_ref() != Tls::Off => problems.between(
            name.span(),
            "this setting",
            (tls.span(), "this makes pgha set it".to_owned()),
            format!("postgres.parameters.{} conflicts with postgres.tls", name.get_ref()),
            "remove one of them: with postgres.tls, members use certificates from the cluster CA",
        ),
        Some(_) => {}
        None => remarks.push(format!(
            "postgres.parameters.{} is set: pgha does not manage TLS for PostgreSQL (as with postgres.tls = \"off\")",
            name.get_ref()
        )),
    }
    Tls::Off
}

/// Where data of a member lies outside of its data directory: tablespaces, and WAL.
fn directories(section: &PostgresSection, problems: &mut Problems) -> (Vec<String>, Option<String>) {
    let tablespaces = section.tablespaces.iter().map(|path| ("tablespaces", path));
    let all: Vec<_> = tablespaces.chain(section.wal_dir.iter().map(|path| ("wal_dir", path))).collect();
    for (place, (key, spanned)) in all.iter().enumerate() {
        let path = spanned.get_ref();
        let crosses = |other: &PathBuf| path.starts_with(other) || other.starts_with(path);
        let (what, help) = if !path.is_absolute() || !plain_path(path) || path.parent().is_none() {
            ("cannot be used", "expected an absolute path of letters, digits, and `/ . _ -`")
        } else if all[..place].iter().any(|(_, other)| crosses(other.get_ref())) {
            ("overlaps another of these directories", "use a separate directory for WAL and for each tablespace")
        } else if let Some(why) = crosses_data(path) {
            why
        } else {
            continue;
        };
        problems.at(spanned.span(), format!("postgres.{key}: `{}` {what}", path.display()), "this path", help);
    }
    let text = |path: &Spanned<PathBuf>| path.get_ref().display().to_string();
    (section.tablespaces.iter().map(text).collect(), section.wal_dir.as_ref().map(text))
}

/// Locales to be made, with the one that the cluster itself has.
fn locales(section: &PostgresSection, problems: &mut Problems) -> Vec<String> {
    let mut locales = vec!["en_US.UTF-8".to_owned()];
    for locale in &section.locales {
        let name = locale.get_ref();
        let plain =
            !name.starts_with('-') && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.@-".contains(&byte));
        // `/etc/locale.gen` names the character set beside the locale, which has it in its name.
        if !plain || !name.split_once('.').is_some_and(|(language, set)| !language.is_empty() && !set.is_empty()) {
            problems.at(
                locale.span(),
                format!("postgres.locales: `{name}` is not a locale name with an encoding"),
                "this entry",
                "expected a name such as \"de_DE.UTF-8\"",
            );
        } else if !locales.contains(name) {
            locales.push(name.clone());
        }
    }
    locales
}

/// The settings, and what is worth saying of them. There may be no server to ask yet: those of PostgreSQL 15 itself are known.
fn parameters(section: &PostgresSection, problems: &mut Problems) -> (BTreeMap<String, String>, Vec<String>) {
    let catalog = Catalog::built_in();
    let (mut parameters, mut remarks) = (BTreeMap::new(), Vec::new());
    for (name, value) in &section.parameters {
        let key = format!("postgres.parameters.{}", name.get_ref());
        let text = match value.get_ref() {
            toml::Value::String(text) if !text.contains(['\n', '\0']) => text.clone(),
            toml::Value::Integer(number) => number.to_string(),
            toml::Value::Float(number) => number.to_string(),
            toml::Value::Boolean(yes) => if *yes { "on" } else { "off" }.to_owned(),
            _ => {
                problems.at(
                    value.span(),
                    format!("{key} has an invalid value"),
                    "this value",
                    "expected a single-line string, a number, true or false",
                );
                continue;
            }
        };
        if !name.get_ref().is_ascii() {
            problems.at(name.span(), format!("{key} cannot be used"), "this setting", "expected an ASCII name");
            continue;
        }
        let was_accepted = ONCE_ACCEPTED.iter().any(|known| name.get_ref().eq_ignore_ascii_case(known));
        if let Some(why) = owned(name.get_ref()).filter(|_| was_accepted) {
            remarks.push(format!("{key} is ignored: {why}"));
            continue;
        }
        match catalog.check(name.get_ref(), &text) {
            Ok(Checked::Known(_)) => {}
            Ok(Checked::Placeholder) => remarks.push(format!(
                "{key} is not a parameter of PostgreSQL 15 or its bundled modules; it has no effect unless an extension defines it"
            )),
            // Unlike any known name, so no typo: a newer minor release may have it. The hosts' Postgres decides.
            Err(Refusal::Unknown { nearest: None }) if catalog.lacks(name.get_ref()) => remarks.push(format!(
                "{key}: pgha does not know this parameter; its name is checked against the PostgreSQL of each host"
            )),
            Err(why) => {
                let (span, label) =
                    if why.is_of_name() { (name.span(), "this setting") } else { (value.span(), "this value") };
                problems.at(span, format!("invalid setting {key}"), label, why.to_string());
                continue;
            }
        }
        parameters.insert(name.get_ref().clone(), text);
    }
    let lower = parameters.iter().map(|(name, text)| (name.to_ascii_lowercase(), text.clone())).collect();
    for misfit in misfits(&catalog, &lower, &UnknownHost) {
        let place = section.parameters.keys().find(|name| name.get_ref().eq_ignore_ascii_case(&misfit.name));
        if let Some(name) = place {
            let title = format!("PostgreSQL would not start with this value of postgres.parameters.{}", misfit.name);
            problems.at(name.span(), title, "this setting", misfit.refusal.to_string());
        }
    }
    (parameters, remarks)
}

fn databases(inventory: &Inventory, problems: &mut Problems) -> Vec<Database> {
    let Some(sections) = &inventory.databases else {
        return vec![Database { name: "app".to_owned(), owner: "app".to_owned() }];
    };
    let mut seen: BTreeMap<&str, Range<usize>> = BTreeMap::new();
    let mut databases = Vec::new();
    for section in sections {
        let owner = section.owner.as_ref().unwrap_or(&section.name);
        for (spot, what, reserved) in [(&section.name, "database", RESERVED_DATABASES), (owner, "role", RESERVED_ROLES)]
        {
            let name = spot.get_ref().as_str();
            let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
            let good = (1..=63).contains(&name.len())
                && name.bytes().all(plain)
                && !name.starts_with(|first: char| first.is_ascii_digit());
            if !good || name.starts_with("pg_") || reserved.contains(&name) {
                problems.at(
                    spot.span(),
                    format!("`{name}` is not a valid {what} name"),
                    "this name",
                    "expected 1 to 63 characters of a-z, 0-9 and `_`, not starting with a digit, and not reserved by PostgreSQL or pgha",
                );
            }
        }
        if let Some(first) = seen.insert(section.name.get_ref(), section.name.span()) {
            problems.between(
                section.name.span(),
                "again here",
                (first, "first listed here".to_owned()),
                format!("two databases are named `{}`", section.name.get_ref()),
                "list each database once",
            );
        }
        databases.push(Database { name: section.name.get_ref().clone(), owner: owner.get_ref().clone() });
    }
    databases
}

/// What is allowed but worth saying.
fn remarks_on(hosts: &[Host]) -> Vec<String> {
    let count = |role: Role| hosts.iter().filter(|host| host.has(role)).count();
    let mut remarks = Vec::new();
    if count(Role::Postgres) == 1 {
        remarks.push("only one host has the role `postgres`: failover is not possible".to_owned());
    }
    if count(Role::Zookeeper) == 1 {
        remarks.push(
            "only one host has the role `zookeeper`: the database is down whenever that host is; use 3 in production"
                .to_owned(),
        );
    }
    if count(Role::Haproxy) == 0 {
        remarks.push(
            "no host has the role `haproxy`: clients must list all members and set target_session_attrs=read-write"
                .to_owned(),
        );
    }
    remarks
}
