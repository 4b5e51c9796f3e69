//! Inspects the hosts, derives the steps, runs them, and says what comes next.

use pgha_core::wire::{UpgradePhase, UpgradeRecord};

use super::agents::UpgradeAgents;
use super::plan::{Goal, Situation, Task};
use super::request::Request;
use super::selection::Reserve;
use super::steps::Upgrade;
use super::{checks, phases};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::command::inputs::find_host;
use crate::engine::command::unfinished_adoption::require_finished;
use crate::engine::outcome::Outcome;
use crate::engine::stages::{self, Hosts};
use crate::engine::workflow::Identity;

pub(crate) async fn run(context: &Context, request: &Request) -> Result<Outcome, CommandError> {
    let blueprint = context.blueprint()?;
    if let Reserve::Named(name) = &request.reserve {
        find_host(&blueprint.cluster, name)?;
    }
    let run = context.with_hosts(&blueprint, async |hosts| {
        let _locks = stages::lock(hosts).await?;
        let mut upgrade = Upgrade::new(context, hosts, request);
        let (tasks, situation) = Box::pin(inspect(hosts, &mut upgrade.agents, request.goal)).await?;
        upgrade.has_unknown_state = situation.record.is_none() && !situation.states.is_empty();
        let dangers = dangers(&tasks, situation.record.as_ref());
        if tasks.contains(&Task::Rehearse) {
            for line in upgrade.select().await?.consequences() {
                hosts.remark(line);
            }
        }
        for line in &dangers {
            hosts.remark(line);
        }
        let (identity, steps) =
            (Identity::new(hosts.options.verb, Vec::new()), tasks.iter().map(|it| it.step()).collect());
        let planned = hosts.plan_workflow(identity, steps).await;
        if hosts.options.read_only {
            return Ok(if hosts.all_reachable() { Outcome::Planned(tasks.len()) } else { Outcome::SomeFailed });
        }
        upgrade.confirm(&dangers)?;
        let result = planned.execute(&mut upgrade).await;
        if result.is_err() && upgrade.is_archive_suspended {
            hosts.remark("run the same command again soon: until then, the primary may keep its WAL and archive none");
        }
        result?;
        let record = upgrade.agents.record().await.map_err(|it| hosts.fail(it))?;
        hosts.report_finished(tasks.len(), next_steps(context, request.goal, record.as_ref()));
        Ok(if hosts.all_reachable() && !upgrade.has_leftovers { Outcome::Done(tasks.len()) } else { Outcome::Partly })
    });
    Box::pin(run).await
}

async fn inspect(
    hosts: &Hosts<'_>,
    agents: &mut UpgradeAgents<'_>,
    goal: Goal,
) -> Result<(Vec<Task>, Situation), Outcome> {
    let (cluster, fail) = (&hosts.blueprint.cluster, |failure| hosts.fail(failure));
    hosts.report_unreachable();
    require_finished(cluster, &hosts.remotes, "a major upgrade").await.map_err(fail)?;
    let mut facts = stages::gather(hosts).await?;
    checks::require_installation(hosts, &facts)?;
    let mut record = agents.record().await.map_err(fail)?;
    // What is left depends on how the outage of an interrupted run ends.
    let follows = goal == Goal::Upgrade && !hosts.options.read_only;
    if let Some(begun) = record.as_ref().filter(|it| follows && !phases::is_at_rest(it)) {
        record = Some(phases::follow(agents, begun, None).await.map_err(fail)?);
        facts = stages::gather(hosts).await?;
    }
    let situation = Situation::of(cluster.version, record, &facts);
    let tasks = situation.tasks(goal).map_err(fail)?;
    stages::query_sources(hosts, &mut facts).await?;
    stages::preflight(hosts, &facts)?;
    stages::probe_versions(hosts, &facts).await?;
    if tasks.contains(&Task::Rehearse) {
        if let Some(UpgradeRecord { phase, why: Some(why), released: false, .. }) = &situation.record {
            hosts.remark(format!("the previous attempt was {phase}: {why}"));
        }
        checks::require_ready(agents, &facts, situation.running).await?;
        if hosts.options.read_only {
            stages::list_differences(hosts, &facts, checks::comparison(hosts).await?).await?;
        }
    }
    Ok((tasks, situation))
}

/// What the operator must confirm before the first step. The outage is confirmed after the rehearsal.
fn dangers(tasks: &[Task], record: Option<&UpgradeRecord>) -> Vec<String> {
    let Some(UpgradeRecord { plan, phase, released, .. }) = record else { return Vec::new() };
    let (from, to, reserve) = (plan.from.version, plan.to.version, plan.reserve.iter());
    let mut lines = Vec::new();
    if tasks.contains(&Task::Revert) {
        lines.push(format!("every commit on PostgreSQL {to} is lost, unlogged tables are emptied, and logical consumers must be resynchronized"));
        lines.extend(
            reserve.map(|it| format!("{it} becomes the primary, and has no standby until the others are recloned")),
        );
    } else if tasks.contains(&Task::Finish) {
        lines.push(format!("the data of PostgreSQL {from} is deleted on all members, so only a backup leads back"));
        lines.extend(reserve.map(|it| format!("the reserve standby {it} is recloned")));
    } else if tasks.contains(&Task::Clean) && *phase == UpgradePhase::Reverted && *released {
        lines.push(format!("the data of PostgreSQL {to} is deleted, with the commits that the revert has discarded"));
    }
    lines
}

fn next_steps(context: &Context, goal: Goal, record: Option<&UpgradeRecord>) -> Vec<String> {
    let command = format!("pgha-install upgrade {} --major", context.options.inventory.display());
    let Some(record) = record.filter(|_| goal != Goal::Rehearse) else {
        return (goal == Goal::Rehearse).then(|| format!("  Upgrade      {command}")).into_iter().collect();
    };
    let mut lines = vec![format!("The cluster runs PostgreSQL {}.", record.current().version)];
    if goal == Goal::Finish {
        lines.push("Keep the other version's packages for as long as you keep its backups.".to_owned());
        return lines;
    }
    lines.extend(["  Backups      sudo pghactl backups".to_owned(), format!("  Finish       {command} --finish")]);
    if !record.phase.is_over() && record.plan.reserve.is_some() {
        lines.push(format!(
            "  Go back      {command} --back, with `postgres = {}` in the inventory",
            record.plan.from.version
        ));
    }
    lines
}
