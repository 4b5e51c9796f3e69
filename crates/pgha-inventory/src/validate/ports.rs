//! Finds services that would listen on the same port of a host.

use std::ops::Range;

use pgha_core::config::EXPORTER_PORT;

use crate::model::{
    Archive, Haproxy, PGBACKREST_PORT, POOLER_RELAY_PORTS, REST_PORT, ZOOKEEPER_PEER_PORTS, ZOOKEEPER_TLS_PORT,
};
use crate::pooler::Pooler;
use crate::problem::Problems;
use crate::role::Role;
use crate::schema::Inventory;
use crate::spanned::Spanned;

/// A port of one host, and what listens there.
struct Listener {
    port: u16,
    what: String,
    span: Range<usize>,
}

pub(super) fn conflicts(
    inventory: &Inventory,
    port: u16,
    haproxy: &Haproxy,
    pooler: Option<&Pooler>,
    archive: Option<&Archive>,
    problems: &mut Problems,
) {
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
        if host.has(Role::Postgres) {
            let span = span_of(Role::Postgres);
            add(
                port,
                "PostgreSQL (role `postgres`, cluster.port)",
                inventory.cluster.port.as_ref().map_or_else(|| span.clone(), Spanned::span),
            );
            add(EXPORTER_PORT, "the exporter (role `postgres`)", span.clone());
            add(REST_PORT, "the agent (role `postgres`)", span);
        }
        if host.has(Role::Zookeeper) {
            let span = span_of(Role::Zookeeper);
            add(ZOOKEEPER_TLS_PORT, "ZooKeeper (role `zookeeper`)", span.clone());
            add(ZOOKEEPER_PEER_PORTS.0, "the ZooKeeper quorum port (role `zookeeper`)", span.clone());
            add(ZOOKEEPER_PEER_PORTS.1, "the ZooKeeper election port (role `zookeeper`)", span);
        }
        let pgbackrest = matches!(archive, Some(Archive::Pgbackrest { .. }));
        if pgbackrest && (host.has(Role::Postgres) || host.has(Role::Archive)) {
            add(PGBACKREST_PORT, "pgBackRest", fallback.clone());
        }
        if host.has(Role::Haproxy) {
            let span = span_of(Role::Haproxy);
            let section = &inventory.haproxy;
            for (port, what, given) in [
                (haproxy.port, "HAProxy (role `haproxy`, haproxy.port)", &section.port),
                (haproxy.read_port, "HAProxy (role `haproxy`, haproxy.read_port)", &section.read_port),
                (haproxy.stats_port, "HAProxy (role `haproxy`, haproxy.stats_port)", &section.stats_port),
            ] {
                add(port, what, given.as_ref().map_or_else(|| span.clone(), Spanned::span));
            }
            if let Some((pooler, section)) = pooler.zip(inventory.pooler.as_ref()) {
                for (port, what, given) in [
                    (pooler.port, "PgBouncer (pooler.port)", &section.port),
                    (pooler.read_port, "PgBouncer (pooler.read_port)", &section.read_port),
                    (pooler.drain_port, "PgBouncer's drain service (pooler.drain_port)", &section.drain_port),
                    (POOLER_RELAY_PORTS.0, "HAProxy's loopback port for pooled writes", &None),
                    (POOLER_RELAY_PORTS.1, "HAProxy's loopback port for pooled reads", &None),
                ] {
                    add(port, what, given.as_ref().map_or_else(|| span.clone(), Spanned::span));
                }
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
                if listener.what.starts_with("PgBouncer") {
                    "in [pooler], choose a port that is free on the balancers"
                } else if host.has(Role::Haproxy) && host.has(Role::Postgres) {
                    "change the HAProxy ports: [haproxy] port = 5000, read_port = 5001"
                } else {
                    "change one of the ports, or move a role to another host"
                },
            );
        }
    }
}
