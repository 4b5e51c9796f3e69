//! `pgha-install adopt`: connects to both sides, locks the source's hosts, which also store the progress, and runs the engine.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::time::Instant;

use futures_util::future::join_all;
use pgha_commands::adopt::Server;
use pgha_inventory::{Adoption, AdoptionIntent};
use pgha_ssh::SshError;
use tokio::sync::Mutex;

use super::engine::Engine;
use super::hosts::in_place::{Beside, Tally};
use super::hosts::ssh::{self, Ssh};
use super::runs;
use super::setup::Setup;
use super::task::Goal;
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::site::agents::{SiteAgents, SiteHosts};
use crate::engine::stages::{self, Hosts};
use crate::engine::workflow::{Identity, Store, WorkflowError as _};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::host::remote::Remote;
use crate::output::Reporter;
use crate::output::event::{Event, Failure, refusal};
use crate::roles::Blueprint;
use crate::roles::adoption::{RECORD, records_another};
use crate::roles::postgres::names::AGENT_UNIT;

pub(crate) async fn run(context: &Context, goal: Goal) -> Result<Outcome, CommandError> {
    let cluster = context.cluster()?;
    let Some(adoption) = &cluster.adopt else {
        return match (cluster.adoption_intent, goal) {
            (AdoptionIntent::Finished, Goal::Finish) => {
                context.remark("the adoption is finished; you can remove [adopt] from the inventory".to_owned());
                Ok(Outcome::Done(0))
            }
            (AdoptionIntent::Finished, _) => Err(CommandError::failed("the adoption is finished")),
            _ => Err(CommandError::usage("the inventory has no [adopt]: write one with `pgha-install init --from`")),
        };
    };
    let run = Run { context, blueprint: &runs::blueprint(context)?, adoption, goal };
    if !adoption.in_place {
        return Box::pin(run.to_new_hosts()).await;
    }
    match Box::pin(context.with_hosts(run.blueprint, async |hosts| Box::pin(run.in_place(hosts)).await)).await? {
        Outcome::Done(_) if goal == Goal::Finish => Box::pin(runs::finish(context)).await,
        outcome => Ok(outcome),
    }
}

#[derive(Clone, Copy)]
struct Run<'a> {
    context: &'a Context,
    blueprint: &'a Blueprint,
    adoption: &'a Adoption,
    goal: Goal,
}

impl Run<'_> {
    async fn to_new_hosts(self) -> Result<Outcome, CommandError> {
        let Self { context, goal, .. } = self;
        let (started, cluster, reporter) = (Instant::now(), &self.blueprint.cluster, &context.announce()?);
        let fail = |failure| CommandError::from_failure(failure, reporter);
        let (mut sources, mut entries, mut remotes) = (Vec::new(), Vec::new(), Vec::new());
        let logins = join_all(self.adoption.hosts.iter().map(|entry| context.log_in(cluster, &entry.host))).await;
        for (entry, login) in self.adoption.hosts.iter().zip(logins) {
            match login? {
                Ok(session) => {
                    sources.push(Remote { host: &entry.host, session });
                    entries.push(entry);
                }
                Err(SshError::Unreachable { .. }) if goal == Goal::Finish && context.options.force => {
                    context
                        .remark(format!("{} is unreachable and is not stopped: keep it powered off", entry.host.name));
                }
                Err(error) => return Err(fail(login_failure(entry.host.name.to_string(), &error))),
            }
        }
        let logins = join_all(cluster.hosts.iter().map(|host| context.log_in(cluster, host))).await;
        for (host, login) in cluster.hosts.iter().zip(logins) {
            match login? {
                Ok(session) => remotes.push(Remote { host, session }),
                Err(error) => context.remark(format!("{}: {error}", host.name)),
            }
        }
        let servers = sources.iter().zip(entries);
        let servers: Vec<_> =
            servers.map(|(remote, it)| (remote, ssh::server(cluster, remote, Some(it), &it.data_dir))).collect();
        let locks = ssh::lock(context, &sources).await.map_err(fail)?;
        // This waits for the steps that a killed run has left on the cluster's hosts. A failure must not keep the source
        // down, and the steps that change those hosts lock them again.
        drop(ssh::lock(context, &remotes).await);
        let result = Box::pin(self.reach_goal(reporter, &servers, &remotes, &sources, None)).await;
        drop(locks);
        stages::disconnect(&sources).await;
        stages::disconnect(&remotes).await;
        let next = match goal {
            Goal::Prepare => "The balancers lead to the primary. Move the applications to them before --cutover.",
            Goal::Cutover => {
                "pgha has the primary, and the source follows it. Go on with --finish, or return with --back."
            }
            Goal::Back => {
                "The source's manager has the primary. Its archive lacks the WAL since a cutover: take a new backup."
            }
            Goal::Finish => "The adoption is finished. The source is stopped, and its data is still on its disks.",
        };
        match result {
            Ok(Outcome::Done(changes)) => {
                reporter.report(&Event::finished(changes, started, vec![next.to_owned()]));
            }
            Ok(Outcome::SomeFailed) if goal == Goal::Back => context.remark(next.to_owned()),
            _ => {}
        }
        result
    }

    async fn in_place(self, hosts: &Hosts<'_>) -> Result<Outcome, Outcome> {
        let _locks = stages::lock(hosts).await?;
        let facts = stages::inspect(hosts).await?;
        if self.goal != Goal::Back && !hosts.all_reachable() {
            return Err(Outcome::Failed);
        }
        let members = members(hosts, self.adoption, &facts).map_err(|failure| hosts.fail(failure))?;
        let tally = Tally::default();
        let (beside, remotes) = (Beside::new(hosts, self.adoption, &members, &tally), &hosts.remotes);
        let steps = match Box::pin(self.reach_goal(hosts.reporter, &members, remotes, remotes, Some(beside))).await {
            Ok(Outcome::Done(steps)) if self.goal != Goal::Finish => steps,
            Ok(outcome) | Err(CommandError::Stopped(outcome)) => return Ok(outcome),
            Err(error) => {
                self.context.report(&error);
                return Err(Outcome::Failed);
            }
        };
        let next = if self.goal == Goal::Cutover {
            let advice = [
                "",
                "A server's own address and port do not follow the primary: move the applications to the strings above.",
                "pgha has the primary. Go on with --finish, or return with --back, which stops pgha's balancers.",
            ];
            [stages::next_steps(hosts.blueprint, &facts), advice.map(str::to_owned).into()].concat()
        } else {
            vec!["The source has the primary. --cutover makes the remaining changes and moves it to pgha.".to_owned()]
        };
        hosts.report_finished(tally.made().unwrap_or(steps), next);
        Ok(if hosts.all_reachable() { Outcome::Done(steps) } else { Outcome::Partly })
    }

    /// `remotes` are the cluster's hosts, and `locked` those that store the progress.
    async fn reach_goal<'a>(
        &'a self,
        reporter: &'a Reporter,
        servers: &'a [(&'a Remote<'a>, Server)],
        remotes: &'a [Remote<'a>],
        locked: &'a [Remote<'a>],
        beside: Option<Beside<'a>>,
    ) -> Result<Outcome, CommandError> {
        let Self { context, blueprint, adoption, goal } = *self;
        let (Blueprint { cluster, secrets, .. }, options) = (blueprint, &context.options);
        let site = SiteHosts { inventory: &options.inventory, cluster, secrets, remotes };
        let agents = Mutex::new(SiteAgents::new(site));
        let mut engine = Engine {
            sides: &Ssh { context, blueprint, adoption, goal, reporter, servers, site, agents, beside },
            setup: &Setup::new(cluster, adoption, secrets, servers.iter().map(|(remote, _)| remote.name()).collect()),
            goal,
            force: options.force,
            reporter,
            interrupt: context.run_options().interrupt,
            findings: OnceCell::new(),
            needs_attention: Cell::new(false),
        };
        let store = Store::new(locked, options.read_only);
        let resumes = store.resumable(&Identity::new(goal.verb(), Vec::new())).await.is_some();
        let confirm: &dyn Fn(&[String]) -> bool = &|warnings| context.confirm(warnings);
        let prompt = (!options.assume_yes).then_some(confirm);
        Box::pin(engine.run(store, resumes, &context.operator, prompt)).await
    }
}

/// In place, any member may have the newest commits, so all must be reachable and in the inventory.
fn members<'a>(
    hosts: &'a Hosts<'a>,
    adoption: &Adoption,
    facts: &BTreeMap<String, Facts>,
) -> Result<Vec<(&'a Remote<'a>, Server)>, Failure> {
    let (cluster, installation) = (&hosts.blueprint.cluster, hosts.blueprint.secrets.installation());
    for (name, facts) in facts {
        if Manifest::all_of(facts).iter().any(|manifest| manifest.installation != installation) {
            return Err(refusal(format!("another inventory or secrets file manages {name}"), "use that one"));
        }
        if records_another(facts, adoption) {
            return Err(refusal(
                format!("{name} has begun another adoption"),
                format!("restore [adopt] from {RECORD}"),
            ));
        }
        let is_unlisted = |name: &&String| cluster.hosts.iter().all(|host| host.name.as_str() != name.as_str());
        if let Some(name) = facts.members.keys().find(is_unlisted).filter(|_| facts.runs(AGENT_UNIT)) {
            return Err(refusal(format!("the member {name} is not in the inventory"), "add it again"));
        }
    }
    let mut members = Vec::new();
    for host in cluster.members() {
        let Some(remote) = hosts.remotes.iter().find(|remote| remote.host.name == host.name) else {
            return Err(refusal("an adoption in place needs all members", format!("start {}", host.name)));
        };
        let source = adoption.hosts.iter().find(|server| server.host.name == host.name);
        let found = facts.get(host.name.as_str()).and_then(|facts| facts.data_dir.as_ref()).map(|dir| &dir.path);
        let data_dir = source.map(|it| &it.data_dir).or(found).cloned().unwrap_or_else(|| cluster.data_dir(host));
        members.push((remote, ssh::server(cluster, remote, source, &data_dir)));
    }
    Ok(members)
}

fn login_failure(host: String, error: &SshError) -> Failure {
    let hint = match error {
        SshError::Unreachable { .. } => {
            Some("start it; if it is permanently lost, keep it off and remove it from adopt.hosts")
        }
        _ => error.hint(),
    };
    Failure {
        host: Some(host),
        step: "connect to the source".to_owned(),
        cause: error.to_string(),
        hint: hint.map(str::to_owned),
    }
}
