//! The jobs on the source's own hosts. Until the cutover, only pgha's ZooKeeper runs beside the source.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use pgha_commands::adopt::{self, Action};
use pgha_core::types::name::{NodeName, SlotName};
use pgha_inventory::model::{REST_PORT, ZOOKEEPER_PORT};
use pgha_inventory::{Adoption, SourceHost, unsuitable};

use crate::engine::apply::sequence::{apply_and_verify, in_parallel, open_firewalls};
use crate::engine::apply::{Run, SETTLE, write_manifest_early};
use crate::engine::gates::await_healthy;
use crate::engine::outcome::Outcome;
use crate::engine::plan::{HostPlan, Item, Plan, planned};
use crate::engine::reconfigure::reconfigure;
use crate::engine::site::agents::SiteHosts;
use crate::engine::stages::{self, Confirmation, Hosts};
use crate::host::agent::Agent;
use crate::host::ensemble::Progress;
use crate::host::facts::{DataDir, Facts, ListenerFact};
use crate::host::force;
use crate::host::manifest::Manifest;
use crate::host::operation::Operation;
use crate::host::poll::{Schedule, Verdict, poll};
use crate::host::remote::{Remote, archive_hosts};
use crate::host::script::Script;
use crate::operations::adopt::engine::{LONG, all_of};
use crate::operations::adopt::sides::Job;
use crate::operations::adopt::source::Survey;
use crate::output::event::Failure;
use crate::resource::{Change, ChangeKind, Danger};
use crate::roles::postgres::names::{AGENT_BINARY, PGHACTL};
use crate::roles::{Phase, zookeeper};

type AllFacts = BTreeMap<String, Facts>;

/// The changes of one command. Each of its jobs plans again what the earlier ones have left, so only the first plan counts.
#[derive(Default)]
pub(in crate::operations::adopt) struct Tally {
    planned: Cell<Option<usize>>,
    /// Those that wait for the cutover.
    deferred: Cell<usize>,
}

impl Tally {
    /// `None` if the command has applied no plan.
    pub(crate) fn made(&self) -> Option<usize> {
        Some(self.planned.get()?.saturating_sub(self.deferred.get()))
    }
}

pub(in crate::operations::adopt) struct Beside<'a> {
    hosts: &'a Hosts<'a>,
    adoption: &'a Adoption,
    members: &'a [(&'a Remote<'a>, adopt::Server)],
    /// The plan that [`Self::check`] has shown.
    installation: RefCell<Option<(AllFacts, Plan)>>,
    has_started_backup: Cell<bool>,
    tally: &'a Tally,
}

impl<'a> Beside<'a> {
    pub(crate) fn new(
        hosts: &'a Hosts<'a>,
        adoption: &'a Adoption,
        members: &'a [(&'a Remote<'a>, adopt::Server)],
        tally: &'a Tally,
    ) -> Self {
        Self { hosts, adoption, members, installation: RefCell::default(), has_started_backup: Cell::new(false), tally }
    }

    /// Refuses whatever would disturb the source, and shows the plan of the installation. Changes nothing.
    pub(super) async fn check(&self) -> Result<(), Outcome> {
        let installation = Box::pin(self.plan_installation()).await?;
        self.hosts.reporter.report(&planned(&installation.1));
        self.installation.replace(Some(installation));
        Ok(())
    }

    pub(super) async fn run(&self, job: Job, confirm: &dyn Fn(&[String]) -> bool) -> Result<(), Outcome> {
        let hosts = self.hosts;
        match job {
            Job::Install => Box::pin(self.install()).await,
            Job::StartServices => Box::pin(self.start_services()).await,
            Job::StopServices => Box::pin(stop_services(hosts)).await,
            Job::Apply => Box::pin(self.apply(confirm)).await,
            Job::StartBackup if self.has_started_backup.get() => Ok(()),
            Job::StartBackup => Box::pin(hosts.start_full_backup()).await.map_err(|failure| hosts.fail(failure)),
            Job::AwaitBackup => Box::pin(await_backup(hosts)).await.map_err(|failure| hosts.fail(failure)),
            // That run needs the locks of this one, and follows it.
            Job::Forget => Ok(()),
        }
    }

    fn sources(&self) -> impl Iterator<Item = &'a (&'a Remote<'a>, adopt::Server)> + use<'a> {
        self.members.iter().filter(|(_, server)| server.manager.is_some())
    }

    /// The hosts as they will be without the source's manager.
    async fn gather(&self) -> Result<AllFacts, Outcome> {
        let mut all = stages::gather(self.hosts).await?;
        for source in &self.adoption.hosts {
            if let Some(facts) = all.get_mut(source.host.name.as_str()) {
                hide_source(facts, source, self.hosts.blueprint.cluster.port);
            }
        }
        Ok(all)
    }

    async fn plan_installation(&self) -> Result<(AllFacts, Plan), Outcome> {
        let hosts = self.hosts;
        let mut facts = self.gather().await?;
        stages::query_sources(hosts, &mut facts).await?;
        stages::preflight(hosts, &facts)?;
        stages::probe_versions(hosts, &facts).await?;
        let mut plan = stages::plan(hosts, &facts)?;
        let mut failures = Vec::new();
        for remote in &hosts.remotes {
            let host = plan.hosts.iter().find(|host| host.host == remote.name());
            if let (Some(host), Some(facts)) = (host, facts.get(&remote.name())) {
                failures.extend(collisions(hosts, remote, host, facts));
            }
        }
        for (remote, server) in self.sources() {
            let data_dir: &Path = &server.data_dir;
            if let Some((why, help)) = unsuitable(data_dir, hosts.blueprint.cluster.version) {
                failures.push(remote.failure("check", format!("{} {why}: {help}", data_dir.display())));
            }
            let check = adopt::Change { server: server.clone(), action: Action::CheckDirectory };
            failures.extend(remote.ask("check", &check, Duration::from_secs(30)).await.err());
            plan.hosts.iter_mut().filter(|host| host.host == remote.name()).for_each(protect_packages);
        }
        hosts.require_none(failures)?;
        stages::probe_ports(hosts, &facts, &plan).await?;
        Ok((facts, plan))
    }

    async fn begin<'r>(&'r self, facts: &'r AllFacts, plan: &'r Plan) -> Result<Run<'r>, Outcome> {
        if self.tally.planned.get().is_some_and(|changes| changes > 0) {
            return stages::continue_apply(self.hosts, facts, plan).await;
        }
        self.tally.planned.set(Some(plan.changes()));
        stages::begin_apply(self.hosts, facts, plan).await
    }

    async fn install(&self) -> Result<(), Outcome> {
        let (facts, plan) = match self.installation.take() {
            Some(shown) => shown,
            None => Box::pin(self.plan_installation()).await?,
        };
        let fail = |failure| self.hosts.fail(failure);
        let run = self.begin(&facts, &plan).await?;
        let items = plan.hosts.iter().flat_map(|host| &host.items);
        self.tally.deferred.set(items.filter(|item| item.phase > Phase::Ensemble).count());
        let work = run.work(&plan.hosts.iter().collect::<Vec<_>>());
        Box::pin(open_firewalls(&run)).await?;
        Box::pin(in_parallel(&run, &work, &[Phase::Prepare, Phase::Ensemble])).await?;
        reconfigure(&run, Progress::Complete).await.map_err(fail)?;
        all_of(work.iter().copied().map(write_manifest_early)).await.map_err(fail)
    }

    async fn start_services(&self) -> Result<(), Outcome> {
        let (hosts, facts) = (self.hosts, self.gather().await?);
        let plan = stages::plan(hosts, &facts)?;
        let run = self.begin(&facts, &plan).await?;
        let mut work = run.work(&plan.hosts.iter().collect::<Vec<_>>());
        Box::pin(in_parallel(&run, &work, &[Phase::Services])).await?;
        // This only enables these agents and guards: their condition does not hold yet.
        work.retain(|(_, plan)| self.sources().any(|(remote, _)| remote.name() == plan.host));
        Box::pin(in_parallel(&run, &work, &[Phase::Agents])).await?;
        // A file that is lost in a power cut would keep the agent from starting.
        let flushes = hosts.remotes.iter().map(|it| it.run_checked("flush the installation", "sync -f /etc /usr"));
        all_of(flushes).await.map_err(|failure| hosts.fail(failure))
    }

    async fn apply(&self, confirm: &dyn Fn(&[String]) -> bool) -> Result<(), Outcome> {
        let hosts = self.hosts;
        let facts = stages::gather(hosts).await?;
        stages::preflight(hosts, &facts)?;
        let mut plan = stages::plan(hosts, &facts)?;
        stages::show_plan(hosts, &facts, &mut plan).await?;
        Confirmation::new(confirm).require(hosts, &facts, &plan)?;
        let run = self.begin(&facts, &plan).await?;
        self.tally.deferred.set(0);
        // The plan has not started them, so its own gate would allow only a few seconds.
        for (remote, _) in self.sources() {
            run.member(remote, false).await.map_err(|failure| hosts.fail(failure))?;
        }
        let mut items = plan.hosts.iter().flat_map(|host| &host.items);
        self.has_started_backup.set(items.any(|item| item.id == "command first-backup"));
        Box::pin(apply_and_verify(&run)).await
    }
}

pub(super) fn member_slots(survey: &Survey) -> Vec<String> {
    let slots = survey.servers.iter().flat_map(|server| {
        let name = server.patroni.as_ref().and_then(|patroni| NodeName::try_from(patroni.name.as_str()).ok());
        [SlotName::parse(server.setting("primary_slot_name")), name.as_ref().map(NodeName::slot)]
    });
    slots.flatten().map(|slot| slot.to_string()).collect()
}

/// On every member, because it also shows that the agent reaches ZooKeeper.
pub(super) async fn forget(hosts: SiteHosts<'_>) -> Result<(), Failure> {
    for remote in hosts.remotes.iter().filter(|remote| remote.host.is_member()) {
        let command = format!("{AGENT_BINARY} forget --if-exists {}", hosts.cluster.name);
        change(remote, "clear the state of an earlier cutover", command).await?;
    }
    Ok(())
}

pub(super) async fn switch_over<'a>(
    head: &Remote<'_>,
    members: impl Iterator<Item = &'a Remote<'a>>,
    force: bool,
) -> Result<(), Failure> {
    let agents: Vec<String> = members.map(|it| it.host.endpoint(REST_PORT)).collect();
    let command = force::script(&format!("{PGHACTL} switchover --candidate {} --yes", head.name()), force);
    // It is refused until the head has usable copies of the logical slots.
    let attempt = async || {
        await_healthy(head, &agents, LONG.0, SETTLE).await?;
        if Agent::new(&head.session, Duration::from_secs(2)).is_primary().await.unwrap_or_default() {
            return Ok(Verdict::Passed(()));
        }
        Ok(match change(head, "switch over", command.clone()).await {
            Ok(()) => Verdict::Advanced,
            Err(failure) if force::is_refusal(&failure.cause) => Verdict::Failed(failure),
            Err(failure) => Verdict::Pending(failure),
        })
    };
    poll(Schedule::timeout(LONG.0, LONG.1), attempt).await?.map_err(|unmet| unmet.why)
}

async fn await_backup(hosts: &Hosts<'_>) -> Result<(), Failure> {
    for remote in archive_hosts(&hosts.blueprint.cluster, &hosts.remotes).0 {
        let step = "wait for the backup";
        let command = "systemctl show -P SubState pgha-backup.service pgha-backup-full.service";
        let check = async || {
            let output = remote.run(step, command, &[], Duration::from_secs(60)).await?;
            Ok(match output.stdout.split_whitespace().find(|state| *state != "dead") {
                None => Verdict::Passed(()),
                Some("start") => Verdict::Suspended,
                Some(_) => Verdict::Pending("it has failed; see `journalctl -u 'pgha-backup*'`"),
            })
        };
        let schedule = Schedule::timeout(Duration::from_secs(5), Duration::from_secs(1));
        hosts
            .timed_step(remote, step, poll(schedule, check))
            .await?
            .map_err(|unmet| remote.failure(step, unmet.why))?;
    }
    Ok(())
}

/// Health checks and the firewall would disturb the source, and backups would fail. A unit that pgha has not installed stays.
async fn stop_services(hosts: &Hosts<'_>) -> Result<(), Outcome> {
    let facts = &stages::gather(hosts).await?;
    let stops = hosts.remotes.iter().map(|remote| async move {
        let Some(manifest) = facts.get(&remote.name()).and_then(Manifest::of) else { return Ok(()) };
        let units = manifest.resources.keys().filter_map(|id| id.strip_prefix("unit "));
        let units: Vec<&str> = units.filter(|unit| *unit != zookeeper::names::UNIT).collect();
        if units.is_empty() {
            return Ok(());
        }
        let script = format!(
            "set -e; systemctl disable --quiet --now {}; systemctl stop 'pgha-backup*'; sync -d /etc/systemd/system/*.wants",
            units.join(" ")
        );
        change(remote, "stop pgha's services", script).await
    });
    all_of(stops).await.map_err(|failure| hosts.fail(failure))
}

/// Runs a script that changes the host. The next run waits for it if this one is killed.
async fn change(remote: &Remote<'_>, step: &str, text: String) -> Result<(), Failure> {
    let output =
        remote.run_step(step, &Script { text, input: Arc::from([]), timeout: Duration::from_secs(900) }).await?;
    if output.ok() { Ok(()) } else { Err(remote.failure(step, output.error_summary())) }
}

/// Removes what the source's manager gives up at the cutover.
fn hide_source(facts: &mut Facts, source: &SourceHost, own_port: u16) {
    facts.data_dir = Some(DataDir { path: source.data_dir.clone(), mount_owner: String::new() });
    facts.clusters.remove(&source.unit);
    facts.listeners.retain(|it| it.port != source.port || it.port != own_port);
    if source.patroni_config.is_some() {
        facts.listeners.retain(|it| it.port != REST_PORT || !(it.unit.is_empty() || it.unit == source.unit));
        facts.holders.retain(|(_, program)| program != "patroni" && !program.starts_with("python"));
        // Patroni answers like an agent.
        (facts.running_as, facts.leader, facts.settings, facts.paused) = (None, None, None, false);
        facts.agent.clear();
        facts.members.clear();
        facts.synchronous.clear();
    }
}

/// What an installation would replace after a confirmation may be the source's balancer, pooler or DCS.
fn collisions(hosts: &Hosts<'_>, remote: &Remote<'_>, plan: &HostPlan, facts: &Facts) -> Vec<Failure> {
    let losses = plan.items.iter().filter_map(|item| match &item.change.danger {
        Some(Danger::Loss(text)) => Some(text.clone()),
        _ => None,
    });
    let steps = hosts.blueprint.steps(remote.host, &BTreeMap::new()).unwrap_or_default();
    let manifests = Manifest::all_of(facts);
    let collides = |it: &&ListenerFact| {
        let is_needed = steps.iter().any(|step| step.resource.id() == format!("unit {}", it.unit))
            || (it.port == ZOOKEEPER_PORT && remote.host.is_zookeeper());
        is_needed && !manifests.iter().any(|manifest| manifest.has_unit(&it.unit))
    };
    let listeners = facts.listeners.iter().filter(collides).map(|it| format!("{} serves port {}", it.process, it.port));
    let failure = |what: String| Failure {
        hint: Some("give that role of pgha to another host, or remove the service and its configuration".to_owned()),
        ..remote.failure("check", format!("pgha would collide with a service that the source may need: {what}"))
    };
    losses.chain(listeners).map(failure).collect()
}

fn protect_packages(plan: &mut HostPlan) {
    for item in std::mem::take(&mut plan.items) {
        if let Operation::InstallPackages { names } = &item.change.operation {
            let check = Operation::CheckPackages { names: names.clone() };
            let (id, change) = (format!("check of {}", item.id), Change::new(ChangeKind::Create, check));
            plan.items.push(Item { phase: item.phase, id, change });
        }
        plan.items.push(item);
    }
}
