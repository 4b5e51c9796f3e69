//! Rolling maintenance: restarts, reboots or upgrades one host at a time between health gates, the primary last.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::time::Duration;

use futures_util::future::try_join_all;

use crate::engine::apply::{HEALTH_AFTER, HEALTH_BEFORE, Run, SETTLE, WithoutBackup};
use crate::engine::maintenance::{Kind, Maintenance, PACKAGES, REBOOT, SCRIPT, UpdateStatus, managed_unit};
use crate::engine::outcome::Outcome;
use crate::engine::plan::{HostPlan, Item, Plan};
use crate::engine::rollout::Rollout;
use crate::engine::workflow::{self, Schedule, Step, Store, Workflow};
use crate::host::facts::Facts;
use crate::host::force;
use crate::host::operation::Operation;
use crate::host::remote::Remote;
use crate::inventory::model::Cluster;
use crate::output::event::Failure;
use crate::resource::{Change, ChangeKind};
use crate::roles::{Blueprint, HealthCheck, Phase, registry};
use crate::ssh::{HostLock, quote};

/// How long a reboot may take: some servers test all their memory first.
const BOOT: Duration = Duration::from_secs(900);
/// How long the first upgraded member is watched before the others are upgraded.
const WATCH: Duration = Duration::from_secs(30);

/// Checks the selected hosts for available upgrades, and for restarts and reboots that earlier updates require.
pub(crate) async fn update_status(
    maintenance: &Maintenance,
    blueprint: &Blueprint,
    remotes: &[Remote<'_>],
) -> Result<BTreeMap<String, UpdateStatus>, Failure> {
    let checks = remotes.iter().filter(|remote| maintenance.selects(remote.host)).map(|remote| async move {
        let step = "check for pending updates and restarts";
        let probes = blueprint.probes(remote.host).map_err(|error| remote.failure(step, error.to_string()))?;
        let packages = probes.packages.into_iter().collect::<Vec<_>>().join(" ");
        let update = if maintenance.kind == Kind::Upgrade { "yes" } else { "" };
        let units: Vec<&str> = registry::services().map(|service| service.unit).collect();
        let (packages, units) = (quote(&packages), quote(&units.join(" ")));
        if maintenance.kind == Kind::Upgrade {
            remote.await_package_locks(step, |_| {}).await?;
        }
        let script = format!("packages={packages} units={units} update={update}\n{SCRIPT}");
        let output = remote.run_streaming(step, &script, Duration::from_secs(330), |_| {}).await?;
        if output.ok() {
            Ok((remote.name(), UpdateStatus::parse(&output.stdout)))
        } else {
            Err(remote.failure(step, output.error_summary()))
        }
    });
    try_join_all(checks).await.map(|updates| updates.into_iter().collect())
}

/// The workflow steps of `restart` or `reboot`: one for each host that has changes, in rollout order.
pub(crate) fn steps(
    maintenance: &Maintenance,
    cluster: &Cluster,
    facts: &BTreeMap<String, Facts>,
    plan: &Plan,
    updates: &BTreeMap<String, UpdateStatus>,
) -> Vec<Step<String>> {
    let hosts = in_order(&Rollout::of(plan, cluster, facts));
    hosts.into_iter().map(|host| maintenance.step(host, updates.get(&host.host))).collect()
}

fn in_order<'a>(rollout: &Rollout<'a>) -> Vec<&'a HostPlan> {
    rollout.undisturbed.iter().chain(&rollout.rolling).chain(&rollout.new).copied().collect()
}

/// The host under maintenance, and the hosts through which the cluster is watched in the meantime.
#[derive(Clone, Copy)]
struct Target<'a, 'v> {
    remote: &'a Remote<'a>,
    /// Another database host, through which a switchover is requested.
    member: Option<&'a Remote<'a>>,
    agents: &'v [String],
    /// How long the cluster must stay healthy afterwards.
    settle: Duration,
}

impl<'a> Target<'a, '_> {
    /// The host that checks the cluster's health.
    fn observer(&self) -> &'a Remote<'a> {
        self.member.unwrap_or(self.remote)
    }
}

/// The workflow of `restart` and `reboot`. A task is the name of a host.
struct RollingRestart<'a, 'r> {
    run: &'r Run<'a>,
    agents: &'r [String],
    /// A reboot releases a host's lock, so it is taken again and held here.
    locks: Vec<HostLock>,
    has_finished_a_host: bool,
}

impl<'a, 'r> RollingRestart<'a, 'r> {
    fn target(&self, host: &str) -> Result<Target<'a, 'r>, Failure> {
        let remote = self.run.remotes.iter().find(|remote| remote.host.name.as_str() == host);
        let remote = remote.ok_or_else(|| Failure {
            host: Some(host.to_owned()),
            step: "connect".to_owned(),
            cause: "the host is unreachable".to_owned(),
            hint: Some("run again when it is back".to_owned()),
        })?;
        Ok(self.run.target(remote, self.agents, SETTLE))
    }

    fn items(&self, host: &str) -> Vec<&'a Item> {
        self.run.plan.hosts.iter().filter(|plan| plan.host == host).flat_map(|plan| &plan.items).collect()
    }
}

impl Workflow for RollingRestart<'_, '_> {
    type Task = String;
    type Error = Failure;

    async fn precondition(&mut self, host: &String) -> Result<(), Failure> {
        self.run.gate_before(&self.target(host)?, &self.items(host)).await
    }

    async fn action(&mut self, host: &String) -> Result<(), Failure> {
        let (target, items) = (self.target(host)?, self.items(host));
        self.run.move_virtual_ip(target.remote, &items, WithoutBackup::Refuse).await?;
        let lock = self.run.restart_items(&target, &items).await?;
        self.locks.extend(lock);
        Ok(())
    }

    async fn postcondition(&mut self, host: &String) -> Result<(), Failure> {
        self.run.gate_after(&self.target(host)?).await?;
        self.has_finished_a_host = true;
        Ok(())
    }
}

impl<'a> Run<'a> {
    /// Restarts or reboots the hosts that are left in `schedule`, and verifies the cluster.
    pub(crate) async fn restart_hosts(&self, mut schedule: Schedule<String>, store: &Store<'_>) -> Result<(), Outcome> {
        let agents = Rollout::of(self.plan, &self.blueprint.cluster, self.facts).agents;
        let mut restart = RollingRestart { run: self, agents: &agents, locks: Vec::new(), has_finished_a_host: false };
        workflow::checkpoint(&mut schedule, store, self.reporter).await;
        let result = workflow::execute(schedule, &mut restart, store, self.reporter).await;
        result.map_err(|failure| self.stop_rolling(failure, restart.has_finished_a_host))?;
        let primary = self.await_members().await?;
        self.verify(primary).await
    }

    /// Upgrades one host after the other, and verifies the cluster.
    pub(crate) async fn upgrade_hosts(&self) -> Result<(), Outcome> {
        let rollout = Rollout::of(self.plan, &self.blueprint.cluster, self.facts);
        let mut has_watched = false;
        for (index, (remote, plan)) in self.work(&in_order(&rollout)).into_iter().enumerate() {
            let is_member = HealthCheck::Member.applies_to(remote.host);
            let settle = if is_member && !has_watched { WATCH } else { SETTLE };
            let upgraded = self.upgrade_host(&self.target(remote, &rollout.agents, settle), plan).await;
            upgraded.map_err(|failure| self.stop_rolling(failure, index > 0))?;
            has_watched |= is_member;
        }
        let primary = self.await_members().await?;
        self.verify(primary).await
    }

    fn stop_rolling(&self, failure: Failure, has_finished_a_host: bool) -> Outcome {
        let outcome = self.fail(failure);
        if has_finished_a_host { Outcome::SomeFailed } else { outcome }
    }

    fn target<'v>(&self, remote: &'a Remote<'a>, agents: &'v [String], settle: Duration) -> Target<'a, 'v> {
        let member = self.with(HealthCheck::Member).find(|member| member.name() != remote.name());
        Target { remote, member, agents, settle }
    }

    /// Rolls the packages back if the host or the cluster is unhealthy afterwards.
    async fn upgrade_host(&self, target: &Target<'a, '_>, plan: &HostPlan) -> Result<(), Failure> {
        let items: Vec<&Item> = plan.items.iter().collect();
        self.gate_before(target, &items).await?;
        self.move_virtual_ip(target.remote, &items, WithoutBackup::Refuse).await?;
        let (packages, restarts): (Vec<&Item>, Vec<&Item>) = items.into_iter().partition(|item| item.id == PACKAGES);
        // Before the packages, so that a refused switchover is not taken for a broken version and rolled back.
        for item in &restarts {
            self.switch_over_before(target, item).await?;
        }
        let mut upgraded = Vec::new();
        for item in packages {
            self.step(target.remote, &item.change).await?;
            if let Operation::UpgradePackages { names } = &item.change.operation {
                upgraded.extend(names.iter().map(String::as_str));
            }
        }
        match self.restart_and_wait(target, &restarts).await {
            // The new version is not at fault. The next run finds that PostgreSQL still runs the previous one.
            Err(failure) if force::is_refusal(&failure.cause) => Err(failure),
            Err(failure) if !upgraded.is_empty() && !self.interrupt.is_requested() => {
                Err(self.roll_back(target, &upgraded, &restarts, failure).await)
            }
            result => result,
        }
    }

    /// Waits until the cluster can do without the host.
    async fn gate_before(&self, target: &Target<'a, '_>, items: &[&Item]) -> Result<(), Failure> {
        let remote = target.remote;
        self.stage(format!("rolling change on {}", remote.name()));
        if HealthCheck::Quorum.applies_to(remote.host) && items.iter().any(|item| item.phase == Phase::Ensemble) {
            self.check_quorum_without(remote).await?;
        }
        target.observer().await_healthy(target.agents, HEALTH_BEFORE, SETTLE).await
    }

    /// Moves the primary to another member if `item` would stop it.
    async fn switch_over_before(&self, target: &Target<'a, '_>, item: &Item) -> Result<(), Failure> {
        let Target { remote, member, .. } = *target;
        let stops_primary = (item.id == REBOOT || managed_unit(item).is_some())
            && HealthCheck::Member.applies_to(remote.host)
            && self.member(remote, true).await?.is_leader();
        if stops_primary && let Some(member) = member {
            self.hand_over(member, remote).await?;
            self.member(remote, false).await?;
        }
        Ok(())
    }

    /// Restarts services or reboots, after a switchover if that stops the primary. Returns the new lock after a reboot.
    async fn restart_items(&self, target: &Target<'a, '_>, items: &[&Item]) -> Result<Option<HostLock>, Failure> {
        let remote = target.remote;
        let mut lock = None;
        for item in items {
            self.switch_over_before(target, item).await?;
            if item.id == REBOOT {
                self.check_interrupt(remote, &item.change.summary)?;
                lock = Some(self.reboot(remote).await?);
            } else {
                self.step(remote, &self.with_force(item)).await?;
                // The primary's lease covers a ZooKeeper election or a restart of its agent, but not both at once.
                if item.phase == Phase::Ensemble {
                    remote.await_zookeeper().await?;
                }
            }
        }
        Ok(lock)
    }

    /// The item's change, with `--force` passed on if it restarts PostgreSQL.
    fn with_force(&self, item: &Item) -> Change {
        let mut change = item.change.clone();
        if let (Some(_), Operation::RunScript { script, .. }) = (managed_unit(item), &mut change.operation) {
            *script = force::script(script, self.force);
        }
        change
    }

    /// Waits until the host's services are back and the cluster is healthy.
    async fn gate_after(&self, target: &Target<'a, '_>) -> Result<(), Failure> {
        let Target { remote, agents, settle, .. } = *target;
        if HealthCheck::Quorum.applies_to(remote.host) {
            remote.await_zookeeper().await?;
        }
        if HealthCheck::Member.applies_to(remote.host) {
            self.member(remote, false).await?;
        }
        target.observer().await_healthy(agents, HEALTH_AFTER + settle, settle).await
    }

    async fn restart_and_wait(&self, target: &Target<'a, '_>, items: &[&Item]) -> Result<(), Failure> {
        self.restart_items(target, items).await?;
        self.gate_after(target).await
    }

    /// Reinstalls the previous versions of the `upgraded` packages, and adds the result to `failure` as its hint.
    async fn roll_back(
        &self,
        target: &Target<'a, '_>,
        upgraded: &[&str],
        items: &[&Item],
        failure: Failure,
    ) -> Failure {
        let host = target.remote.name();
        self.stage(format!("roll back the packages on {host}"));
        let rollback = async {
            self.step(target.remote, &Change::new(ChangeKind::Restart, Operation::RestorePackages)).await?;
            // If the new version of PostgreSQL could not start, the agent starts the previous one without a restart.
            let restart = Maintenance { kind: Kind::Restart, hosts: Vec::new(), roles: BTreeSet::new() };
            let updates = update_status(&restart, self.blueprint, slice::from_ref(target.remote)).await?;
            let runs_new_version = |unit| updates.values().any(|updates| updates.is_stale(unit));
            let is_due = |item: &&&Item| managed_unit(item).is_none_or(runs_new_version);
            self.restart_and_wait(target, &items.iter().filter(is_due).copied().collect::<Vec<_>>()).await
        };
        let hint = match rollback.await {
            Ok(()) => format!(
                "{host} was rolled back to the previous versions, and the cluster is healthy; the remaining hosts \
                 are unchanged. Hold the packages until the new versions are fixed: apt-mark hold {}",
                upgraded.join(" ")
            ),
            Err(error) => format!(
                "{host} could not be rolled back to the previous versions ({}: {}); the remaining hosts are unchanged",
                error.step, error.cause
            ),
        };
        Failure { hint: Some(hint), ..failure }
    }

    async fn reboot(&self, remote: &Remote<'_>) -> Result<HostLock, Failure> {
        self.timed_step(remote, REBOOT, remote.reboot(BOOT, |why| self.report_wait(remote, REBOOT, why))).await?;
        remote.lock(self.owner, |why| self.report_wait(remote, REBOOT, why)).await
    }
}
