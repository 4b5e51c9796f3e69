//! `pgha-install recover`: rebuilds a cluster around the survivors after most ZooKeeper servers are lost.

use futures_util::future::join_all;
use pgha_inventory::edit;
use pgha_inventory::model::{Cluster, Host, Leaving};
use pgha_ssh::SshError;

use super::rebuild::rebuild;
use super::retire::{retire_ensemble, uninstall_returned};
use crate::engine::command::both_sites::{converge_sites, pass_on};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::command::inputs::require_hosts;
use crate::engine::outcome::Outcome;
use crate::engine::workflow::{Evidence, Identity, Step, Workflow, WorkflowRun};

pub(crate) async fn run(
    context: &Context,
    names: &[String],
    candidate: Option<&str>,
    unpairs: bool,
) -> Result<Outcome, CommandError> {
    let text = context.inventory_text()?;
    let before = context.parse(&text)?;
    require_hosts(&before, names)?;
    let mut remaining = context.parse(&edit::without(&text, names)?).map_err(|error| {
        CommandError::Usage(format!(
            "the inventory is invalid without {}. Move their roles to other hosts in the inventory, and run `recover` again \
             (see docs/guides/disaster-recovery.md):\n{error}",
            names.join(", ")
        ))
    })?;
    if unpairs {
        if remaining.other_inventory().is_none() {
            return Err(CommandError::usage("the inventory names no other site; omit --unpair"));
        }
        remaining.forget_other_site();
    }
    if let Some(name) = candidate
        && remaining.members().all(|host| host.name.as_str() != name)
    {
        return Err(CommandError::Usage(format!("--candidate: {name} is not a surviving member")));
    }
    if let Some(host) = remaining.members().find(|host| Some(host.name.as_str()) == candidate && host.tags.is_delayed())
    {
        return Err(CommandError::Usage(format!(
            "--candidate: {} is a delayed standby; remove its `delay` to have it replay all WAL and be promoted",
            host.name
        )));
    }
    // In the inventory's order, so that the order of the arguments does not matter for resuming.
    let lost: Vec<Host> = before.hosts.iter().filter(|host| names.contains(&host.name.to_string())).cloned().collect();
    let identity = Identity::new(context.options.verb, lost.iter().map(|host| host.name.to_string()).collect());
    let steps = vec![
        Step::new("retire the old ZooKeeper ensemble", Task::Retire, Evidence::Unknown),
        Step::new("start a new ensemble and a primary", Task::Rebuild, Evidence::Unknown),
        Step::new("remove the lost hosts from the inventory", Task::UpdateInventory, Evidence::Incomplete),
    ];
    let outcome = if context.options.read_only { Outcome::Planned(1) } else { Outcome::Done(0) };
    let mut recovery = Recovery { context, original: &text, remaining: &remaining, names, lost, candidate, outcome };
    WorkflowRun::open(context, &remaining, identity, steps).await?.execute(&mut recovery).await?;
    if unpairs {
        let next = "if this is a standby site, run `site promote` next. Then remove any [standby_cluster] from the \
                    inventory, and apply it with --unpair";
        context.remark(next.to_owned());
    }
    if unpairs || remaining.other_inventory().is_none() {
        return Ok(recovery.outcome);
    }
    let blueprint = context.blueprint_of(remaining.clone(), Leaving::default())?;
    Ok(pass_on(context, &blueprint, recovery.outcome).await)
}

/// `--readmit`: adds lost hosts that have returned, and that the inventory lists again.
pub(crate) async fn readmit(context: &Context, names: &[String]) -> Result<Outcome, CommandError> {
    // Listing them again undoes the recovery's edit, as the operator intends. `cluster` reports a syntax error.
    if let Ok(without) = edit::without(&context.inventory_text()?, names) {
        context.edits_from(&without);
    }
    require_hosts(&context.cluster()?, names)?;
    let (blueprint, confirm) = (context.blueprint()?, |dangers: &[String]| context.confirm(dangers));
    let keeps_backups = context.options.keeps_backups;
    let run =
        context.with_hosts(&blueprint, async |hosts| uninstall_returned(hosts, names, keeps_backups, &confirm).await);
    let outcome = Box::pin(run).await?;
    if matches!(outcome, Outcome::Done(_)) { converge_sites(context, &blueprint).await } else { Ok(outcome) }
}

enum Task {
    Retire,
    Rebuild,
    UpdateInventory,
}

struct Recovery<'a> {
    context: &'a Context,
    /// The inventory before the command.
    original: &'a str,
    remaining: &'a Cluster,
    names: &'a [String],
    lost: Vec<Host>,
    candidate: Option<&'a str>,
    /// The result of the last run on the hosts.
    outcome: Outcome,
}

impl Workflow for Recovery<'_> {
    type Task = Task;
    type Error = CommandError;
    /// A repeated first step would retire the new ensemble.
    const DURABLE: bool = true;

    async fn action(&mut self, task: &Task) -> Result<(), CommandError> {
        let (context, remaining, lost, candidate) = (self.context, self.remaining, &self.lost, self.candidate);
        // Each step loads its own, because the first one replaces a CA.
        let load = || context.blueprint_of(remaining.clone(), Leaving::default());
        let outcome = match task {
            Task::Retire => {
                let (blueprint, answering) = (load()?, answering(context, remaining, lost).await?);
                if remaining.unpairs {
                    context
                        .remark("--unpair: the other site is not fenced if it returns; keep its hosts off".to_owned());
                }
                let confirm = |dangers: &[String]| context.confirm(dangers);
                let run = context.with_hosts(&blueprint, async |hosts| {
                    retire_ensemble(hosts, lost, &answering, candidate, context.options.keeps_backups, &confirm).await
                });
                Box::pin(run).await?
            }
            Task::Rebuild => {
                let blueprint = load()?;
                Box::pin(context.with_hosts(&blueprint, async |hosts| rebuild(hosts, candidate).await)).await?
            }
            Task::UpdateInventory => {
                return context.update_inventory(self.original, |text| edit::without(text, self.names));
            }
        };
        self.outcome = outcome;
        Ok(())
    }

    /// `--plan` ends after the first plan, which covers the later steps.
    async fn postcondition(&mut self, _task: &Task) -> Result<(), CommandError> {
        if matches!(self.outcome, Outcome::Done(_)) { Ok(()) } else { Err(CommandError::Stopped(self.outcome)) }
    }
}

/// The hosts whose SSH server answers, even if it refuses the login.
async fn answering<'a>(context: &Context, cluster: &Cluster, lost: &'a [Host]) -> Result<Vec<&'a Host>, CommandError> {
    context.remark(
        "checking that the lost hosts do not answer over SSH, which lasts until the connections time out".to_owned(),
    );
    let logins = join_all(lost.iter().map(|host| context.log_in(cluster, host))).await;
    let mut answering = Vec::new();
    for (host, login) in lost.iter().zip(logins) {
        if !matches!(login?, Err(SshError::Unreachable { .. })) {
            answering.push(host);
        }
    }
    Ok(answering)
}
