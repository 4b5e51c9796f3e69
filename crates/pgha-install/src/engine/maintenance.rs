//! Maintenance: what is done to hosts that are as the inventory says. They are restarted, rebooted, or get newer packages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::engine::plan::{HostPlan, Item, Plan};
use crate::host::facts::Facts;
use crate::host::operation::Operation;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};
use crate::resource::{Change, ChangeKind, Danger};
use crate::roles::paths::PGHACTL;
use crate::roles::{Phase, units};

/// The ids of what interrupts Postgres.
pub(crate) const POSTGRES: &str = "postgres";
pub(crate) const REBOOT: &str = "reboot";
/// That of newer packages.
pub(crate) const PACKAGES: &str = "packages";
/// For what soon has something to say.
const PATIENCE: Duration = Duration::from_secs(300);

/// What is to be done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// Services start anew.
    Restart,
    /// Hosts do; with `true` those alone that have a kernel or libraries that wait for it.
    Reboot(bool),
    /// Packages become newer, and services start anew that use them.
    Upgrade,
}

/// What is to be done, and for whom.
#[derive(Debug, Clone)]
pub struct Maintenance {
    /// What is to be done.
    pub kind: Kind,
    /// On which hosts; none: on all.
    pub hosts: Vec<String>,
    /// For which of their roles; none: for all.
    pub roles: BTreeSet<Role>,
}

/// A package for which there is a newer version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Newer {
    name: String,
    has: String,
    gets: String,
}

/// What a host has that is old.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    newer: Vec<Newer>,
    /// Units whose files were replaced since they were started.
    stale: BTreeSet<String>,
    reboot: bool,
}

/// Prints what [`Needs::read`] reads. `$packages` and `$units` are put in front, and `$update` where the host is to learn of new packages.
pub(crate) const SCRIPT: &str = include_str!("../host/scripts/maintenance.sh");

impl Needs {
    /// Reads what the script prints.
    pub(crate) fn read(text: &str) -> Self {
        let mut needs = Self::default();
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            match words.as_slice() {
                ["stale", unit] => _ = needs.stale.insert((*unit).to_owned()),
                ["reboot"] => needs.reboot = true,
                // `Inst haproxy [2.6.12-1] (2.6.12-2 Debian:12/stable [amd64])`
                ["Inst", name, has, gets, ..] if has.starts_with('[') => needs.newer.push(Newer {
                    name: (*name).to_owned(),
                    has: has.trim_matches(['[', ']']).to_owned(),
                    gets: gets.trim_start_matches('(').to_owned(),
                }),
                _ => {}
            }
        }
        needs
    }

    /// Whether a unit runs with files that were replaced.
    pub(crate) fn runs_old(&self, unit: &str) -> bool {
        self.stale.contains(unit)
    }
}

impl Maintenance {
    /// Whether it concerns a host.
    pub(crate) fn concerns(&self, host: &Host) -> bool {
        self.hosts.is_empty() || self.hosts.iter().any(|name| name == host.name.as_str())
    }

    /// What is to be done, on each host in the order of the inventory.
    pub(crate) fn plan(
        &self,
        cluster: &Cluster,
        all: &BTreeMap<String, Facts>,
        needs: &BTreeMap<String, Needs>,
    ) -> Plan {
        let nothing = Needs::default();
        let known = cluster.hosts.iter().filter(|host| self.concerns(host));
        let hosts = known.filter_map(|host| {
            let facts = all.get(host.name.as_str())?;
            let needs = needs.get(host.name.as_str()).unwrap_or(&nothing);
            Some(HostPlan {
                host: host.name.to_string(),
                items: self.items(cluster, host, facts, needs),
                manifest: None,
            })
        });
        Plan::of_hosts(hosts.collect())
    }

    fn items(&self, cluster: &Cluster, host: &Host, facts: &Facts, needs: &Needs) -> Vec<Item> {
        let mut items = Vec::new();
        let mut add = |phase, id: &str, change| items.push(Item { phase, id: id.to_owned(), change });
        let balances = host.has(Role::Haproxy);
        let ends = |what: &str| Danger::Disturbance(format!("{what} closes all connections through this HAProxy"));
        if let Kind::Reboot(needed) = self.kind {
            if needs.reboot || !needed {
                let reboot = Change::new(ChangeKind::Restart, Operation::Reboot);
                let alone = host.has(Role::Zookeeper) && cluster.with(Role::Zookeeper).count() == 1;
                let stops =
                    || "it runs the only ZooKeeper server: the database is unavailable until it is back".to_owned();
                let danger =
                    alone.then(|| Danger::Disturbance(stops())).or_else(|| balances.then(|| ends("the reboot")));
                add(Phase::Ensemble, REBOOT, reboot.endangers(danger.or_else(|| hands_over(host, facts))));
            }
            return items;
        }
        let upgrades = self.kind == Kind::Upgrade;
        if upgrades && !needs.newer.is_empty() {
            let detail = needs
                .newer
                .iter()
                .flat_map(|it| [format!("-{} {}", it.name, it.has), format!("+{} {}", it.name, it.gets)]);
            let names = needs.newer.iter().map(|it| it.name.clone()).collect();
            let danger = balances && needs.newer.iter().any(|it| it.name == "haproxy");
            let upgrade = Change::new(ChangeKind::Restart, Operation::UpgradePackages { names });
            let upgrade = upgrade.detailed(detail.collect()).endangers(danger.then(|| ends("upgrading haproxy")));
            add(Phase::Prepare, PACKAGES, upgrade);
        }
        // Packages whose newer version a unit runs with after its next start alone.
        let services: [(&[Role], &str, Phase, &[&str]); 5] = [
            (&[Role::Zookeeper], units::ZOOKEEPER, Phase::Ensemble, &["zookeeper", "libzookeeper-java"]),
            (&[Role::Haproxy], units::HAPROXY, Phase::Services, &[]),
            // Backups need the same version on both sides.
            (&[Role::Archive, Role::Postgres], units::PGBACKREST, Phase::Services, &["pgbackrest"]),
            (&[Role::Postgres], units::GUARD, Phase::Services, &[]),
            (&[Role::Postgres], units::AGENT, Phase::Agents, &[]),
        ];
        let wanted = |role: Role| host.has(role) && (self.roles.is_empty() || self.roles.contains(&role));
        let is_old = |unit: &str, packages: &[&str]| {
            !upgrades || needs.runs_old(unit) || needs.newer.iter().any(|it| packages.contains(&it.name.as_str()))
        };
        for (roles, unit, phase, packages) in services {
            if roles.iter().any(|role| wanted(*role)) && facts.runs(unit) && is_old(unit, packages) {
                let restart = order(&format!("restart {unit}"), format!("systemctl restart {unit}"), unit);
                add(
                    phase,
                    &format!("unit {unit}"),
                    restart.endangers((unit == units::HAPROXY).then(|| ends("a restart"))),
                );
            }
        }
        if wanted(Role::Postgres) && facts.runs(units::POSTGRES) && is_old(units::POSTGRES, &["postgresql-15"]) {
            let restart =
                order("restart PostgreSQL", format!("{PGHACTL} restart {} --yes", host.name), units::POSTGRES);
            add(Phase::Agents, POSTGRES, restart.endangers(hands_over(host, facts)));
        }
        items
    }
}

fn hands_over(host: &Host, facts: &Facts) -> Option<Danger> {
    let leads = host.has(Role::Postgres) && facts.is_primary();
    leads.then(|| Danger::Disturbance("it is the primary: a switchover comes first".to_owned()))
}

fn order(summary: &str, script: String, unit: &str) -> Change {
    let (summary, unit) = (summary.to_owned(), Some(unit.to_owned()));
    Change::new(ChangeKind::Restart, Operation::RunScript { summary, script, unit, patience: PATIENCE })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::UnitFact;

    fn summaries(maintenance: &Maintenance, cluster: &Cluster, needs: Needs) -> Vec<String> {
        let mut facts = Facts::default();
        for unit in [units::AGENT, units::GUARD, units::POSTGRES, units::ZOOKEEPER, units::PGBACKREST] {
            facts.units.insert(unit.to_owned(), UnitFact { active: "active".to_owned(), ..UnitFact::default() });
        }
        let all = cluster.hosts.iter().map(|host| (host.name.to_string(), facts.clone())).collect();
        let needs = [("a".to_owned(), needs)].into();
        let plan = maintenance.plan(cluster, &all, &needs);
        let items = plan
            .hosts
            .iter()
            .flat_map(|host| host.items.iter().map(|item| format!("{} {}", host.host, item.change.summary)));
        items.collect()
    }

    #[test]
    fn only_what_is_old_is_upgraded_and_restarted() {
        let hosts = "{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }, { name = \"b\", roles = [\"postgres\"] }";
        let cluster = crate::inventory::parse("t", &format!("hosts = [{hosts}]")).unwrap();
        let maintenance = |kind| Maintenance { kind, hosts: Vec::new(), roles: BTreeSet::new() };
        let said = "Inst postgresql-15 [15.13-0+deb12u1] (15.14-0+deb12u1 Debian:12.12/stable [amd64])\nInst new (1 x)\nstale pgha-pgbackrest.service\nreboot\n";
        let needs = Needs::read(said);
        assert_eq!(needs.newer.len(), 1, "a new dependency is no newer version");
        assert_eq!(
            summaries(&maintenance(Kind::Upgrade), &cluster, needs.clone()),
            ["a upgrade postgresql-15", "a restart pgha-pgbackrest.service", "a restart PostgreSQL"]
        );
        assert_eq!(summaries(&maintenance(Kind::Upgrade), &cluster, Needs::default()), Vec::<String>::new());
        assert_eq!(summaries(&maintenance(Kind::Reboot(true)), &cluster, needs), ["a reboot"]);
        assert_eq!(summaries(&maintenance(Kind::Reboot(false)), &cluster, Needs::default()), ["a reboot", "b reboot"]);
        let one = Maintenance { hosts: vec!["b".to_owned()], roles: [Role::Postgres].into(), kind: Kind::Restart };
        assert_eq!(
            summaries(&one, &cluster, Needs::default()),
            [
                "b restart pgha-pgbackrest.service",
                "b restart pgha-guard.service",
                "b restart pgha-agent.service",
                "b restart PostgreSQL"
            ]
        );
    }
}
