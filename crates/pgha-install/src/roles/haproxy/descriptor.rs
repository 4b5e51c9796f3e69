//! What the role `haproxy` declares to the rest of the installer.

use std::collections::BTreeMap;

use super::config::has_stats_tls;
use super::names::{CERTIFICATE, CERTIFICATE_FILE, PACKAGE, UNIT};
use super::resources;
use crate::credentials::pki::Subject;
use crate::host::facts::{Facts, Probes};
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};
use crate::roles::blueprint::{Blueprint, HostContext};
use crate::roles::descriptor::{Descriptor, HealthCheck, Interruption, Port, Service};
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::RenderError;

const SERVICES: &[Service] = &[Service::new(UNIT, Phase::Services)];

pub(crate) struct Haproxy;

impl Descriptor for Haproxy {
    fn inventory_roles(&self) -> &'static [Role] {
        &[Role::Haproxy]
    }

    fn start_order(&self) -> u8 {
        20
    }

    fn main_unit(&self) -> &'static str {
        UNIT
    }

    fn services(&self) -> &'static [Service] {
        SERVICES
    }

    fn packages(&self, _cluster: &Cluster) -> Vec<String> {
        vec![PACKAGE.to_owned()]
    }

    fn resources(&self, context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
        resources::add(context, steps)
    }

    fn ports(&self, cluster: &Cluster, _host: &Host) -> Vec<Port> {
        let haproxy = &cluster.haproxy;
        // The installer tests the balancer from the primary.
        let for_clients = |number| {
            Port::new(number, UNIT)
                .allow(&[Role::Postgres])
                .allow_networks(&cluster.clients)
                .allow_networks(&cluster.superuser)
        };
        let stats = Port::new(haproxy.stats_port, UNIT).allow_networks(&haproxy.stats_networks);
        vec![for_clients(haproxy.port), for_clients(haproxy.read_port), stats]
    }

    fn certificates(&self, cluster: &Cluster) -> Vec<Subject> {
        cluster.with(Role::Haproxy).map(|host| Subject::new(CERTIFICATE, cluster, host)).collect()
    }

    fn probe(&self, _blueprint: &Blueprint, _host: &Host, probes: &mut Probes) {
        probes.certificates.insert(CERTIFICATE_FILE.to_owned());
    }

    fn health_check(&self) -> Option<HealthCheck> {
        Some(HealthCheck::Routing)
    }

    fn impact(&self, of: Interruption<'_>, _cluster: &Cluster, _facts: &Facts) -> Option<String> {
        let cause = match of {
            Interruption::Reboot => "the reboot",
            Interruption::Upgrade(PACKAGE) => "upgrading haproxy",
            Interruption::Restart(UNIT) => "a restart",
            Interruption::Removal(UNIT) => return Some(format!("{UNIT} will be stopped and disabled")),
            _ => return None,
        };
        Some(format!("{cause} closes all connections through this HAProxy"))
    }

    fn overlaps_during_replacement(&self) -> bool {
        true
    }

    fn connection_uris(&self, cluster: &Cluster, user: &str, database: &str) -> Vec<(&'static str, String)> {
        // A client that knows every balancer survives the loss of one.
        let uri = |(label, port)| {
            let balancers: Vec<String> = cluster.with(Role::Haproxy).map(|host| host.endpoint(port)).collect();
            (!balancers.is_empty()).then(|| (label, format!("postgresql://{user}@{}/{database}", balancers.join(","))))
        };
        [("Connect", cluster.haproxy.port), ("Read only", cluster.haproxy.read_port)]
            .into_iter()
            .filter_map(uri)
            .collect()
    }

    fn next_steps(&self, blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Vec<(&'static str, String)> {
        let cluster = &blueprint.cluster;
        let Some(balancer) = cluster.with(Role::Haproxy).next() else { return Vec::new() };
        let scheme = if has_stats_tls(cluster, all) { "https" } else { "http" };
        let (address, secrets) = (balancer.endpoint(cluster.haproxy.stats_port), blueprint.secrets.path().display());
        vec![("Statistics", format!("{scheme}://{address}/ (user admin, haproxy_stats_password in {secrets})"))]
    }
}
