//! Combines the changes of all hosts, the ensemble, the settings and the databases into one plan.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use pgha_core::types::name::NodeName;

use serde::Serialize;

use super::database::DatabasePlan;
use super::ensemble::EnsembleChange;
use super::error::PlanError;
use super::host::{HostPlan, Item};
use crate::credentials::secrets::ROLES;
use crate::engine::removal;
use crate::host::facts::Facts;
use crate::host::manifest;
use crate::roles::cluster_settings::{self, SettingChange};
use crate::roles::cluster_settings::{defaults, strict};
use crate::roles::{Blueprint, changes_timing, compare_lease, migration, registry, upgrade_state};

/// All changes of one pass.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct Plan {
    /// What clients will notice, and what is lost. A run prompts with the same list.
    pub notices: Vec<String>,
    /// Those of the notices that belong to no single change.
    #[serde(skip)]
    pub disturbances: Vec<String>,
    /// On each host, in the order of the inventory.
    pub hosts: Vec<HostPlan>,
    /// On each host that leaves the cluster.
    pub leaving: Vec<HostPlan>,
    /// Whether to pause the cluster while members have different timings, in which one could consider a valid lease expired.
    pub pause: bool,
    /// The primary, and how its new lease compares with its current one.
    #[serde(skip)]
    pub lease_change: Option<(String, Ordering)>,
    /// The reconfiguration of ZooKeeper.
    pub ensemble: Option<EnsembleChange>,
    /// In the cluster's settings.
    pub settings: Vec<SettingChange>,
    /// The run stops all members and ZooKeeper, to migrate them from a version before 1.0.
    #[serde(skip)]
    pub stops_cluster: bool,
    /// Inside the database, whichever host is the primary by then.
    pub database: DatabasePlan,
}

impl Plan {
    /// Compares the desired state with the facts of the reachable hosts.
    pub fn make(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Result<Self, PlanError> {
        let cluster = &blueprint.cluster;
        let stops_cluster = migration::is_needed(cluster, all);
        let stopped = stops_cluster.then(|| migration::stopped(all));
        let reachable = cluster.hosts.iter().filter(|host| all.contains_key(host.name.as_str()));
        let hosts: Vec<HostPlan> = reachable
            .map(|host| {
                HostPlan::make(blueprint, host, stopped.as_ref().unwrap_or(all))
                    .map_err(|source| PlanError::Render { host: host.name.to_string(), source })
            })
            .collect::<Result<_, _>>()?;
        let leaving = blueprint.leaving.hosts.iter().filter_map(|host| {
            let changes = removal::changes(cluster, host, all.get(host.name.as_str())?, blueprint.leaving.with_data);
            let items = changes.into_iter().map(|(phase, id, change)| Item { phase, id, change }).collect();
            Some(HostPlan { host: host.name.to_string(), items, manifest: None, begun: None })
        });
        let current = all.values().find_map(|facts| facts.settings.as_ref());
        let named = current.into_iter().flat_map(|config| cluster_settings::changes(cluster, config));
        let runs = |name: &NodeName| all.contains_key(name.as_str()) && !upgrade_state::is_reserve(name, all.values());
        let strict = current.map(|config| strict::changes(cluster, config, |host| runs(&host.name)));
        let primary = all.iter().find(|(_, facts)| facts.is_primary());
        let (alive, paused) = (all.values().any(Facts::is_in_use), all.values().any(|facts| facts.paused));
        let differs = !stops_cluster && all.values().any(|facts| changes_timing(blueprint, facts));
        let unreachable = cluster.members().find(|member| !all.contains_key(member.name.as_str()));
        if let Some(unreachable) = unreachable.filter(|_| alive && differs) {
            return Err(PlanError::TimingNeedsAll { host: unreachable.name.to_string() });
        }
        let database = DatabasePlan::make(blueprint, all, &hosts);
        let own = |role: &String| ROLES.iter().any(|(own, _)| role == own);
        if let Some(unreachable) = unreachable.filter(|_| alive && database.passwords.iter().any(own)) {
            return Err(PlanError::PasswordsNeedAll { host: unreachable.name.to_string() });
        }
        // This run ends a pause that an interrupted run has left, but not an operator's pause.
        let left = all.values().any(|facts| facts.files.contains_key(manifest::PAUSED));
        let mut plan = Self {
            notices: Vec::new(),
            disturbances: registry::ALL.iter().flat_map(|role| role.restarts().notices(blueprint, all)).collect(),
            hosts,
            leaving: leaving.collect(),
            pause: (left && paused) || (alive && differs && !paused),
            lease_change: primary.map(|(name, facts)| (name.clone(), compare_lease(blueprint, facts))),
            ensemble: EnsembleChange::make(blueprint, all).filter(|_| !cluster.hosts.is_empty()),
            settings: named.chain(defaults::changes(cluster, all)).chain(strict.unwrap_or_default()).collect(),
            stops_cluster,
            database,
        };
        plan.notices = plan.dangers(alive);
        Ok(plan)
    }

    /// A plan that changes only hosts.
    pub(crate) fn of_hosts(hosts: Vec<HostPlan>) -> Self {
        let database = DatabasePlan::default();
        Self {
            notices: Vec::new(),
            disturbances: Vec::new(),
            hosts,
            leaving: Vec::new(),
            pause: false,
            lease_change: None,
            ensemble: None,
            settings: Vec::new(),
            stops_cluster: false,
            database,
        }
    }

    /// The plans of all hosts, including those that leave.
    pub(super) fn all(&self) -> impl Iterator<Item = &HostPlan> {
        self.hosts.iter().chain(&self.leaving)
    }

    /// The number of changes.
    pub fn changes(&self) -> usize {
        self.all().map(|host| host.items.len()).sum::<usize>()
            + usize::from(self.ensemble.is_some())
            + self.settings.len()
            + self.database.changes()
    }

    /// Whether it changes more than the inventory's roles and databases, which cannot affect archiving or ZooKeeper.
    pub(crate) fn changes_services(&self) -> bool {
        self.changes() > self.database.objects.len()
    }

    /// The number of changes on one host.
    pub(crate) fn changes_on(&self, host: &str) -> usize {
        self.all().filter(|plan| plan.host == host).map(|plan| plan.items.len()).sum()
    }
}
