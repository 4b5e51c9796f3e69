//! Brings the hosts to a desired state: all of an installation, and a step of `remove`, `replace` and `rotate`.

use super::context::Context;
use super::error::CommandError;
use crate::engine::apply::Run;
use crate::engine::apply::sequence::apply_and_verify;
use crate::engine::behavior::{Place, of_new_members};
use crate::engine::outcome::Outcome;
use crate::engine::stages::{self, Confirmation, MAX_PASSES};
use crate::roles::Blueprint;

/// Converges the hosts, with the usual confirmation of disruptive changes.
pub(crate) async fn converge(context: &Context, blueprint: &Blueprint) -> Result<Outcome, CommandError> {
    converge_with(context, blueprint, &|dangers| context.confirm(dangers)).await
}

/// For the new hosts of an adoption, whose primary is `source`. A step after which the command converges again has no summary.
pub(crate) async fn converge_standby(
    context: &Context,
    blueprint: &Blueprint,
    source: Option<Place<'_>>,
    has_summary: bool,
) -> Result<Outcome, CommandError> {
    run_passes(context, blueprint, &|dangers| context.confirm(dangers), source, has_summary).await
}

/// Converges the hosts, with the caller's confirmation.
pub(crate) async fn converge_with(
    context: &Context,
    blueprint: &Blueprint,
    confirm: &dyn Fn(&[String]) -> bool,
) -> Result<Outcome, CommandError> {
    run_passes(context, blueprint, confirm, None, true).await
}

/// Takes several passes if a change cannot be made in one.
async fn run_passes(
    context: &Context,
    blueprint: &Blueprint,
    confirm: &dyn Fn(&[String]) -> bool,
    source: Option<Place<'_>>,
    has_summary: bool,
) -> Result<Outcome, CommandError> {
    let run = context.with_hosts(blueprint, async |hosts| {
        let _locks = stages::lock(hosts).await?;
        let mut facts = stages::inspect(hosts).await?;
        stages::query_sources(hosts, &mut facts).await?;
        if context.options.keeps_backups {
            stages::require_other_copies(hosts, &facts).await?;
        }
        let (mut confirmation, mut changes) = (Confirmation::new(confirm), 0);
        for pass in 1..=MAX_PASSES {
            stages::preflight(hosts, &facts)?;
            stages::probe_versions(hosts, &facts).await?;
            stages::read_catalog(hosts, &mut facts).await?;
            let mut plan = stages::plan(hosts, &facts)?;
            stages::probe_ports(hosts, &facts, &plan).await?;
            let comparison = of_new_members(blueprint, &hosts.remotes, &facts);
            if let Some(comparison) = comparison.filter(|_| context.options.read_only) {
                stages::list_differences(hosts, &facts, comparison).await?;
            }
            stages::show_plan(hosts, &facts, &mut plan).await?;
            confirmation.require(hosts, &facts, &plan)?;
            apply_and_verify(&Run { source, ..stages::begin_apply(hosts, &facts, &plan).await? }).await?;
            changes += plan.changes();
            if plan.changes() == 0 || blueprint.left_for_later(&facts).is_none() || pass == MAX_PASSES {
                break;
            }
            facts = stages::gather(hosts).await?;
        }
        Ok(if has_summary {
            stages::finish(hosts, &facts, changes)
        } else {
            stages::finish_without_summary(hosts, changes)
        })
    });
    Box::pin(run).await
}

/// Runs the preflight checks and makes the plan, without showing or applying it.
pub(crate) async fn check(context: &Context, blueprint: &Blueprint) -> Result<(), CommandError> {
    let run = context.with_hosts(blueprint, async |hosts| {
        let mut facts = stages::inspect(hosts).await?;
        stages::query_sources(hosts, &mut facts).await?;
        stages::preflight(hosts, &facts)?;
        stages::probe_versions(hosts, &facts).await?;
        let plan = stages::plan(hosts, &facts)?;
        stages::probe_ports(hosts, &facts, &plan).await?;
        Ok(Outcome::Done(0))
    });
    match Box::pin(run).await? {
        Outcome::Done(_) => Ok(()),
        outcome => Err(CommandError::Stopped(outcome)),
    }
}
