//! What the pooler declares to the rest of the installer.

use std::collections::BTreeMap;

use pgha_inventory::Role;
use pgha_inventory::model::{Cluster, Host};

use super::names::{CERTIFICATE, CERTIFICATE_FILE, Instance, PACKAGE, READ_UNIT, UNITS, USERS_FILE, WRITE_UNIT};
use super::program::PROGRAM;
use super::version::all_modern;
use super::{config, lookup, preflight, resources};
use crate::credentials::pki::Subject;
use crate::host::facts::{Facts, Probes};
use crate::roles::blueprint::{Blueprint, HostContext};
use crate::roles::connection_strings::ConnectionStrings;
use crate::roles::descriptor::{
    Credential, Descriptor, Findings, Interruption, Port, Preflight, Program, Refresh, Reporting, Restarts, Security,
    Service,
};
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::RenderError;

const SERVICES: &[Service] = &[
    Service::new(WRITE_UNIT, Phase::Services),
    Service::new(READ_UNIT, Phase::Services),
    optional(UNITS[0][1]),
    optional(UNITS[0][2]),
    optional(UNITS[0][3]),
    optional(UNITS[1][1]),
    optional(UNITS[1][2]),
    optional(UNITS[1][3]),
];

/// A further process. If one that should run does not, the primary reports `pooler_unreachable`.
const fn optional(unit: &'static str) -> Service {
    Service { in_status: |_, _| false, ..Service::new(unit, Phase::Services) }
}

const CREDENTIAL_FILES: &[(Credential, &str)] = &[
    (Credential::Settings(config::read_secrets), USERS_FILE),
    (Credential::Certificate(CERTIFICATE), CERTIFICATE_FILE),
];

pub(crate) struct Pgbouncer;

impl Descriptor for Pgbouncer {
    fn inventory_roles(&self) -> &'static [Role] {
        &[Role::Haproxy]
    }

    /// After HAProxy, through which it connects.
    fn start_order(&self) -> u8 {
        25
    }

    fn main_unit(&self) -> &'static str {
        WRITE_UNIT
    }

    fn services(&self) -> &'static [Service] {
        SERVICES
    }

    fn packages(&self, cluster: &Cluster) -> Vec<String> {
        cluster.pooler.iter().map(|_| PACKAGE.to_owned()).collect()
    }

    fn resources(&self, context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
        context.cluster.pooler.as_ref().map_or(Ok(()), |pooler| resources::add(context, pooler, steps))
    }

    fn runs_on(&self, cluster: &Cluster, host: &Host) -> bool {
        cluster.pooler.is_some() && self.is_assigned_to(host)
    }

    fn security(&self) -> &dyn Security {
        self
    }

    fn preflight(&self) -> &dyn Preflight {
        self
    }

    fn restarts(&self) -> &dyn Restarts {
        self
    }

    fn reporting(&self) -> &dyn Reporting {
        self
    }
}

impl Security for Pgbouncer {
    fn ports(&self, cluster: &Cluster, _host: &Host) -> Vec<Port> {
        let Some(pooler) = &cluster.pooler else { return Vec::new() };
        // The agents drain the pooler through these ports.
        let port = |instance: Instance| {
            Port::new(instance.port(pooler), instance.unit())
                .required_by(&[Role::Postgres])
                .across_sites()
                .allow_networks(&cluster.clients)
        };
        Instance::ALL.map(port).into()
    }

    fn certificates(&self, cluster: &Cluster) -> Vec<Subject> {
        let hosts = cluster.hosts.iter().filter(|host| self.runs_on(cluster, host));
        hosts.map(|host| Subject::new(CERTIFICATE, cluster, host).also_for_clients(cluster)).collect()
    }

    fn credential_files(&self) -> &'static [(Credential, &'static str)] {
        CREDENTIAL_FILES
    }
}

impl Preflight for Pgbouncer {
    fn program(&self) -> Option<&'static Program> {
        Some(&PROGRAM)
    }

    fn probe(&self, blueprint: &Blueprint, _host: &Host, probes: &mut Probes) {
        if blueprint.cluster.pooler.is_some() {
            probes.certificates.insert(CERTIFICATE_FILE.to_owned());
            probes.pooler_lookup = Some(lookup::probe_query());
        }
    }

    fn check_cluster(&self, blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
        if let Some(pooler) = &blueprint.cluster.pooler {
            preflight::check(&blueprint.cluster, pooler, all, findings);
            findings.refusals.extend(lookup::missing_at_source(blueprint, all));
        }
    }
}

impl Restarts for Pgbouncer {
    /// Only a restart loads a new binary, and no process can take over the TLS connections of another.
    fn refresh(&self, _cluster: &Cluster) -> Refresh {
        Refresh::OnRequest
    }

    fn impact(&self, of: Interruption<'_>, _cluster: &Cluster, _facts: &Facts) -> Option<String> {
        match of {
            Interruption::Upgrade(PACKAGE) => Some(
                "PgBouncer keeps running its previous version until `pgha-install restart --role haproxy`, which closes \
                 the connections of its clients"
                    .to_owned(),
            ),
            Interruption::Restart(unit) if UNITS.as_flattened().contains(&unit) => {
                Some(format!("a restart of {unit} closes the connections of its clients"))
            }
            _ => None,
        }
    }
}

impl Reporting for Pgbouncer {
    fn next_steps(&self, blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Vec<(&'static str, String)> {
        let cluster = &blueprint.cluster;
        let Some((pooler, strings)) = cluster.pooler.as_ref().zip(ConnectionStrings::of(blueprint)) else {
            return Vec::new();
        };
        let options: &[&str] = if all_modern(cluster, all) { &[] } else { &["prepareThreshold=0"] };
        vec![
            ("Pooled", strings.libpq(pooler.port)),
            ("Pooled read", strings.libpq(pooler.read_port)),
            ("Pooled JDBC", strings.jdbc(pooler.port, options)),
        ]
    }
}
