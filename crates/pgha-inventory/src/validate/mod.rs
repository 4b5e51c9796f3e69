//! Validates a parsed inventory and fills in the defaults, with one file per section.

mod addresses;
mod adoption;
mod archive;
mod authentication;
mod backups;
mod clone;
mod cluster;
mod delay;
mod haproxy;
mod hooks;
mod host_parameters;
mod hosts;
mod logins;
mod parameters;
mod pooler;
mod ports;
mod postgres;
mod repository;
mod rest;
pub(super) mod sites;
mod slots;
mod sql;
mod ssh;
mod standby_cluster;
mod topology;
mod values;
mod virtual_ip;
mod zones;

use pgha_ssh::openssh::Lookup;

use super::environment::Environment;
use super::model::{Archive, Cluster};
use super::problem::{Problem, Problems};
use super::schema::Inventory;
use super::sql_objects::add_locales;

/// Turns an inventory into a cluster, or returns all of its problems in the order of the checks.
pub(super) fn validate(inventory: &Inventory, text: &str, ssh_config: Lookup<'_>) -> Result<Cluster, Vec<Problem>> {
    let mut problems = Problems::default();
    let name = cluster::name(inventory, &mut problems);
    let version = cluster::version(&inventory.cluster, &mut problems);
    cluster::timing(&inventory.cluster, &mut problems);
    let failover_delay = cluster::failover_delay(&inventory.cluster, &mut problems);
    let mut hosts = hosts::hosts(inventory, ssh_config, &mut problems);
    let known_hosts = ssh::known_hosts(inventory, ssh_config);
    let port = cluster::port(&inventory.cluster, &mut problems);
    let mut remarks = topology::remarks(inventory);
    delay::apply(inventory, text, &mut hosts, &mut problems);
    let families = addresses::families(inventory, &mut remarks, &mut problems);
    let haproxy = haproxy::haproxy(&inventory.haproxy, families, &mut problems);
    let pooler = pooler::pooler(inventory, &mut problems);
    topology::ensemble(inventory, &mut problems);
    topology::members(inventory, &mut problems);
    let virtual_ip = virtual_ip::virtual_ip(&inventory.haproxy, &hosts, &mut remarks, &mut problems);
    let mut archive = archive::archive(inventory, &mut problems);
    if let Some(Archive::Pgbackrest { backups }) = &mut archive {
        remarks.extend(archive::add_second_repository(inventory, backups, &mut hosts, haproxy.is_local));
    }
    remarks.extend(zones::remarks(&hosts, archive.as_ref()));
    remarks.extend(delay::remarks(&hosts, archive.as_ref()));
    let clone_source = clone::source(inventory, archive.as_ref(), &hosts, &mut problems);
    ports::conflicts(inventory, port, &haproxy, pooler.as_ref(), archive.as_ref(), &mut problems);
    let watchdog_device = cluster::watchdog_device(&inventory.cluster, &mut problems);
    let parameters = parameters::parameters(&inventory.postgres, version, &mut remarks, &mut problems);
    host_parameters::apply(inventory, (version, &parameters), &mut hosts, &mut remarks, &mut problems);
    let hba = postgres::hba(&inventory.postgres, version, &mut problems);
    let clients = postgres::clients(&inventory.postgres, &mut problems);
    let tls = postgres::tls(&inventory.postgres, &mut remarks, &mut problems);
    let authentication = authentication::authentication(&inventory.postgres, version, tls, &mut problems);
    let (tablespaces, wal_dir) = postgres::directories(&inventory.postgres, version, &mut problems);
    let mut locales = postgres::locales(&inventory.postgres, &mut problems);
    let roles = sql::roles(inventory, version, &mut remarks, &mut problems);
    let databases = sql::databases(inventory, version, &mut problems);
    sql::check_effect(inventory, &mut problems);
    add_locales(&mut locales, &databases);
    let standby_cluster = standby_cluster::standby_cluster(inventory, &databases, &mut problems);
    let adopt = adoption::adoption(inventory, &hosts, ssh_config, &mut problems);
    let logins = logins::logins(inventory, &databases, &hosts, &mut problems);
    let slots = slots::slots(&inventory.postgres, &hosts, &mut problems);
    let rest = rest::rest(&inventory.rest, &mut problems);
    let firewall = cluster::firewall(&inventory.cluster, &hosts, &mut problems);
    let superuser = postgres::superuser(&inventory.postgres, &mut problems);
    let packages = postgres::packages(&inventory.postgres, version, &mut remarks, &mut problems);
    postgres::bin_dir(&inventory.postgres, &mut problems);
    let repository = repository::repository(&inventory.postgres, &mut problems);
    let hooks = hooks::hooks(inventory.hooks.as_ref(), &mut problems);
    let operators = cluster::operators(&inventory.cluster, &mut remarks, &mut problems);
    match (name, archive) {
        (Some(name), Some(archive)) if problems.0.is_empty() => Ok(Cluster {
            text: text.into(),
            name,
            profile: inventory.cluster.timing,
            failover_delay,
            synchronous: inventory.cluster.synchronous,
            synchronous_node_count: inventory.cluster.synchronous_node_count,
            failsafe: inventory.cluster.failsafe,
            version,
            port,
            watchdog: inventory.cluster.watchdog,
            watchdog_device,
            archive,
            clone_source,
            hooks,
            standby_cluster: standby_cluster.or_else(|| adoption::standby_cluster(inventory, adopt.as_ref())),
            adopt,
            adoption_intent: adoption::intent(inventory),
            logins,
            slots,
            pairing: None,
            unpairs: false,
            haproxy,
            virtual_ip,
            pooler,
            parameters,
            environment: Environment { file: inventory.postgres.environment.clone(), ..Environment::default() },
            hba,
            authentication,
            tablespaces,
            wal_dir,
            locales,
            mixed_glibc: inventory.postgres.mixed_glibc,
            clients,
            tls,
            rest,
            superuser,
            packages,
            repository,
            operators,
            firewall,
            families,
            roles,
            databases,
            remarks,
            hosts,
            known_hosts,
        }),
        _ => Err(problems.0),
    }
}
