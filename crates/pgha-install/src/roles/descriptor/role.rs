//! The trait through which the installer learns everything about a role.

use std::collections::BTreeMap;

use super::credential::Credential;
use super::findings::Findings;
use super::port::Port;
use super::rollout::{HealthCheck, Importance};
use super::service::{Interruption, Refresh, Service};
use super::status::StatusColumn;
use crate::credentials::pki::Subject;
use crate::host::facts::{Facts, Probes};
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};
use crate::roles::blueprint::{Blueprint, HostContext};
use crate::roles::steps::StepBuilder;
use crate::roles::template::RenderError;

/// A role. The first six methods are required; the defaults of the others declare nothing.
pub trait Descriptor: Sync {
    /// The inventory roles that bring it to a host. Its own comes first.
    fn inventory_roles(&self) -> &'static [Role];

    /// Within a phase, a host installs and restarts its roles in ascending order of this number.
    fn start_order(&self) -> u8;

    /// The unit that shows that the role is installed on a host, or running there.
    fn main_unit(&self) -> &'static str;

    /// Its long-running units, for `status`, maintenance, sudoers and removal.
    fn services(&self) -> &'static [Service];

    /// The packages to install, and to keep current with `upgrade`.
    fn packages(&self, cluster: &Cluster) -> Vec<String>;

    /// Adds its users, files, units and commands.
    fn resources(&self, context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError>;

    /// The inventory role under which `status` reports it.
    fn own_role(&self) -> Option<Role> {
        self.inventory_roles().first().copied()
    }

    /// Whether `host` has one of its inventory roles.
    fn is_assigned_to(&self, host: &Host) -> bool {
        self.inventory_roles().iter().any(|role| host.has(*role))
    }

    /// Whether it is installed on `host`. Override this if an inventory key turns the role on.
    fn runs_on(&self, _cluster: &Cluster, host: &Host) -> bool {
        self.is_assigned_to(host)
    }

    /// The ports on which it listens, for the firewall, the preflight checks and `check`.
    fn ports(&self, _cluster: &Cluster, _host: &Host) -> Vec<Port> {
        Vec::new()
    }

    /// nftables rules for its traffic other than TCP.
    fn firewall_rules(&self, _cluster: &Cluster) -> Vec<String> {
        Vec::new()
    }

    /// The certificates to issue for it, on all hosts.
    fn certificates(&self, _cluster: &Cluster) -> Vec<Subject> {
        Vec::new()
    }

    /// Its copies of credentials. If the originals are missing, the installer refuses to run, and `reclaim` reads these.
    fn credential_files(&self) -> &'static [(Credential, &'static str)] {
        &[]
    }

    /// Requests facts beyond those of its resources. Called for every host, because a host may have lost the role.
    fn probe(&self, _blueprint: &Blueprint, _host: &Host, _probes: &mut Probes) {}

    /// Preflight checks of one host on which it runs.
    fn check_host(&self, _blueprint: &Blueprint, _host: &Host, _facts: &Facts, _findings: &mut Findings) {}

    /// Preflight checks that compare hosts, or the inventory with the existing cluster.
    fn check_cluster(&self, _blueprint: &Blueprint, _all: &BTreeMap<String, Facts>, _findings: &mut Findings) {}

    /// Problems that do not block a run but endanger the cluster. Both the preflight checks and `status` report them.
    fn warnings(&self, _cluster: &Cluster, _all: &BTreeMap<String, Facts>) -> Vec<String> {
        Vec::new()
    }

    /// The directory whose fsync latency `check` measures.
    fn fsync_directory(&self) -> Option<&'static str> {
        None
    }

    /// What its hosts must pass after a change.
    fn health_check(&self) -> Option<HealthCheck> {
        None
    }

    /// Why `host` should come late in a rolling change. Called for every host.
    fn importance(&self, _host: &Host, _facts: &Facts) -> Vec<Importance> {
        Vec::new()
    }

    /// Whether the other hosts must be reconfigured before a host can start this role for the first time.
    fn joins_last(&self) -> bool {
        false
    }

    /// Its columns in `status`.
    fn status_columns(&self) -> &'static [StatusColumn] {
        &[]
    }

    /// The start time of the newest backup that it stores on this host, for `status`.
    fn last_backup(&self, _cluster: &Cluster, _facts: &Facts) -> Option<String> {
        None
    }

    /// How maintenance treats its services if the operator has not selected roles.
    fn refresh(&self, _cluster: &Cluster) -> Refresh {
        Refresh::Restart
    }

    /// How an interruption affects users, if the operator should confirm it first.
    fn impact(&self, _of: Interruption<'_>, _cluster: &Cluster, _facts: &Facts) -> Option<String> {
        None
    }

    /// The directories that `remove` and `destroy` delete only on request.
    fn data_directories(&self, _cluster: &Cluster, _facts: &Facts) -> Vec<String> {
        Vec::new()
    }

    /// The directories that removal always deletes, with their contents.
    fn runtime_directories(&self) -> &'static [&'static str] {
        &[]
    }

    /// Whether `replace` adds the new host to the role before it takes the old host out.
    fn overlaps_during_replacement(&self) -> bool {
        false
    }

    /// What the operator should know when host `new` replaces `old`.
    fn replacement_notice(&self, _old: &Host, _new: &str) -> Option<String> {
        None
    }

    /// Labelled connection URIs for `user` and `database`. The first role in start order that has any is shown.
    fn connection_uris(&self, _cluster: &Cluster, _user: &str, _database: &str) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    /// Labelled addresses and commands to show after an installation.
    fn next_steps(&self, _blueprint: &Blueprint, _all: &BTreeMap<String, Facts>) -> Vec<(&'static str, String)> {
        Vec::new()
    }
}
