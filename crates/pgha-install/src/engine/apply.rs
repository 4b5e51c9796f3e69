//! A plan is carried out: group after group, as [`crate::engine::rollout`] says, each host with the gates that it must pass.

use std::time::{Duration, Instant};

use futures_util::future::{join_all, try_join_all};

use crate::engine::gates::{Copying, MemberRole};
use crate::engine::interrupt::Interrupt;
use crate::engine::legacy::is_format_1;
use crate::engine::outcome::Outcome;
use crate::engine::plan::{HostPlan, Plan};
use crate::engine::rollout::Rollout;
use crate::host::ensemble::{Ensemble, Progress};
use crate::host::facts::Facts;
use crate::host::manifest::{BEGUN, PAUSED};
use crate::host::remote::Remote;
use crate::inventory::Role;
use crate::inventory::model::Host;
use crate::output::Reporter;
use crate::output::event::{Event, Failure};
use crate::resource::{Change, ChangeKind};
use crate::roles::{Blueprint, Phase, firewall, units};

/// The parts in which hosts are made ready; what is left needs a primary.
const BEFORE_CLUSTER: [Phase; 4] = [Phase::Prepare, Phase::Ensemble, Phase::Services, Phase::Agents];

/// How long the cluster may take to be whole before the first host has its turn, and after each.
pub(crate) const FIRST: Duration = Duration::from_secs(30);
pub(crate) const GATE: Duration = Duration::from_secs(120);
/// And for how long it must be so.
pub(crate) const SETTLE: Duration = Duration::from_secs(1);
/// Why a step was not begun.
const INTERRUPTED: &str = "not started: the run was interrupted";

/// A run that has a plan.
pub(crate) struct Run<'a> {
    pub(crate) blueprint: &'a Blueprint,
    pub(crate) reporter: &'a Reporter,
    /// The hosts that answer.
    pub(crate) remotes: &'a [Remote<'a>],
    pub(crate) facts: &'a std::collections::BTreeMap<String, Facts>,
    pub(crate) plan: &'a Plan,
    pub(crate) interrupt: &'a Interrupt,
    /// The user that runs it.
    pub(crate) owner: &'a str,
    pub(crate) copying: Copying,
}

/// A host with its part of the plan.
pub(crate) type Work<'a> = (&'a Remote<'a>, &'a HostPlan);

impl<'a> Run<'a> {
    /// Carries the plan out, and looks whether the cluster does what it is for.
    pub(crate) async fn apply_and_verify(&self) -> Result<(), Outcome> {
        self.change_passwords().await?;
        self.stop_leaving().await?;
        if self.blueprint.cluster.hosts.is_empty() {
            return self.clean_leaving().await;
        }
        let rollout = Rollout::of(self.plan, &self.blueprint.cluster, self.facts);
        if self.blueprint.changes_port(self.facts) {
            let runs = |server: &&Remote<'_>| {
                self.facts.get(server.host.name.as_str()).is_some_and(|facts| facts.runs(units::ZOOKEEPER))
            };
            let servers: Vec<&Host> = self.with(Role::Zookeeper).filter(runs).map(|server| server.host).collect();
            self.judge(&join_all(self.with(Role::Postgres).map(|member| member.reaches(&servers))).await)?;
        }
        if self.plan.pause {
            self.pause().await.map_err(|failure| self.fail(failure))?;
        }
        let rolled = self.roll(&rollout).await;
        if rolled.is_err() && self.plan.pause {
            let text =
                "the cluster is paused: automatic failover is off until a run completes or you run `pghactl resume`";
            self.reporter.say(&Event::Remark { text: text.to_owned() });
        }
        let mut primary = rolled?;
        if self.plan.pause || self.facts.values().any(|facts| facts.files.contains_key(PAUSED)) {
            self.judge(&join_all(self.with(Role::Postgres).map(Remote::forget_pause)).await)?;
        }
        if self.plan.pause && self.with(Role::Postgres).any(|member| self.awaits_restart(member)) {
            self.settle(primary, &rollout.agents).await.map_err(|failure| self.fail(failure))?;
            // A standby has taken over.
            primary = self.await_members().await?;
        }
        if !self.plan.settings.is_empty() {
            self.stage("cluster settings");
            primary.set(&self.plan.settings).await.map_err(|failure| self.fail(failure))?;
        }
        self.databases(primary).await?;
        let all: Vec<&HostPlan> = self.plan.hosts.iter().collect();
        self.phase(Phase::Cluster, &self.work(&all)).await?;
        self.judge(&join_all(self.work(&all).into_iter().map(|work| self.remember(work))).await)?;
        self.clean_leaving().await?;
        self.verify(primary).await
    }

    /// All hosts, group after group; ends when a pause does. Tells who is the primary then.
    async fn roll(&self, rollout: &Rollout<'a>) -> Result<&'a Remote<'a>, Outcome> {
        self.together(&self.work(&rollout.calm), &BEFORE_CLUSTER).await?;
        let turns = self.work(&rollout.turns);
        // A new ZooKeeper server joins before one of the others is restarted: it may be there for one that is lost.
        let joins = |(_, plan): &Work<'a>| !turns.is_empty() && plan.in_phase(Phase::Ensemble).next().is_some();
        let (joining, new): (Vec<Work<'a>>, Vec<Work<'a>>) = self.work(&rollout.new).into_iter().partition(joins);
        let (join, rest) = BEFORE_CLUSTER.split_at(2);
        self.judge(&join_all(turns.iter().map(|work| self.admit(*work))).await)?;
        self.together(&joining, join).await?;
        self.reconfigure(Progress::Underway).await.map_err(|failure| self.fail(failure))?;
        for (index, work) in turns.into_iter().enumerate() {
            let others = index > 0 || !rollout.calm.is_empty() || !joining.is_empty();
            let turn = self.turn(work, &rollout.agents).await.map_err(|failure| self.fail(failure));
            turn.map_err(|end| if others { Outcome::SomeFailed } else { end })?;
            // The next host may be one whose server the ensemble cannot do without yet.
            self.reconfigure(Progress::Underway).await.map_err(|failure| self.fail(failure))?;
        }
        self.together(&new, &BEFORE_CLUSTER).await?;
        self.together(&joining, rest).await?;
        self.reconfigure(Progress::Complete).await.map_err(|failure| self.fail(failure))?;
        let primary = self.await_members().await?;
        if self.plan.pause {
            self.stage("resume automatic failover");
            primary.resume().await.map_err(|failure| self.fail(failure))?;
        }
        Ok(primary)
    }

    /// Packet filters let a new host in before it comes.
    async fn admit(&self, (remote, plan): Work<'a>) -> Result<(), Failure> {
        let is_update =
            |id: &str| plan.items.iter().any(|item| item.id == id && item.change.kind == ChangeKind::Update);
        if firewall::RESOURCES.iter().all(|id| is_update(id)) {
            for item in plan.items.iter().filter(|item| firewall::RESOURCES.contains(&item.id.as_str())) {
                remote.apply(&item.change, |_| {}).await?;
            }
        }
        Ok(())
    }

    pub(crate) fn fail(&self, failure: Failure) -> Outcome {
        self.reporter.say(&Event::Failed(failure));
        Outcome::Failed
    }

    /// Reports what failed; says whether all of it did.
    pub(crate) fn judge<T>(&self, results: &[Result<T, Failure>]) -> Result<(), Outcome> {
        let failures: Vec<&Failure> = results.iter().filter_map(|result| result.as_ref().err()).collect();
        for failure in &failures {
            self.reporter.say(&Event::Failed((*failure).clone()));
        }
        match failures.len() {
            0 => Ok(()),
            all if all == results.len() => Err(Outcome::Failed),
            _ => Err(Outcome::SomeFailed),
        }
    }

    /// The hosts with a role, of those that answer.
    pub(crate) fn with(&self, role: Role) -> impl Iterator<Item = &'a Remote<'a>> {
        self.remotes.iter().filter(move |remote| remote.host.has(role))
    }

    pub(crate) fn work(&self, plans: &[&'a HostPlan]) -> Vec<Work<'a>> {
        let remote = |plan: &HostPlan| self.remotes.iter().find(|remote| remote.host.name.as_str() == plan.host);
        plans.iter().filter_map(|plan| Some((remote(plan)?, *plan))).collect()
    }

    /// Whether a host had an agent at work when the run began.
    pub(crate) fn runs_member(&self, host: &str) -> bool {
        self.facts.get(host).is_some_and(|facts| facts.runs(units::AGENT))
    }

    pub(crate) fn stage(&self, stage: impl Into<String>) {
        self.reporter.say(&Event::StageStarted { stage: stage.into() });
    }

    /// All hosts at once, and none begins a phase before the others have ended the last.
    async fn together(&self, hosts: &[Work<'a>], phases: &[Phase]) -> Result<(), Outcome> {
        self.judge(&join_all(hosts.iter().map(|(remote, plan)| remote.begin(changes(plan, phases)))).await)?;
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
        let nobody_runs = !self.facts.values().any(|facts| facts.runs(units::AGENT));
        if phase == Phase::Agents && nobody_runs {
            // A new cluster begins with the first database host, so that everybody knows who initialises it.
            let (remote, plan) = others.remove(0);
            self.judge(&[self.host(phase, remote, plan).await])?;
        }
        self.judge(&join_all(others.iter().map(|(remote, plan)| self.host(phase, remote, plan))).await)?;
        if phase == Phase::Ensemble {
            self.reporter.say(&Event::Waiting { what: "ZooKeeper quorum".to_owned() });
            let changed = hosts.iter().filter(|(_, plan)| plan.in_phase(phase).next().is_some());
            self.judge(&join_all(changed.map(|(remote, _)| remote.await_zookeeper())).await)?;
        }
        Ok(())
    }

    /// One host: files and the restarts that they need, between two gates. Whatever fails leaves the next host as it is.
    async fn turn(&self, (remote, plan): Work<'a>, agents: &[String]) -> Result<(), Failure> {
        self.stage(format!("rolling change on {}", plan.host));
        let member = remote.host.has(Role::Postgres);
        let paused = self.plan.pause || self.facts.values().any(|facts| facts.paused);
        if plan.in_phase(Phase::Ensemble).next().is_some() {
            self.spares_server(remote).await?;
        }
        let runs = self.runs_member(&plan.host);
        let has_gap = self.plan.synchronous_gap;
        // Its `pghactl` has no `wait`, and its agent no findings to compare with.
        let is_old = self.facts.get(&plan.host).is_some_and(is_format_1);
        // A member that nobody can use may be what this turn mends, or what an undone change puts right.
        if member && runs && !paused && !has_gap && !is_old && !remote.is_useless().await? {
            remote.await_whole(agents, FIRST, SETTLE).await?;
        }
        let before = if member && runs { remote.findings().await? } else { Vec::new() };
        remote.begin(changes(plan, &BEFORE_CLUSTER)).await?;
        for phase in BEFORE_CLUSTER {
            self.host(phase, remote, plan).await?;
            if phase == Phase::Ensemble && plan.in_phase(phase).next().is_some() {
                remote.await_zookeeper().await?;
            }
        }
        if member {
            self.member(remote, false).await?;
        }
        if member && !paused && !has_gap {
            if self.awaits_restart(remote) {
                remote.await_pending().await?;
                self.settle(remote, agents).await?;
            } else {
                // What somebody has put off stays so.
                remote.await_whole(agents, GATE, SETTLE).await?;
            }
            if !is_old {
                remote.takes_settings(&before).await?;
            }
        }
        self.remember((remote, plan)).await
    }

    /// Has Postgres restarted where a setting waits for that, and tells how it goes.
    async fn settle(&self, remote: &Remote<'_>, agents: &[String]) -> Result<(), Failure> {
        let tell = |why: &str| {
            let (host, step) = (remote.name(), "wait for a healthy cluster".to_owned());
            self.reporter.say(&Event::StepWaits { host, step, why: why.to_owned() });
        };
        remote.settle(agents, tell).await
    }

    /// Whether the plan gives a member settings for which its Postgres has to be restarted.
    fn awaits_restart(&self, member: &Remote<'_>) -> bool {
        // What cannot be rendered has ended the run before.
        self.blueprint.awaiting_restart(member.host, self.facts).is_ok_and(|settings| !settings.is_empty())
    }

    /// An error where the ensemble cannot do without this host's server for a moment.
    pub(crate) async fn spares_server(&self, remote: &Remote<'_>) -> Result<(), Failure> {
        let Some(Ensemble { voters, .. }) = remote.ensemble().await? else { return Ok(()) };
        let votes = |server: &Remote<'_>| voters.number_at(&server.host.cluster_address).is_some();
        if !votes(remote) {
            return Ok(());
        }
        let others = self.with(Role::Zookeeper).filter(|server| server.host.name != remote.host.name && votes(server));
        let serving = try_join_all(others.map(Remote::serves_zookeeper)).await?;
        // The leader knows of servers whose hosts do not answer here.
        let followers = self.facts.values().find_map(|facts| facts.zookeeper_followers);
        let known = self.facts.values().filter(|facts| facts.runs(units::ZOOKEEPER)).count();
        let silent = followers.map_or(0, |followers| (followers + 1).saturating_sub(known));
        let others = serving.into_iter().filter(|serves| *serves).count() + silent;
        let all = voters.0.len();
        // One server alone has nobody to take its place.
        if all == 1 || others > all / 2 {
            return Ok(());
        }
        Err(Failure {
            hint: Some("fix the other hosts first; no running service was interrupted".to_owned()),
            ..remote.failure(
                "restart the ZooKeeper server",
                format!("{others} of the other {} servers are running: stopping this one would lose quorum", all - 1),
            )
        })
    }

    /// Nobody takes over from here on. Every member gets the mark first: whichever answers the next run tells of it.
    async fn pause(&self) -> Result<(), Failure> {
        if self.interrupt.is_requested() {
            return Err(Failure { host: None, step: "pause".to_owned(), cause: INTERRUPTED.to_owned(), hint: None });
        }
        self.stage("pause");
        let members: Vec<&Remote<'_>> =
            self.with(Role::Postgres).filter(|member| self.runs_member(member.host.name.as_str())).collect();
        try_join_all(members.iter().map(|member| member.mark_pause())).await?;
        match members.first() {
            Some(member) => member.pause().await,
            None => Ok(()),
        }
    }

    /// What a host has to do in one phase.
    pub(crate) async fn host(&self, phase: Phase, remote: &Remote<'_>, plan: &HostPlan) -> Result<(), Failure> {
        for item in plan.in_phase(phase) {
            self.step(remote, &item.change).await?;
        }
        Ok(())
    }

    /// One change of a host.
    pub(crate) async fn step(&self, remote: &Remote<'_>, change: &Change) -> Result<(), Failure> {
        let step = &change.summary;
        self.uninterrupted(remote, step)?;
        self.told(remote, step, remote.apply(change, |why| self.waits(remote, step, why))).await
    }

    /// Does something on a host, and tells when it begins and how long it has taken.
    pub(crate) async fn told<T>(
        &self,
        remote: &Remote<'_>,
        step: &str,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let (host, step, began) = (remote.name(), step.to_owned(), Instant::now());
        self.reporter.say(&Event::StepStarted { host: host.clone(), step: step.clone() });
        let done = work.await?;
        let milliseconds = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.reporter.say(&Event::StepDone { host, step, milliseconds });
        Ok(done)
    }

    /// Tells what a step waits for.
    pub(crate) fn waits(&self, remote: &Remote<'_>, step: &str, why: &str) {
        let (host, step, why) = (remote.name(), step.to_owned(), why.to_owned());
        self.reporter.say(&Event::StepWaits { host, step, why });
    }

    /// An error where somebody wants the run to end before a step.
    pub(crate) fn uninterrupted(&self, remote: &Remote<'_>, step: &str) -> Result<(), Failure> {
        if !self.interrupt.is_requested() {
            return Ok(());
        }
        let hint = Some("run again to continue".to_owned());
        Err(Failure { hint, ..remote.failure(step, INTERRUPTED) })
    }

    /// Writes down on a host what it has now.
    async fn remember(&self, (remote, plan): Work<'a>) -> Result<(), Failure> {
        match &plan.manifest {
            Some(manifest) => {
                remote.apply(manifest, |_| {}).await?;
                remote.order("clear the unfinished-run marker", &format!("rm -f {BEGUN}")).await
            }
            None => Ok(()),
        }
    }

    /// Waits until one member is the primary and all others follow it; tells who it is.
    pub(crate) async fn await_members(&self) -> Result<&'a Remote<'a>, Outcome> {
        let touches = |plan: &HostPlan| {
            [Phase::Agents, Phase::Ensemble].iter().any(|phase| plan.in_phase(*phase).next().is_some())
        };
        let changed = self.plan.hosts.iter().any(touches);
        if changed {
            self.reporter
                .say(&Event::Waiting { what: "one primary, with the other members as its standbys".to_owned() });
        }
        // A role read on one host may be gone when another host answers: a second look settles it. Where nobody leads, as after an outage of all,
        // members agree on somebody first.
        let (mut looks, since) = (0, Instant::now());
        let patience = if changed { FIRST } else { Duration::ZERO };
        let primaries = loop {
            let waits = self
                .with(Role::Postgres)
                .map(|remote| async move { self.member(remote, !changed).await.map(|role| (remote, role)) });
            let roles = match try_join_all(waits).await {
                Ok(roles) => roles,
                Err(failure) => return Err(self.fail(failure)),
            };
            let leads = |(remote, role)| (role == MemberRole::Primary).then_some(remote);
            let primaries: Vec<&Remote<'_>> = roles.into_iter().filter_map(leads).collect();
            if let [primary] = primaries.as_slice() {
                return Ok(primary);
            }
            looks += 1;
            if looks >= 3 && (!primaries.is_empty() || since.elapsed() >= patience) {
                break primaries;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        };
        let names: Vec<String> = primaries.iter().map(|remote| remote.name()).collect();
        Err(self.fail(Failure {
            host: None,
            step: "find the primary".to_owned(),
            cause: if names.is_empty() {
                "every member is a standby".to_owned()
            } else {
                format!("more than one member reports that it is the primary: {}", names.join(", "))
            },
            hint: Some("check `pghactl list` and `journalctl -u pgha-agent` on the database hosts".to_owned()),
        }))
    }

    pub(crate) async fn member(&self, remote: &Remote<'_>, settled: bool) -> Result<MemberRole, Failure> {
        let tell = |why: &str| {
            let (host, step) = (remote.name(), "wait for the member".to_owned());
            self.reporter.say(&Event::StepWaits { host, step, why: why.to_owned() });
        };
        remote.await_member(self.blueprint.cluster.port, settled, &self.copying, tell).await
    }

    async fn databases(&self, primary: &Remote<'_>) -> Result<(), Outcome> {
        if self.plan.database.is_empty() {
            return Ok(());
        }
        let blueprint = self.blueprint;
        let made = primary.make_databases(&blueprint.cluster, &self.plan.database, &blueprint.secrets, true).await;
        made.map_err(|failure| self.fail(failure))?;
        if self.plan.database.passwords.is_empty() {
            return Ok(());
        }
        blueprint.secrets.are_set().map_err(|error| {
            let (step, cause) = ("save the secrets file".to_owned(), error.to_string());
            self.fail(Failure {
                host: None,
                step,
                cause,
                hint: Some("run again to set the passwords again".to_owned()),
            })
        })
    }
}

fn changes<'b>(plan: &'b HostPlan, phases: &'b [Phase]) -> impl Iterator<Item = &'b Change> {
    plan.items.iter().filter(|item| phases.contains(&item.phase)).map(|item| &item.change)
}
