//! Plans the maintenance of installed hosts: service restarts, reboots and minor package upgrades.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use pgha_inventory::Role;
use pgha_inventory::model::{Cluster, Host};

use crate::engine::plan::{HostPlan, Item, Plan};
use crate::engine::workflow::{Evidence, Step};
use crate::host::facts::Facts;
use crate::host::operation::Operation;
use crate::resource::{Change, ChangeKind, Danger};
use crate::roles::descriptor::{Interruption, Refresh, Service};
use crate::roles::{Descriptor, Phase, registry};

/// The ID of the reboot.
pub(crate) const REBOOT: &str = "reboot";
/// The ID of the package upgrade.
pub(crate) const PACKAGES: &str = "packages";
/// How long a restart may take without any progress.
const RESTART_TIMEOUT: Duration = Duration::from_secs(300);

/// The kinds of maintenance, one per verb.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Restart,
    /// `only_needed` skips the hosts that have no pending kernel or library update.
    Reboot {
        only_needed: bool,
    },
    /// Upgrades packages and restarts the services that use them.
    Upgrade,
}

/// A maintenance operation, and the hosts and roles that it is limited to.
#[derive(Debug, Clone)]
pub(crate) struct Maintenance {
    pub(crate) kind: Kind,
    /// Empty for all hosts.
    pub(crate) hosts: Vec<String>,
    /// Empty for all roles.
    pub(crate) roles: BTreeSet<Role>,
}

/// A package that has a newer version.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PackageUpgrade {
    name: String,
    installed: String,
    candidate: String,
}

/// The updates that are available on a host, or installed but not in effect yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct UpdateStatus {
    upgrades: Vec<PackageUpgrade>,
    /// Units whose files were replaced since they were started.
    stale: BTreeSet<String>,
    reboot_required: bool,
    boot_id: Option<String>,
}

/// Prints the input of [`UpdateStatus::parse`]. It expects `$units`.
pub(crate) const SCRIPT: &str = include_str!("../../host/scripts/maintenance.sh");

impl UpdateStatus {
    /// Parses the output of [`SCRIPT`].
    pub(crate) fn parse(text: &str) -> Self {
        let mut updates = Self::default();
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            match words.as_slice() {
                ["stale", unit] => _ = updates.stale.insert((*unit).to_owned()),
                ["reboot"] => updates.reboot_required = true,
                ["boot_id", id] => updates.boot_id = Some((*id).to_owned()),
                // `Inst haproxy [2.6.12-1] (2.6.12-2 Debian:12/stable [amd64])`
                ["Inst", name, installed, candidate, ..] if installed.starts_with('[') => {
                    updates.upgrades.push(PackageUpgrade {
                        name: (*name).to_owned(),
                        installed: installed.trim_matches(['[', ']']).to_owned(),
                        candidate: candidate.trim_start_matches('(').to_owned(),
                    });
                }
                _ => {}
            }
        }
        updates
    }

    /// The packages that have a newer version.
    pub(crate) fn upgraded_packages(&self) -> Vec<String> {
        self.upgrades.iter().map(|it| it.name.clone()).collect()
    }

    /// The newer version of each of them.
    pub(crate) fn candidates(&self) -> BTreeMap<String, String> {
        self.upgrades.iter().map(|it| (it.name.clone(), it.candidate.clone())).collect()
    }

    /// Whether a unit runs with files that were replaced.
    pub(crate) fn is_stale(&self, unit: &str) -> bool {
        self.stale.contains(unit)
    }
}

impl Maintenance {
    /// Whether the command line selects this host.
    pub(crate) fn selects(&self, host: &Host) -> bool {
        self.hosts.is_empty() || self.hosts.iter().any(|name| name == host.name.as_str())
    }

    /// The changes on each selected host that is reachable, in inventory order.
    pub(crate) fn plan(
        &self,
        cluster: &Cluster,
        all: &BTreeMap<String, Facts>,
        updates: &BTreeMap<String, UpdateStatus>,
    ) -> Plan {
        let nothing = UpdateStatus::default();
        let known = cluster.hosts.iter().filter(|host| self.selects(host));
        let hosts = known.filter_map(|host| {
            let facts = all.get(host.name.as_str())?;
            let updates = updates.get(host.name.as_str()).unwrap_or(&nothing);
            Some(HostPlan {
                host: host.name.to_string(),
                items: self.items(cluster, host, facts, updates),
                manifest: None,
                begun: None,
            })
        });
        Plan::of_hosts(hosts.collect())
    }

    /// The workflow step that applies the plan of one host. A host is not skipped if it needs the restart again because of
    /// an update since the interrupted run.
    pub(crate) fn step(&self, plan: &HostPlan, updates: Option<&UpdateStatus>) -> Step<String> {
        let (verb, is_due, marker) = if matches!(self.kind, Kind::Reboot { .. }) {
            let boot_id = updates.and_then(|updates| updates.boot_id.clone());
            ("reboot", updates.is_some_and(|updates| updates.reboot_required), boot_id)
        } else {
            let mut units = plan.items.iter().filter_map(|item| item.change.operation.journal());
            ("restart", units.any(|unit| updates.is_some_and(|updates| updates.is_stale(unit))), None)
        };
        let evidence = if is_due { Evidence::Incomplete } else { Evidence::Unknown };
        Step { marker, ..Step::new(format!("{verb} {}", plan.host), plan.host.clone(), evidence) }
    }

    fn items(&self, cluster: &Cluster, host: &Host, facts: &Facts, updates: &UpdateStatus) -> Vec<Item> {
        let mut items = Vec::new();
        let mut add = |phase, id: &str, change| items.push(Item { phase, id: id.to_owned(), change });
        let roles: Vec<_> = registry::in_start_order().into_iter().filter(|role| role.is_assigned_to(host)).collect();
        let impacts = |of| roles.iter().filter_map(move |role| role.restarts().impact(of, cluster, facts));
        let impact = |of| disturbance(impacts(of));
        if let Kind::Reboot { only_needed } = self.kind {
            if updates.reboot_required || !only_needed {
                let reboot = Change::new(ChangeKind::Restart, Operation::Reboot);
                add(Phase::Ensemble, REBOOT, reboot.with_danger(impact(Interruption::Reboot)));
            }
            return items;
        }
        let upgrades = self.kind == Kind::Upgrade;
        if upgrades && !updates.upgrades.is_empty() {
            let detail = updates
                .upgrades
                .iter()
                .flat_map(|it| [format!("-{} {}", it.name, it.installed), format!("+{} {}", it.name, it.candidate)]);
            let names = updates.upgrades.iter().map(|it| it.name.clone()).collect();
            let danger = disturbance(updates.upgrades.iter().flat_map(|it| impacts(Interruption::Upgrade(&it.name))));
            let upgrade = Change::new(ChangeKind::Restart, Operation::UpgradePackages { names });
            let upgrade = upgrade.with_detail(detail.collect()).with_danger(danger);
            add(Phase::Prepare, PACKAGES, upgrade);
        }
        let is_due = |service: &&Service| {
            let is_upgraded = updates.upgrades.iter().any(|it| (service.restart_for)(cluster, &it.name));
            facts.runs(service.unit) && (!upgrades || is_upgraded || updates.is_stale(service.unit))
        };
        let selected = roles.iter().filter(|role| self.selects_role(**role, host));
        let mut due: Vec<(&Service, Refresh)> = Vec::new();
        for role in selected {
            let refresh = if self.roles.is_empty() { role.restarts().refresh(cluster) } else { Refresh::Restart };
            due.extend(role.services().iter().filter(is_due).map(|service| (service, refresh)));
        }
        due.retain(|(_, refresh)| *refresh != Refresh::OnRequest);
        due.sort_by_key(|(service, _)| service.phase);
        for (&Service { unit, phase, managed, .. }, refresh) in due {
            if refresh == Refresh::Reload {
                // systemctl does not wait for the reloads that it propagates, unless they are named, too.
                let dependents = format!("$(systemctl show --property=PropagatesReloadTo --value {unit})");
                let command = format!("systemctl try-reload-or-restart {unit} {dependents}");
                let reload = restart_change(&format!("reload {unit}"), command, unit);
                add(phase, &format!("unit {unit}"), reload);
                continue;
            }
            let (id, restart) = match managed {
                Some(managed) => {
                    (managed.id.to_owned(), restart_change(managed.summary, (managed.command)(host), unit))
                }
                None => (
                    format!("unit {unit}"),
                    restart_change(&format!("restart {unit}"), format!("systemctl restart {unit}"), unit),
                ),
            };
            add(phase, &id, restart.with_danger(impact(Interruption::Restart(unit))));
        }
        items
    }

    /// Whether the command line selects an inventory role through which `host` has `role`.
    fn selects_role(&self, role: &dyn Descriptor, host: &Host) -> bool {
        self.roles.is_empty() || role.inventory_roles().iter().any(|role| host.has(*role) && self.roles.contains(role))
    }
}

/// The unit that a plan item restarts through its supervisor, which is how PostgreSQL is restarted.
pub(crate) fn managed_unit(item: &Item) -> Option<&'static str> {
    let mut services = registry::services();
    services.find(|service| service.managed.is_some_and(|restart| restart.id == item.id)).map(|service| service.unit)
}

/// One change can interrupt several roles of a host.
fn disturbance(impacts: impl Iterator<Item = String>) -> Option<Danger> {
    impacts.reduce(|all, next| format!("{all}; {next}")).map(Danger::Disturbance)
}

fn restart_change(summary: &str, script: String, unit: &str) -> Change {
    let (summary, unit) = (summary.to_owned(), Some(unit.to_owned()));
    Change::new(ChangeKind::Restart, Operation::RunScript { summary, script, unit, timeout: RESTART_TIMEOUT })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::UnitFact;

    fn summaries(maintenance: &Maintenance, cluster: &Cluster, updates: UpdateStatus) -> Vec<String> {
        let mut facts = Facts::default();
        for service in registry::services() {
            facts
                .units
                .insert(service.unit.to_owned(), UnitFact { active: "active".to_owned(), ..UnitFact::default() });
        }
        let all = cluster.hosts.iter().map(|host| (host.name.to_string(), facts.clone())).collect();
        let updates = [("a".to_owned(), updates)].into();
        let plan = maintenance.plan(cluster, &all, &updates);
        let items = plan
            .hosts
            .iter()
            .flat_map(|host| host.items.iter().map(|item| format!("{} {}", host.host, item.change.summary)));
        items.collect()
    }

    #[test]
    fn a_host_is_not_skipped_if_an_update_needs_the_restart_again() {
        let change = restart_change("restart", String::new(), "haproxy.service");
        let items = vec![Item { phase: Phase::Services, id: String::new(), change }];
        let plan = HostPlan { host: "a".to_owned(), items, manifest: None, begun: None };
        let step = |kind, output: &str| {
            let maintenance = Maintenance { kind, hosts: Vec::new(), roles: BTreeSet::new() };
            let step = maintenance.step(&plan, Some(&UpdateStatus::parse(output)));
            (step.evidence, step.marker)
        };
        let (reboot, boot_id) = (Kind::Reboot { only_needed: false }, Some("7".to_owned()));
        assert_eq!(step(Kind::Restart, "stale other.service\nreboot\nboot_id 7"), (Evidence::Unknown, None));
        assert_eq!(step(Kind::Restart, "stale haproxy.service"), (Evidence::Incomplete, None));
        assert_eq!(step(reboot, "boot_id 7"), (Evidence::Unknown, boot_id.clone()));
        assert_eq!(step(reboot, "reboot\nboot_id 7"), (Evidence::Incomplete, boot_id));
    }

    #[test]
    fn a_reboot_names_its_effect_on_each_role_of_the_host() {
        let hosts = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive', 'haproxy'] }, \
                     { name = 'b', roles = ['postgres'] }]\nhaproxy = { port = 5000, read_port = 5001 }";
        let cluster = pgha_inventory::parse("t", hosts).unwrap();
        let serving = |check: &str| Facts { agent: [(check.to_owned(), 200)].into(), ..Facts::default() };
        let all = [("a".to_owned(), serving("primary")), ("b".to_owned(), serving("replica"))].into();
        let reboot =
            Maintenance { kind: Kind::Reboot { only_needed: false }, hosts: Vec::new(), roles: BTreeSet::new() };
        let notices = reboot.plan(&cluster, &all, &BTreeMap::new()).dangers(true);
        assert!(["switchover", "HAProxy", "only ZooKeeper"].iter().all(|it| notices[0].contains(it)), "{notices:?}");
        assert_eq!(notices[1], "b: PostgreSQL is restarted, which closes its read-only sessions");
    }

    #[test]
    fn pooled_clients_stay_connected_unless_their_role_is_selected() {
        let hosts = "{ name = 'a', roles = ['haproxy'] }, { name = 'b', roles = ['postgres', 'zookeeper', 'archive'] }, \
                     { name = 'c', roles = ['archive'] }";
        let cluster = pgha_inventory::parse("t", &format!("hosts = [{hosts}]\n[pooler]")).unwrap();
        let planned = |kind, roles: &[Role]| {
            let maintenance = Maintenance { kind, hosts: vec!["a".to_owned()], roles: roles.iter().copied().collect() };
            summaries(
                &maintenance,
                &cluster,
                UpdateStatus::parse("stale haproxy.service\nstale pgha-pgbouncer@read.service"),
            )
        };
        assert_eq!(planned(Kind::Restart, &[]), ["a reload haproxy.service"]);
        assert_eq!(planned(Kind::Upgrade, &[]), ["a reload haproxy.service"]);
        assert!(
            planned(Kind::Restart, &[Role::Haproxy]).contains(&"a restart pgha-pgbouncer@write.service".to_owned())
        );
    }

    #[test]
    fn only_outdated_packages_and_services_are_planned() {
        let hosts = "{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }, { name = \"b\", roles = [\"postgres\"] }";
        let cluster = pgha_inventory::parse("t", &format!("hosts = [{hosts}]")).unwrap();
        let maintenance = |kind| Maintenance { kind, hosts: Vec::new(), roles: BTreeSet::new() };
        let output = "Inst postgresql-15 [15.13-0+deb12u1] (15.14-0+deb12u1 Debian:12.12/stable [amd64])\nInst new (1 x)\nstale pgha-pgbackrest.service\nreboot\n";
        let updates = UpdateStatus::parse(output);
        assert_eq!(updates.upgrades.len(), 1, "a new dependency is not an upgrade");
        assert_eq!(
            summaries(&maintenance(Kind::Upgrade), &cluster, updates.clone()),
            ["a upgrade postgresql-15", "a restart pgha-pgbackrest.service", "a restart PostgreSQL"]
        );
        assert_eq!(summaries(&maintenance(Kind::Upgrade), &cluster, UpdateStatus::default()), Vec::<String>::new());
        assert_eq!(summaries(&maintenance(Kind::Reboot { only_needed: true }), &cluster, updates), ["a reboot"]);
        assert_eq!(
            summaries(&maintenance(Kind::Reboot { only_needed: false }), &cluster, UpdateStatus::default()),
            ["a reboot", "b reboot"]
        );
        let one = Maintenance { hosts: vec!["b".to_owned()], roles: [Role::Postgres].into(), kind: Kind::Restart };
        assert_eq!(
            summaries(&one, &cluster, UpdateStatus::default()),
            [
                "b restart pgha-pgbackrest.service",
                "b restart pgha-guard.service",
                "b restart pgha-exporter.service",
                "b restart pgha-agent.service",
                "b restart PostgreSQL"
            ]
        );
    }
}
