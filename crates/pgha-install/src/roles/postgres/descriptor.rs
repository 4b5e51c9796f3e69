//! What the role `postgres` declares to the rest of the installer.

use std::collections::BTreeMap;

use pgha_core::config::EXPORTER_PORT;
use pgha_inventory::Role;
use pgha_inventory::model::{Cluster, Host, REST_PORT};
use pgha_inventory::platform::package;

use super::authentication::{self, client_ca, ldap};
use super::installed_version::InstalledVersion;
use super::names::{
    AGENT_CERTIFICATE, AGENT_PEM, AGENT_UNIT, CA_FILE, CONFIG, EXPORTER_UNIT, GUARD_UNIT, PGHACTL,
    POSTGRES_CERTIFICATE, POSTGRES_PEM, POSTGRES_UNIT, RUN, SECRETS, STATE, ZOOKEEPER_CA_FILE,
    ZOOKEEPER_CLIENT_CERTIFICATE, ZOOKEEPER_PEM,
};
use super::{
    directories, exporter, files, hooks, notices, packages, parameters, preflight, services, tls, upgrade_state,
    watchdog,
};
use crate::credentials::pki::{Authority, Subject};
use crate::host::facts::{Facts, Probes};
use crate::roles::blueprint::{Blueprint, HostContext};
use crate::roles::descriptor::{
    Credential, Descriptor, Findings, Importance, Interruption, ManagedRestart, Port, Preflight, Removal, Reporting,
    Restarts, Security, Service, State, StatusColumn, StopOrder,
};
use crate::roles::migration;
use crate::roles::pgbackrest::names::OWNER_DIRECTORY;
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::RenderError;

/// In the order in which they stop.
const SERVICES: &[Service] = &[
    Service { stop: StopOrder::First, ..Service::new(AGENT_UNIT, Phase::Agents) },
    Service {
        restart_for: |cluster, name| name == cluster.version.server_package(),
        managed: Some(ManagedRestart {
            id: "postgres",
            summary: "restart PostgreSQL",
            command: |host| format!("{PGHACTL} restart {} --yes", host.name),
        }),
        in_status: |host, facts| !upgrade_state::is_reserve(&host.name, [facts]),
        stop: StopOrder::First,
        ..Service::new(POSTGRES_UNIT, Phase::Agents)
    },
    Service { in_status: |_, _| false, stop: StopOrder::First, ..Service::new(GUARD_UNIT, Phase::Services) },
    Service { in_status: |_, _| false, ..Service::new(EXPORTER_UNIT, Phase::Services) },
];

const CREDENTIAL_FILES: &[(Credential, &str)] = &[
    (Credential::Passwords(files::read_secrets), SECRETS),
    (Credential::Settings(ldap::read_secrets), ldap::BIND_FILE),
    (Credential::Ca(Authority::Cluster), CA_FILE),
    (Credential::Ca(Authority::Ensemble), ZOOKEEPER_CA_FILE),
    (Credential::Certificate(POSTGRES_CERTIFICATE), POSTGRES_PEM),
    (Credential::Certificate(AGENT_CERTIFICATE), AGENT_PEM),
    (Credential::Certificate(ZOOKEEPER_CLIENT_CERTIFICATE), ZOOKEEPER_PEM),
];

pub(crate) struct Postgres;

impl Descriptor for Postgres {
    fn inventory_roles(&self) -> &'static [Role] {
        &[Role::Postgres]
    }

    fn start_order(&self) -> u8 {
        40
    }

    fn main_unit(&self) -> &'static str {
        AGENT_UNIT
    }

    fn services(&self) -> &'static [Service] {
        SERVICES
    }

    fn packages(&self, cluster: &Cluster) -> Vec<String> {
        let own = [cluster.version.server_package(), package::LOCALES.to_owned(), package::POLKIT.to_owned()];
        let cas = cluster.external_source().filter(|it| it.uses_system_cas()).map(|_| package::CERTIFICATES.to_owned());
        own.into_iter().chain(cas).chain(cluster.packages.iter().cloned()).collect()
    }

    fn resources(&self, context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
        packages::add(context, steps);
        parameters::add(context, steps);
        directories::add(context, steps);
        watchdog::add(context, steps);
        files::add(context, steps)?;
        hooks::add(context, steps)?;
        exporter::add(context, steps)?;
        services::add(context, steps)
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

    fn removal(&self) -> &dyn Removal {
        self
    }

    fn reporting(&self) -> &dyn Reporting {
        self
    }
}

impl Security for Postgres {
    fn ports(&self, cluster: &Cluster, _host: &Host) -> Vec<Port> {
        let port = |number, unit| Port::new(number, unit).required_by(&[Role::Postgres, Role::Haproxy]).across_sites();
        vec![
            port(cluster.port, POSTGRES_UNIT)
                .allow_networks(&cluster.clients)
                .allow_networks(&cluster.superuser)
                .allow_networks(&cluster.following_sources()),
            // The archive host asks the agents which standby is healthy enough for a backup.
            port(REST_PORT, AGENT_UNIT)
                .allow(&[Role::Archive])
                .allow_networks(&cluster.haproxy.stats_networks)
                .allow_networks(&cluster.rest.allowlist),
            Port::new(EXPORTER_PORT, EXPORTER_UNIT),
        ]
    }

    fn certificates(&self, cluster: &Cluster) -> Vec<Subject> {
        let on_members = |kind| cluster.with(Role::Postgres).map(move |host| Subject::new(kind, cluster, host));
        // Clients also reach PostgreSQL under the name of a balancer of either site.
        let postgres = on_members(POSTGRES_CERTIFICATE).map(|subject| {
            cluster.sites().fold(subject.also_for(cluster.at_both_sites(Role::Haproxy)), Subject::also_for_clients)
        });
        postgres.chain(on_members(AGENT_CERTIFICATE)).chain(on_members(ZOOKEEPER_CLIENT_CERTIFICATE)).collect()
    }

    fn credential_files(&self) -> &'static [(Credential, &'static str)] {
        CREDENTIAL_FILES
    }
}

impl Preflight for Postgres {
    fn probe(&self, blueprint: &Blueprint, host: &Host, probes: &mut Probes) {
        let cluster = &blueprint.cluster;
        if host.has(Role::Postgres) || blueprint.leaving.has(host) {
            (probes.port, probes.data_dir) = (Some(cluster.port), Some(cluster.data_dir(host)));
            probes.bin_dir = Some(cluster.bin_dir(host));
            InstalledVersion::probe(host, probes);
            upgrade_state::probe(probes);
            // A leaving host has no resources that would read it.
            if cluster.adopt.is_some() {
                probes.read(CONFIG);
            }
        }
        if host.has(Role::Postgres) {
            hooks::probe(cluster, probes);
            preflight::effect::probe(cluster, host, probes);
            probes.read(super::names::POSTGRES_ENVIRONMENT);
            probes.files.insert(super::names::STARTED_VARIABLES.to_owned());
            if cluster.authentication.client_crl.is_some() {
                probes.read(client_ca::SSL_CRL_FILE);
            }
            // A name with a dot belongs to an extension.
            probes
                .parameters
                .extend(host.parameters_over(&cluster.parameters).into_keys().filter(|name| !name.contains('.')));
        }
        probes.units.extend([AGENT_UNIT, POSTGRES_UNIT].map(str::to_owned));
        let sources = cluster.adoption_in_place().into_iter().flat_map(|adoption| &adoption.hosts);
        probes.units.extend(sources.map(|source| source.unit.clone()));
        probes.disks.insert(host.platform().data_root.to_owned());
        let file = |kind| tls::TlsFiles::of(kind, false).file;
        probes.peer_certificates.extend([ZOOKEEPER_CLIENT_CERTIFICATE, POSTGRES_CERTIFICATE].map(file));
        probes.certificates.insert(CA_FILE.to_owned());
    }

    fn check_host(&self, blueprint: &Blueprint, host: &Host, facts: &Facts, findings: &mut Findings) {
        preflight::check_host(blueprint, host, facts, findings);
        hooks::check(&blueprint.cluster, host, facts, findings);
    }

    fn check_cluster(&self, blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
        preflight::check_cluster(blueprint, all, findings);
        authentication::preflight::check(blueprint, all, findings);
    }

    fn fsync_directory(&self, host: &Host) -> Option<&'static str> {
        Some(host.platform().data_root)
    }
}

impl Restarts for Postgres {
    fn importance(&self, host: &Host, facts: &Facts) -> Vec<Importance> {
        let reasons = [
            (facts.is_leader(), Importance::Primary),
            (facts.is_in_use() && facts.synchronous.contains(host.name.as_str()), Importance::Synchronous),
            (host.has(Role::Postgres), Importance::Member),
            (facts.is_in_use(), Importance::Serving),
        ];
        reasons.into_iter().filter_map(|(applies, reason)| applies.then_some(reason)).collect()
    }

    /// The other members must admit its address for replication.
    fn joins_last(&self) -> bool {
        true
    }

    fn impact(&self, of: Interruption<'_>, cluster: &Cluster, facts: &Facts) -> Option<String> {
        match of {
            Interruption::Reboot | Interruption::Restart(POSTGRES_UNIT) if facts.is_in_use() => {
                Some(notices::restart(facts, cluster.members().count() > 1, ""))
            }
            Interruption::Removal(AGENT_UNIT) if facts.is_primary() && !cluster.hosts.is_empty() => {
                Some("its member leaves the cluster; it is the primary, so a switchover comes first".to_owned())
            }
            Interruption::Removal(AGENT_UNIT) => Some("its member leaves the cluster, and its sessions end".to_owned()),
            _ => None,
        }
    }

    fn notices(&self, blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Vec<String> {
        let cluster = &blueprint.cluster;
        let outage = if migration::is_needed(cluster, all) { notices::stop } else { notices::restarts };
        let access = notices::plaintext(cluster, all).into_iter().chain(super::leaks::notices(cluster, all));
        outage(blueprint, all).into_iter().chain(super::restarts::side_effects(blueprint, all)).chain(access).collect()
    }
}

impl Removal for Postgres {
    fn data_directories(&self, cluster: &Cluster, host: &Host, facts: &Facts) -> Vec<String> {
        let data_dir = cluster.data_dir(host);
        // The data directory may be a symbolic link.
        let target = facts.data_dir.as_ref().map(|dir| dir.path.clone()).filter(|path| !path.starts_with(&data_dir));
        let external = cluster.wal_dir.iter().chain(&cluster.tablespaces).cloned();
        let external = upgrade_state::other_directories(&data_dir, host.platform(), facts).into_iter().chain(external);
        let owner = cluster.s3().map(|_| OWNER_DIRECTORY.to_owned());
        [data_dir].into_iter().chain(target).chain(external).chain([STATE.to_owned()]).chain(owner).collect()
    }

    fn runtime_directories(&self) -> &'static [&'static str] {
        &[RUN]
    }

    fn overlaps_during_replacement(&self) -> bool {
        true
    }
}

impl Reporting for Postgres {
    fn status_columns(&self) -> &'static [StatusColumn] {
        &[StatusColumn::State("member", state), StatusColumn::Version("postgres", version)]
    }

    fn connection_uris(&self, cluster: &Cluster, user: &str, database: &str) -> Vec<(&'static str, String)> {
        let members: Vec<String> = cluster.with(Role::Postgres).map(|host| host.endpoint(cluster.port)).collect();
        vec![(
            "Connect",
            format!("postgresql://{user}@{}/{database}?target_session_attrs=read-write", members.join(",")),
        )]
    }

    fn next_steps(&self, blueprint: &Blueprint, _all: &BTreeMap<String, Facts>) -> Vec<(&'static str, String)> {
        let Some(member) = blueprint.cluster.with(Role::Postgres).next() else { return Vec::new() };
        // Red Hat's sudo does not search its directory.
        let pghactl = if member.platform().installs_packages() { "pghactl" } else { PGHACTL };
        let login = format!("ssh {}@{}", member.ssh.user, member.address);
        vec![
            (
                "Status page",
                format!("https://{}/ui (`pgha-install monitoring` writes its password)", member.endpoint(REST_PORT)),
            ),
            ("Members", format!("{login} sudo {pghactl} list")),
            ("Agent", format!("{login} systemctl status pgha-agent")),
        ]
    }
}

fn state(host: &Host, facts: &Facts) -> State {
    if facts.is_primary() {
        State::Healthy("primary")
    } else if facts.is_standby_leader() {
        State::Healthy("standby leader")
    } else if facts.agent.get("replica") == Some(&200) {
        State::Healthy("standby")
    } else if upgrade_state::is_reserve(&host.name, [facts]) {
        State::Healthy("reserve")
    } else if host.tags.is_delayed() {
        if facts.agent.get("readiness") == Some(&200) {
            State::Healthy("delayed")
        } else {
            State::Unhealthy("not ready")
        }
    } else if host.tags.noloadbalance {
        State::Healthy("no reads")
    } else {
        State::Unhealthy("not ready")
    }
}

/// During a major upgrade a member may run another version than the inventory's, whose package is not probed.
fn version(cluster: &Cluster, facts: &Facts) -> Option<String> {
    match upgrade_state::of(facts).map(|state| state.active().identity.version) {
        Some(active) if active != cluster.version => Some(active.to_string()),
        _ => facts.packages.get(&cluster.version.server_package()).cloned(),
    }
}
