//! What each role puts on a host: from cluster, host and facts to resources in order.

mod addresses;
mod base;
pub mod binaries;
mod blueprint;
mod certificates;
mod encryption;
pub(crate) mod firewall;
mod haproxy;
mod installed;
mod pgbackrest;
mod postgres;
mod steps;
pub mod templates;
mod zookeeper;

use crate::roles::postgres::hba;
use crate::roles::postgres::parameters;
use std::collections::BTreeMap;

pub use blueprint::Blueprint;
use blueprint::HostContext;
use encryption::Stage;
pub use haproxy::HAPROXY_DEFAULTS;
pub(crate) use haproxy::has_stats_tls;
pub(crate) use installed::had;
pub(crate) use pgbackrest::{last_backup, passphrase};
pub(crate) use postgres::hba::obstacle as hba_obstacle;
use steps::StepBuilder;
pub use steps::{Phase, Step};
pub(crate) use zookeeper::knows_ensemble;

use pgha_core::config::Config;

use crate::host::ensemble::Voters;
use crate::host::facts::{Facts, Probes};
use crate::host::manifest::{self, PAUSED};
use crate::host::run_log;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};
use crate::roles::templates::RenderError;

/// Names of the units that roles run.
pub mod units {
    pub(crate) use super::firewall::UNIT as FIREWALL;
    pub(crate) use super::haproxy::UNIT as HAPROXY;
    pub(crate) use super::installed::{SERVER as ZOOKEEPER, UNIT as AGENT};
    pub(crate) use super::pgbackrest::UNIT as PGBACKREST;
    pub(crate) use super::postgres::{GUARD, POSTGRES};
}

/// Files by which a host shows what it belongs to.
pub(crate) mod paths {
    pub(crate) use super::certificates::AUTHORITY;
    pub(crate) use super::installed::CONFIG;
    #[cfg(test)]
    pub(crate) use super::installed::SERVER_STATE;
    pub(crate) use super::pgbackrest::{AUTHORITY as ARCHIVE_AUTHORITY, newest_backup};
    pub(crate) use super::postgres::{PGHACTL, RUN, SECRETS};
    pub(crate) use super::zookeeper::AUTHORITY as ENSEMBLE_AUTHORITY;
}

/// Directories with databases, backups and the like, on a host that has certain units.
pub(crate) fn data(cluster: &Cluster, facts: &Facts, has: impl Fn(&str) -> bool) -> Vec<String> {
    let mut paths = Vec::new();
    if has(units::AGENT) {
        // It may be a link to a place elsewhere.
        let real =
            facts.data_dir.as_ref().map(|dir| dir.path.clone()).filter(|path| !path.starts_with(&cluster.data_dir()));
        paths.extend([cluster.data_dir()].into_iter().chain(real));
        paths.extend(cluster.wal_dir.iter().chain(&cluster.tablespaces).cloned());
        paths.push(postgres::STATE.to_owned());
    }
    if has(units::ZOOKEEPER) {
        paths.push(zookeeper::DATA.to_owned());
    }
    if has(pgbackrest::TIMER) {
        paths.extend(pgbackrest::data(cluster.name.as_str()));
    }
    paths
}

impl Blueprint {
    /// The resources of a host, in order.
    pub fn steps(&self, host: &Host, all: &BTreeMap<String, Facts>) -> Result<Vec<Step>, RenderError> {
        let mut steps = StepBuilder::default();
        let unknown = Facts::default();
        let facts = all.get(host.name.as_str()).unwrap_or(&unknown);
        let context = HostContext { blueprint: self, cluster: &self.cluster, host, facts, all };
        base::add(&context, &mut steps);
        firewall::add(&context, &mut steps);
        if host.has(Role::Zookeeper) {
            zookeeper::add(&context, &mut steps)?;
        }
        if host.has(Role::Haproxy) {
            haproxy::add(&context, &mut steps)?;
        }
        pgbackrest::add(&context, &mut steps)?;
        if host.has(Role::Postgres) {
            postgres::add(&context, &mut steps)?;
            parameters::add(&context, &mut steps);
        }
        Ok(steps.finish())
    }

    /// Settings of a member that become different, and for which its Postgres has to be restarted.
    pub fn awaiting_restart(&self, host: &Host, all: &BTreeMap<String, Facts>) -> Result<Vec<String>, RenderError> {
        let Some(facts) = all.get(host.name.as_str()).filter(|_| host.has(Role::Postgres)) else {
            return Ok(Vec::new());
        };
        postgres::awaiting_restart(&HostContext { blueprint: self, cluster: &self.cluster, host, facts, all })
    }

    /// Access rules of the inventory that do not do what they seem to.
    pub fn access_warnings(&self, all: &BTreeMap<String, Facts>) -> Vec<String> {
        hba::warnings(&self.cluster, all)
    }

    /// ZooKeeper's servers, as the inventory has them.
    pub fn voters(&self, all: &BTreeMap<String, Facts>) -> Voters {
        zookeeper::voters(&self.cluster, all)
    }

    /// Whether agents are to come to ZooKeeper's servers by the port for certificates from this pass on.
    pub(crate) fn changes_port(&self, all: &BTreeMap<String, Facts>) -> bool {
        Stage::next(&self.cluster, all) == Stage::Spoken
    }

    /// What one pass over the hosts begins and another one has to finish.
    pub fn left_for_later(&self, all: &BTreeMap<String, Facts>) -> Option<&'static str> {
        let on_the_way = Stage::next(&self.cluster, all) < Stage::Required;
        let servers = on_the_way.then_some("ZooKeeper and its clients switch to mutual TLS, one step per pass");
        servers.or_else(|| certificates::left_for_later(&self.cluster, all))
    }

    /// Whether a member counts its lease by other timings than the inventory has.
    pub fn changes_timing(&self, facts: &Facts) -> bool {
        let text = facts.files.get(paths::CONFIG).and_then(|file| file.text.as_ref());
        let config = text.and_then(|text| Config::parse(text).ok());
        config.is_some_and(|config| config.timing() != self.cluster.timing())
    }

    /// What to ask a host for.
    pub fn probes(&self, host: &Host) -> Result<Probes, RenderError> {
        let leaves = self.leaving.has(host);
        let member = host.has(Role::Postgres) || leaves;
        let mut probes = Probes {
            port: member.then_some(self.cluster.port),
            data_dir: member.then(|| self.cluster.data_dir()),
            ..Probes::default()
        };
        if host.has(Role::Postgres) {
            // Those with a dot belong to libraries.
            probes.parameters.extend(self.cluster.parameters.keys().filter(|name| !name.contains('.')).cloned());
        }
        let steps = if leaves { Vec::new() } else { self.steps(host, &BTreeMap::new())? };
        for step in steps {
            step.resource.probe(&mut probes);
        }
        probes.files.extend([manifest::PATH, PAUSED, installed::SERVER_STATE].map(str::to_owned));
        probes.files.extend([manifest::BEGUN.to_owned(), run_log::path()]);
        probes.shown.extend([manifest::PATH, installed::SERVER_STATE].map(str::to_owned));
        probes.shown.extend([manifest::BEGUN.to_owned(), run_log::path()]);
        // Whatever the inventory says of the host now.
        probes.units.extend([units::AGENT, units::POSTGRES, units::ZOOKEEPER].map(str::to_owned));
        Ok(probes)
    }
}
