//! The plan: every difference between what is and what is wanted, in the order in which it goes away.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use serde::Serialize;

use crate::credentials::secrets::ROLES;
use crate::engine::defaults;
use crate::engine::legacy::{self, Order};
use crate::engine::removal;
use crate::engine::settings::{self, SettingChange};
use crate::host::content::Content;
use crate::host::ensemble::{Ensemble, Voters};
use crate::host::facts::Facts;
use crate::host::manifest::{self, Manifest};
use crate::host::operation::{Access, Operation, WriteFile};
use crate::inventory::Role;
use crate::inventory::model::{Database, Host, ZOOKEEPER_PORT};
use crate::resource::{Before, Change, ChangeKind, Danger};
use crate::roles::paths::SECRETS;
use crate::roles::templates::RenderError;
use crate::roles::{Blueprint, Phase, units};

/// Why there is no plan.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// What is wanted cannot be written down.
    #[error("{source}")]
    Render {
        /// On this host.
        host: String,
        /// Why.
        source: RenderError,
    },
    /// A member that does not answer could not log in to the others afterwards.
    #[error("changing passwords requires every member: one with the old passwords could no longer replicate")]
    PasswordsNeedAll {
        /// The member.
        host: String,
    },
    /// A member that does not answer counts its lease by the timing of before.
    #[error("changing `timing` requires every member: one with the old lease duration could become the leader")]
    TimingNeedsAll {
        /// The member.
        host: String,
    },
}

impl PlanError {
    /// The host that it is about.
    pub fn host(&self) -> &str {
        match self {
            Self::Render { host, .. } | Self::TimingNeedsAll { host } | Self::PasswordsNeedAll { host } => host,
        }
    }

    /// What to try.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Render { .. } => None,
            Self::PasswordsNeedAll { .. } => {
                Some("wait until the host is back, or run `pgha-install remove` if it is permanently lost")
            }
            Self::TimingNeedsAll { .. } => Some("wait until the host is back, or leave `timing` unchanged"),
        }
    }
}

/// All that is to be done.
#[derive(Debug, Clone, Serialize)]
pub struct Plan {
    /// On each host, in the order of the inventory.
    pub hosts: Vec<HostPlan>,
    /// On each host that leaves the cluster.
    pub leaving: Vec<HostPlan>,
    /// The cluster is paused while its members have different timings: one might be sure that a lease is over that lasts.
    pub pause: bool,
    /// ZooKeeper's ensemble gets other servers.
    pub ensemble: Option<EnsembleChange>,
    /// In the cluster's settings.
    pub settings: Vec<SettingChange>,
    /// During the upgrade from format 1, the primary is without a synchronous standby for a time.
    pub synchronous_gap: bool,
    /// Inside the database, whichever host is the primary by then.
    pub database: DatabasePlan,
}

/// Other servers for ZooKeeper's ensemble: the hosts, or addresses where the inventory has no such host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct EnsembleChange {
    /// The servers that vote.
    pub before: Vec<String>,
    /// The servers that are to.
    pub after: Vec<String>,
    /// The list no longer says where they take clients in clear: each has that from its own settings.
    pub unlists_clients: bool,
}

/// What is to be done on one host.
#[derive(Debug, Clone, Serialize)]
pub struct HostPlan {
    /// Name of the host.
    pub host: String,
    /// In order.
    pub items: Vec<Item>,
    /// What is written down there when all is done, where that is another than before. No change of its own.
    #[serde(skip)]
    pub manifest: Option<Change>,
}

/// One difference.
#[derive(Debug, Clone, Serialize)]
pub struct Item {
    /// When it is dealt with.
    pub phase: Phase,
    /// The resource.
    pub id: String,
    /// What is different, and what removes the difference.
    #[serde(flatten)]
    pub change: Change,
}

/// What is to be made inside the database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct DatabasePlan {
    /// Roles that own databases.
    pub owners: Vec<String>,
    /// Roles that get another password.
    pub passwords: Vec<String>,
    /// Members have others than the secrets file, and nobody has asked for that.
    pub other_passwords: bool,
    /// Databases.
    pub databases: Vec<Database>,
}

impl EnsembleChange {
    /// Compares the ensemble with the inventory; `None` where they agree, or where there is no ensemble.
    pub fn make(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Option<Self> {
        let Ensemble { voters: before, lists_clients, .. } = all.values().find_map(|facts| facts.ensemble.as_ref())?;
        let after = blueprint.voters(all);
        let name = |address: &String| {
            let host = blueprint.cluster.hosts.iter().find(|host| Voters::is_same(&host.cluster_address, address));
            host.map_or_else(|| address.clone(), |host| host.name.to_string())
        };
        let names = |voters: &Voters| voters.0.values().map(name).collect();
        let unlists_clients = *lists_clients;
        let differs = unlists_clients || *before != after;
        differs.then(|| Self { before: names(before), after: names(&after), unlists_clients })
    }
}

impl HostPlan {
    /// Compares what is wanted on a host with what is.
    pub fn make(blueprint: &Blueprint, host: &Host, all: &BTreeMap<String, Facts>) -> Result<Self, RenderError> {
        let unknown = Facts::default();
        let facts = all.get(host.name.as_str()).unwrap_or(&unknown);
        let steps = blueprint.steps(host, all)?;
        let resources = steps.iter().map(|step| (step.resource.id(), step.resource.digest())).collect();
        let kept = Manifest::of(facts);
        let access = legacy::kept(&blueprint.cluster, all);
        let wanted = Manifest::new(&blueprint.cluster, &blueprint.secrets, resources, access, defaults::revision(all))
            .remembering(&Manifest::all_of(facts));
        let mut before = Before::default();
        let mut items = Vec::new();
        let mut plan = |phase, id: String, change, before: &mut Before| {
            before.changed.insert(id.clone());
            items.push(Item { phase, id, change });
        };
        let server = format!("unit {}", units::ZOOKEEPER);
        let leaves =
            |manifest: &Manifest| manifest.resources.contains_key(&server) && !wanted.resources.contains_key(&server);
        // A run that was broken off may have left what no manifest has yet.
        let begun = Manifest::begun(facts).filter(|begun| kept.as_ref() != Some(begun));
        let known = |id: &str| {
            let sum = |of: &Option<Manifest>| of.as_ref().and_then(|of| of.resources.get(id).cloned());
            sum(&kept) == sum(&begun)
        };
        let unfinished = begun.iter().flat_map(|begun| begun.leftovers(&wanted)).filter(|(id, _)| !known(id));
        let leftovers = kept.iter().flat_map(|kept| kept.leftovers(&wanted)).chain(unfinished);
        if kept.as_ref().is_some_and(leaves) {
            // A server of the ensemble stays at work until the others do without it.
            let reload = ("systemd".to_owned(), Change::new(ChangeKind::Update, Operation::ReloadSystemd));
            for (id, change) in leftovers.chain([reload]) {
                plan(Phase::Cluster, id, change, &mut Before::default());
            }
        } else {
            for (id, change) in leftovers {
                plan(Phase::Prepare, id, change, &mut before);
            }
        }
        for step in steps {
            let id = step.resource.id();
            if let Some(change) = step.resource.diff(facts, &before) {
                plan(step.phase, id.clone(), change, &mut before);
            }
            before.digests.insert(id, step.resource.digest());
        }
        let manifest = (kept.as_ref() != Some(&wanted)).then(|| written(&wanted));
        Ok(Self { host: host.name.to_string(), items, manifest })
    }

    /// The same as the manifest, before anything is done: what a run that is broken off has left is known by it.
    pub(crate) fn begun(&self) -> Option<Change> {
        let Operation::WriteFile(manifest) = &self.manifest.as_ref()?.operation else { return None };
        let file = WriteFile { path: manifest::BEGUN.to_owned(), ..manifest.clone() };
        Some(Change::new(ChangeKind::Update, Operation::WriteFile(file)))
    }

    /// What belongs to one phase.
    pub fn in_phase(&self, phase: Phase) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(move |item| item.phase == phase)
    }

    /// Whether a service that runs is interrupted.
    pub fn interrupts(&self) -> bool {
        self.items.iter().any(|item| item.change.kind == ChangeKind::Restart)
    }
}

fn written(manifest: &Manifest) -> Change {
    let file = WriteFile {
        path: manifest::PATH.to_owned(),
        content: Content::new(manifest.text().into_bytes()),
        access: Access::new(0o600, "root", "root"),
        check: None,
        keep_old: false,
    };
    Change::new(ChangeKind::Update, Operation::WriteFile(file))
}

impl DatabasePlan {
    /// Compares the databases wanted with those that the primary, if there is one, has.
    pub fn make<'a>(blueprint: &Blueprint, facts: impl IntoIterator<Item = &'a Facts>, hosts: &[HostPlan]) -> Self {
        let cluster = &blueprint.cluster;
        let (mut passwords, mut other_passwords) = (blueprint.secrets.changed_roles(cluster), false);
        // Where members get others than they had, nobody knows which the database has.
        let secrets = format!("file {SECRETS}");
        let other = |item: &Item| item.id == secrets && item.change.kind == ChangeKind::Update;
        if hosts.iter().any(|host| host.items.iter().any(other)) {
            let missing = ROLES.iter().filter(|(role, _)| !passwords.iter().any(|known| known == role));
            let missing: Vec<String> = missing.map(|(role, _)| (*role).to_owned()).collect();
            other_passwords = !missing.is_empty();
            passwords.extend(missing);
        }
        let primary = facts.into_iter().find(|facts| facts.is_primary());
        let has_role = |name: &str| primary.is_some_and(|facts| facts.roles.contains(name));
        let has_database = |name: &str| primary.is_some_and(|facts| facts.databases.contains(name));
        Self {
            owners: cluster.owners().into_iter().filter(|owner| !has_role(owner)).map(str::to_owned).collect(),
            passwords,
            other_passwords,
            databases: cluster.databases.iter().filter(|database| !has_database(&database.name)).cloned().collect(),
        }
    }

    /// Whether there is nothing to make.
    pub fn is_empty(&self) -> bool {
        self.owners.is_empty() && self.passwords.is_empty() && self.databases.is_empty()
    }
}

impl Plan {
    /// Compares what is wanted with the hosts that answer.
    pub fn make(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Result<Self, PlanError> {
        let cluster = &blueprint.cluster;
        let answering = cluster.hosts.iter().filter(|host| all.contains_key(host.name.as_str()));
        let hosts: Vec<HostPlan> = answering
            .map(|host| {
                HostPlan::make(blueprint, host, all)
                    .map_err(|source| PlanError::Render { host: host.name.to_string(), source })
            })
            .collect::<Result<_, _>>()?;
        let leaving = blueprint.leaving.hosts.iter().filter_map(|host| {
            let changes = removal::changes(cluster, all.get(host.name.as_str())?, blueprint.leaving.with_data);
            let items = changes.into_iter().map(|(phase, id, change)| Item { phase, id, change }).collect();
            Some(HostPlan { host: host.name.to_string(), items, manifest: None })
        });
        let current = all.values().find_map(|facts| facts.settings.as_ref());
        let named = current.into_iter().flat_map(|config| settings::changes(cluster, config));
        let (alive, paused) = (all.values().any(Facts::is_in_use), all.values().any(|facts| facts.paused));
        let differs = all.values().any(|facts| blueprint.changes_timing(facts));
        let silent = cluster.with(Role::Postgres).find(|member| !all.contains_key(member.name.as_str()));
        if let Some(silent) = silent.filter(|_| alive && differs) {
            return Err(PlanError::TimingNeedsAll { host: silent.name.to_string() });
        }
        let database = DatabasePlan::make(blueprint, all.values(), &hosts);
        let own = |role: &String| ROLES.iter().any(|(own, _)| role == own);
        let silent = cluster.with(Role::Postgres).find(|member| !all.contains_key(member.name.as_str()));
        if let Some(silent) = silent.filter(|_| alive && database.passwords.iter().any(own)) {
            return Err(PlanError::PasswordsNeedAll { host: silent.name.to_string() });
        }
        // The pause of a run that was broken off is ended by this one; a person's own stays.
        let left = all.values().any(|facts| facts.files.contains_key(manifest::PAUSED));
        Ok(Self {
            hosts,
            leaving: leaving.collect(),
            pause: (left && paused) || (alive && differs && !paused),
            ensemble: EnsembleChange::make(blueprint, all).filter(|_| !cluster.hosts.is_empty()),
            settings: named.chain(defaults::changes(cluster, all)).collect(),
            synchronous_gap: Order::of(cluster, all).has_gap,
            database,
        })
    }

    /// A plan that is about hosts alone.
    pub(crate) fn of_hosts(hosts: Vec<HostPlan>) -> Self {
        let database = DatabasePlan::default();
        Self {
            hosts,
            leaving: Vec::new(),
            pause: false,
            ensemble: None,
            settings: Vec::new(),
            synchronous_gap: false,
            database,
        }
    }

    /// All hosts that it is about.
    fn all(&self) -> impl Iterator<Item = &HostPlan> {
        self.hosts.iter().chain(&self.leaving)
    }

    /// How many differences there are.
    pub fn changes(&self) -> usize {
        self.all().map(|host| host.items.len()).sum::<usize>()
            + usize::from(self.ensemble.is_some())
            + self.settings.len()
            + self.database.owners.len()
            + self.database.passwords.len()
            + self.database.databases.len()
    }

    /// The same on one host.
    pub(crate) fn changes_on(&self, host: &str) -> usize {
        self.all().filter(|plan| plan.host == host).map(|plan| plan.items.len()).sum()
    }

    /// What somebody should be asked about first; `alive` says whether a cluster is running.
    pub fn dangers(&self, alive: bool) -> Vec<String> {
        let mut dangers = Vec::new();
        if self.hosts.is_empty() && !self.leaving.is_empty() {
            dangers.push("the cluster will be destroyed: no hosts remain".to_owned());
        }
        for plan in self.all() {
            for item in &plan.items {
                match &item.change.danger {
                    Some(Danger::Loss(text)) => dangers.push(format!("{}: {text}", plan.host)),
                    Some(Danger::Disturbance(text)) if alive => dangers.push(format!("{}: {text}", plan.host)),
                    _ => {}
                }
            }
        }
        if self.database.other_passwords {
            dangers.push(
                "the members' passwords differ from the secrets file and will be overwritten: check that the file is not an outdated copy".to_owned(),
            );
        }
        let owners = self.database.passwords.iter().filter(|role| ROLES.iter().all(|(own, _)| own != role));
        dangers.extend(
            owners.map(|owner| format!("the password of {owner} will change: its clients need the new one to connect")),
        );
        if self.synchronous_gap {
            dangers.push(
                "until the primary and a standby are both upgraded, there may be no synchronous standby and no automatic \
                 failover; in strict mode commits wait for that time"
                    .to_owned(),
            );
        }
        if self.pause {
            dangers.push(
                "the cluster is paused until all members have the new timing: there is no automatic failover during that time".to_owned(),
            );
        }
        let named = self.settings.iter().filter(|change| !change.former_default);
        dangers.extend(named.map(|SettingChange { name, before, after, .. }| {
            format!("{name} will change from {before} to {after}: remove it from the inventory to keep the cluster's current value")
        }));
        dangers
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for host in self.all().filter(|host| !host.items.is_empty()) {
            writeln!(f, "{}:", host.host)?;
            for item in &host.items {
                let sign = match item.change.kind {
                    ChangeKind::Create => '+',
                    ChangeKind::Update => '~',
                    ChangeKind::Remove => '-',
                    ChangeKind::Restart => '!',
                };
                writeln!(f, "  {sign} {}", item.change.summary)?;
                for line in &item.change.detail {
                    writeln!(f, "      {line}")?;
                }
            }
        }
        if self.pause {
            writeln!(
                f,
                "The cluster is paused until all members have the new timing: there is no automatic failover during that time."
            )?;
        }
        if let Some(EnsembleChange { before, after, unlists_clients }) = &self.ensemble {
            writeln!(f, "ensemble:")?;
            if before != after {
                writeln!(f, "  ~ reconfigure the ZooKeeper ensemble")?;
                writeln!(f, "      -{}\n      +{}", before.join(", "), after.join(", "))?;
            }
            if *unlists_clients {
                writeln!(f, "  ~ move port {ZOOKEEPER_PORT} from the ensemble configuration to each server's own")?;
            }
        }
        if !self.settings.is_empty() {
            writeln!(f, "cluster:")?;
            for SettingChange { name, before, after, former_default } in &self.settings {
                let why = if *former_default {
                    " (a former default of pgha; set it in the inventory to keep it)"
                } else {
                    ""
                };
                writeln!(f, "  ~ change {name}{why}\n      -{before}\n      +{after}")?;
            }
        }
        if !self.database.is_empty() {
            writeln!(f, "database:")?;
            for owner in &self.database.owners {
                writeln!(f, "  + create role {owner}")?;
            }
            for role in &self.database.passwords {
                writeln!(f, "  ~ set the password of {role}; the old one stops working")?;
            }
            for database in &self.database.databases {
                writeln!(f, "  + create database {} owned by {}", database.name, database.owner)?;
            }
        }
        let hosts = self.all().filter(|host| !host.items.is_empty()).count();
        let mut total = String::new();
        match self.changes() {
            0 => total.push_str("Nothing to change."),
            changes => {
                let word =
                    |count: usize, one: &str| if count == 1 { format!("1 {one}") } else { format!("{count} {one}s") };
                total.push_str(&word(changes, "change"));
                if hosts > 0 {
                    write!(total, " on {}", word(hosts, "host"))?;
                }
                total.push('.');
            }
        }
        writeln!(f, "{total}")
    }
}
