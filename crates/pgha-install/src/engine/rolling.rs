//! Maintenance is done: one host after the other, between gates, the primary last.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::time::Duration;

use futures_util::future::try_join_all;

use crate::engine::apply::{FIRST, GATE, Run, SETTLE, Work};
use crate::engine::gates::MemberRole;
use crate::engine::maintenance::{Kind, Maintenance, Needs, PACKAGES, POSTGRES, REBOOT, SCRIPT};
use crate::engine::outcome::Outcome;
use crate::engine::plan::Item;
use crate::engine::rollout::Rollout;
use crate::host::operation::Operation;
use crate::host::remote::Remote;
use crate::host::script::WAIT;
use crate::inventory::Role;
use crate::output::event::Failure;
use crate::resource::{Change, ChangeKind};
use crate::roles::{Blueprint, Phase, units};
use crate::ssh::{HostLock, quote};

/// A host may take this long to boot: some servers count all of their memory first.
const BOOT: Duration = Duration::from_secs(900);
/// How long the first member with newer packages is watched before the others get them.
const WATCH: Duration = Duration::from_secs(30);
const UNITS: [&str; 6] =
    [units::ZOOKEEPER, units::HAPROXY, units::PGBACKREST, units::GUARD, units::AGENT, units::POSTGRES];

/// Asks hosts what is old on them.
pub(crate) async fn needs(
    maintenance: &Maintenance,
    blueprint: &Blueprint,
    remotes: &[Remote<'_>],
) -> Result<BTreeMap<String, Needs>, Failure> {
    let asked = remotes.iter().filter(|remote| maintenance.concerns(remote.host)).map(|remote| async move {
        let step = "check for pending updates and restarts";
        let probes = blueprint.probes(remote.host).map_err(|error| remote.failure(step, error.to_string()))?;
        let packages = probes.packages.into_iter().collect::<Vec<_>>().join(" ");
        let update = if maintenance.kind == Kind::Upgrade { "yes" } else { "" };
        let (packages, units) = (quote(&packages), quote(&UNITS.join(" ")));
        let wait = if update.is_empty() { "" } else { WAIT };
        let script = format!("{wait}\npackages={packages} units={units} update={update}\n{SCRIPT}");
        let output = remote.run_aloud(step, &script, Duration::from_secs(330), |_| {}).await?;
        if output.ok() {
            Ok((remote.name(), Needs::read(&output.stdout)))
        } else {
            Err(remote.failure(step, output.complaint()))
        }
    });
    try_join_all(asked).await.map(|needs| needs.into_iter().collect())
}

/// A host whose turn it is.
#[derive(Clone, Copy)]
struct Visit<'a, 'v> {
    remote: &'a Remote<'a>,
    /// Another one with a member, which takes over if need be.
    member: Option<&'a Remote<'a>>,
    /// The one that is asked whether the cluster is whole.
    gatekeeper: &'a Remote<'a>,
    agents: &'v [String],
    /// How long the cluster has to stay whole.
    settle: Duration,
}

impl<'a> Run<'a> {
    /// Goes from host to host, and looks whether the cluster does what it is for.
    pub(crate) async fn maintain(&self, maintenance: &Maintenance) -> Result<(), Outcome> {
        let rollout = Rollout::of(self.plan, &self.blueprint.cluster, self.facts);
        let all = [rollout.calm, rollout.turns, rollout.new].concat();
        // A host that was rebooted has forgotten who works on it.
        let mut locks = Vec::new();
        let mut watched = maintenance.kind != Kind::Upgrade;
        for (index, work) in self.work(&all).into_iter().enumerate() {
            let is_member = work.0.host.has(Role::Postgres);
            let settle = if is_member && !watched { WATCH } else { SETTLE };
            let visited = self.visit(work, &rollout.agents, settle).await.map_err(|failure| self.fail(failure));
            locks.extend(visited.map_err(|end| if index > 0 { Outcome::SomeFailed } else { end })?);
            watched |= is_member;
        }
        let primary = self.await_members().await?;
        self.verify(primary).await
    }

    async fn visit(
        &self,
        (remote, plan): Work<'a>,
        agents: &[String],
        settle: Duration,
    ) -> Result<Option<HostLock>, Failure> {
        self.stage(format!("rolling change on {}", plan.host));
        let interrupts = |phase| plan.in_phase(phase).next().is_some();
        if remote.host.has(Role::Zookeeper) && interrupts(Phase::Ensemble) {
            self.spares_server(remote).await?;
        }
        let member = self.with(Role::Postgres).find(|member| member.name() != remote.name());
        let gatekeeper = member.unwrap_or(remote);
        gatekeeper.await_whole(agents, FIRST, SETTLE).await?;
        let (packages, rest): (Vec<&Item>, Vec<&Item>) = plan.items.iter().partition(|item| item.id == PACKAGES);
        let mut newer = Vec::new();
        for item in packages {
            self.step(remote, &item.change).await?;
            if let Operation::UpgradePackages { names } = &item.change.operation {
                newer.extend(names.iter().map(String::as_str));
            }
        }
        let visit = Visit { remote, member, gatekeeper, agents, settle };
        match self.renew(&visit, &rest).await {
            Err(failure) if !newer.is_empty() && !self.interrupt.is_asked() => {
                Err(self.go_back(&visit, &newer, &rest, failure).await)
            }
            renewed => renewed,
        }
    }

    /// Restarts what is to be restarted on a host, and waits until the cluster is whole.
    async fn renew(&self, visit: &Visit<'a, '_>, items: &[&Item]) -> Result<Option<HostLock>, Failure> {
        let Visit { remote, member, gatekeeper, agents, settle } = *visit;
        let mut lock = None;
        for item in items {
            let leads = [POSTGRES, REBOOT].contains(&item.id.as_str())
                && remote.host.has(Role::Postgres)
                && self.member(remote, true).await? == MemberRole::Primary;
            if leads && let Some(member) = member {
                self.hand_over(member, remote).await?;
                self.member(remote, false).await?;
            }
            if item.id == REBOOT {
                self.uninterrupted(remote, &item.change.summary)?;
                lock = Some(self.reboot(remote).await?);
            } else {
                self.step(remote, &item.change).await?;
            }
        }
        if remote.host.has(Role::Zookeeper) {
            remote.await_zookeeper().await?;
        }
        if remote.host.has(Role::Postgres) {
            self.member(remote, false).await?;
        }
        gatekeeper.await_whole(agents, GATE + settle, settle).await?;
        Ok(lock)
    }

    /// Gives a host the versions of before again, where it fails with the `newer` packages; tells what came of it beside that failure.
    async fn go_back(&self, visit: &Visit<'a, '_>, newer: &[&str], items: &[&Item], failure: Failure) -> Failure {
        let host = visit.remote.name();
        self.stage(format!("roll back the packages on {host}"));
        let back = async {
            self.step(visit.remote, &Change::new(ChangeKind::Restart, Operation::RestorePackages)).await?;
            // A Postgres that the newer version could not start is started by its agent.
            let looks = Maintenance { kind: Kind::Restart, hosts: Vec::new(), roles: BTreeSet::new() };
            let needs = needs(&looks, self.blueprint, slice::from_ref(visit.remote)).await?;
            let runs_newer = needs.values().any(|needs| needs.runs_old(units::POSTGRES));
            let is_due = |item: &&&Item| item.id != POSTGRES || runs_newer;
            self.renew(visit, &items.iter().filter(is_due).copied().collect::<Vec<_>>()).await
        };
        let hint = match back.await {
            Ok(_) => format!(
                "{host} was rolled back to the previous versions, and the cluster is healthy; the remaining hosts \
                 are unchanged. Hold the packages until the new versions are fixed: apt-mark hold {}",
                newer.join(" ")
            ),
            Err(error) => format!(
                "{host} could not be rolled back to the previous versions ({}: {}); the remaining hosts are unchanged",
                error.step, error.cause
            ),
        };
        Failure { hint: Some(hint), ..failure }
    }

    async fn reboot(&self, remote: &Remote<'_>) -> Result<HostLock, Failure> {
        self.told(remote, REBOOT, remote.reboot(BOOT, |why| self.waits(remote, REBOOT, why))).await?;
        remote.lock(self.owner, |why| self.waits(remote, REBOOT, why)).await
    }
}
