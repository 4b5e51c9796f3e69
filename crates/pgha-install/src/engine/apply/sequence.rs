//! The order of a run: groups of hosts as [`crate::engine::rollout`] forms them, then the changes that need a primary.

use futures_util::future::{join_all, try_join_all};

use super::context::{Run, Work};
use super::external_source;
use super::rolling_change::HOST_PHASES;
use super::steps::{INTERRUPTED, mark_restarts, write_manifest};
use crate::engine::outcome::Outcome;
use crate::engine::plan::HostPlan;
use crate::engine::rollout::Rollout;
use crate::host::ensemble::Progress;
use crate::host::manifest::PAUSED;
use crate::host::remote::Remote;
use crate::inventory::model::Host;
use crate::output::event::{Event, Failure};
use crate::resource::ChangeKind;
use crate::roles::base::firewall;
use crate::roles::{HealthCheck, Phase, member_has_moved};

impl<'a> Run<'a> {
    /// Applies the plan, and verifies the result.
    pub(crate) async fn apply_and_verify(&self) -> Result<(), Outcome> {
        self.change_passwords().await?;
        self.stop_leaving().await?;
        if self.blueprint.cluster.hosts.is_empty() {
            return self.clean_leaving().await;
        }
        Box::pin(external_source::check(self)).await.map_err(|failure| self.fail(failure))?;
        let rollout = Rollout::of(self.plan, &self.blueprint.cluster, self.facts);
        if self.blueprint.changes_port(self.facts) {
            let runs = |server: &&Remote<'_>| {
                self.facts.get(server.host.name.as_str()).is_some_and(|facts| HealthCheck::Quorum.is_running(facts))
            };
            let servers: Vec<&Host> = self.with(HealthCheck::Quorum).filter(runs).map(|server| server.host).collect();
            self.judge(
                &join_all(self.with(HealthCheck::Member).map(|member| member.check_zookeeper_tls_port(&servers))).await,
            )?;
        }
        if self.plan.pause {
            self.pause().await.map_err(|failure| self.fail(failure))?;
        }
        let rolled = self.roll_out(&rollout).await;
        if rolled.is_err() && self.plan.pause {
            let text =
                "the cluster is paused: automatic failover is off until a run completes or you run `pghactl resume`";
            self.reporter.report(&Event::Remark { text: text.to_owned() });
        }
        let mut primary = rolled?;
        if self.plan.pause || self.facts.values().any(|facts| facts.files.contains_key(PAUSED)) {
            self.judge(&join_all(self.with(HealthCheck::Member).map(Remote::unmark_pause)).await)?;
        }
        if self.plan.pause && self.with(HealthCheck::Member).any(|member| self.needs_restart(member)) {
            self.restart_pending(primary, &rollout.agents).await.map_err(|failure| self.fail(failure))?;
            // The restart included a switchover.
            primary = self.await_members().await?;
        }
        Box::pin(self.complete(primary)).await
    }

    /// Makes the changes that need a primary, and verifies the result.
    pub(crate) async fn complete(&self, primary: &'a Remote<'a>) -> Result<(), Outcome> {
        if !self.plan.settings.is_empty() {
            self.stage("cluster settings");
            primary.change_settings(&self.plan.settings).await.map_err(|failure| self.fail(failure))?;
        }
        self.create_databases(primary).await?;
        let all: Vec<&HostPlan> = self.plan.hosts.iter().collect();
        self.phase(Phase::Cluster, &self.work(&all)).await?;
        self.judge(&join_all(self.work(&all).into_iter().map(write_manifest)).await)?;
        self.clean_leaving().await?;
        self.verify(primary).await
    }

    /// Sets up all hosts, group by group, and resumes the cluster if the run has paused it. Returns the primary.
    async fn roll_out(&self, rollout: &Rollout<'a>) -> Result<&'a Remote<'a>, Outcome> {
        let rolling = self.work(&rollout.rolling);
        let all = [&rollout.undisturbed, &rollout.rolling, &rollout.new].into_iter().flat_map(|group| self.work(group));
        self.judge(&join_all(all.map(|work| self.open_firewall(work))).await)?;
        self.in_parallel(&self.work(&rollout.undisturbed), &HOST_PHASES).await?;
        // A new ZooKeeper server joins before any other restarts, because it may replace a lost one. A member that has moved
        // stops before them.
        let joins = |(remote, plan): &Work<'a>| {
            let has_moved = self.facts.get(&plan.host).is_some_and(|facts| member_has_moved(remote.host, facts));
            !rolling.is_empty() && (has_moved || plan.in_phase(Phase::Ensemble).next().is_some())
        };
        let (joining, new): (Vec<Work<'a>>, Vec<Work<'a>>) = self.work(&rollout.new).into_iter().partition(joins);
        let (join, rest) = HOST_PHASES.split_at(2);
        self.in_parallel(&joining, join).await?;
        self.reconfigure(Progress::Underway).await.map_err(|failure| self.fail(failure))?;
        for (index, work) in rolling.into_iter().enumerate() {
            let others = index > 0 || !rollout.undisturbed.is_empty() || !joining.is_empty();
            let changed = self.rolling_change(work, &rollout.agents).await.map_err(|failure| self.fail(failure));
            changed.map_err(|end| if others { Outcome::SomeFailed } else { end })?;
            // The ensemble may still need the next host's server for its quorum.
            self.reconfigure(Progress::Underway).await.map_err(|failure| self.fail(failure))?;
        }
        self.in_parallel(&new, &HOST_PHASES).await?;
        self.in_parallel(&joining, rest).await?;
        self.reconfigure(Progress::Complete).await.map_err(|failure| self.fail(failure))?;
        let primary = self.await_members().await?;
        if self.plan.pause {
            self.stage("resume automatic failover");
            primary.resume().await.map_err(|failure| self.fail(failure))?;
        }
        Ok(primary)
    }

    /// Updates an existing host's firewall ahead of its phase: new and moved ZooKeeper servers must reach it for a quorum.
    async fn open_firewall(&self, (remote, plan): Work<'a>) -> Result<(), Failure> {
        let is_update =
            |id: &str| plan.items.iter().any(|item| item.id == id && item.change.kind == ChangeKind::Update);
        if firewall::RESOURCES.iter().all(|id| is_update(id)) {
            for item in plan.items.iter().filter(|item| firewall::RESOURCES.contains(&item.id.as_str())) {
                remote.apply(&item.change, |_| {}).await?;
            }
        }
        Ok(())
    }

    /// Changes all hosts at once. No host starts a phase before all have finished the previous one.
    pub(crate) async fn in_parallel(&self, hosts: &[Work<'a>], phases: &[Phase]) -> Result<(), Outcome> {
        self.judge(&join_all(hosts.iter().map(|work| mark_restarts(*work, phases))).await)?;
        for phase in phases {
            self.phase(*phase, hosts).await?;
        }
        Ok(())
    }

    async fn phase(&self, phase: Phase, hosts: &[Work<'a>]) -> Result<(), Outcome> {
        let with_work = hosts.iter().copied().filter(|(_, plan)| plan.in_phase(phase).next().is_some());
        let mut others: Vec<Work<'a>> = with_work.collect();
        if others.is_empty() {
            return Ok(());
        }
        self.stage(phase.title());
        let no_agent_runs = !self.facts.values().any(|facts| HealthCheck::Member.is_running(facts));
        if phase == Phase::Agents && no_agent_runs {
            // The first database host starts alone, so that it is the one that initializes a new cluster.
            let (remote, plan) = others.remove(0);
            self.judge(&[self.host(phase, remote, plan).await])?;
        }
        self.judge(&join_all(others.iter().map(|(remote, plan)| self.host(phase, remote, plan))).await)?;
        if phase == Phase::Ensemble {
            self.reporter.report(&Event::Waiting { what: "ZooKeeper quorum".to_owned() });
            let changed = hosts.iter().filter(|(_, plan)| plan.in_phase(phase).next().is_some());
            self.judge(&join_all(changed.map(|(remote, _)| remote.await_zookeeper())).await)?;
        }
        Ok(())
    }

    /// Suspends automatic failover. Every member records that first, because the next run may reach only some of them.
    async fn pause(&self) -> Result<(), Failure> {
        if self.interrupt.is_requested() {
            return Err(Failure { host: None, step: "pause".to_owned(), cause: INTERRUPTED.to_owned(), hint: None });
        }
        self.stage("pause");
        let members: Vec<&Remote<'_>> =
            self.with(HealthCheck::Member).filter(|member| self.runs_member(member.host.name.as_str())).collect();
        try_join_all(members.iter().map(|member| member.mark_pause())).await?;
        match members.first() {
            Some(member) => member.pause().await,
            None => Ok(()),
        }
    }
}
