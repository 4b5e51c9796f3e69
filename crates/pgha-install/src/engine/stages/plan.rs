//! Computes the plan of a pass and prints it.

use std::collections::BTreeMap;

use super::history::replaced_changes;
use super::hosts::Hosts;
use super::versions::probe_updates;
use crate::engine::apply::virtual_ip_notice;
use crate::engine::maintenance::plan::{Maintenance, UpdateStatus};
use crate::engine::maintenance::updates::update_status;
use crate::engine::outcome::Outcome;
use crate::engine::plan::{Plan, SqlObject, planned};
use crate::engine::unlogged;
use crate::host::facts::Facts;
use crate::output::event::Failure;

/// The most passes that a run makes.
pub(crate) const MAX_PASSES: usize = 5;

/// The differences between the hosts and the blueprint. Ends the run if it would replace a dropped database or schema with an empty one.
pub(crate) fn plan(hosts: &Hosts<'_>, facts: &BTreeMap<String, Facts>) -> Result<Plan, Outcome> {
    let plan = Plan::make(hosts.blueprint, facts).map_err(|error| {
        hosts.fail(Failure {
            host: Some(error.host().to_owned()),
            step: "plan".to_owned(),
            cause: error.to_string(),
            hint: error.hint().map(str::to_owned),
        })
    })?;
    if !hosts.options.recreates {
        hosts.require_none(SqlObject::refusals(&plan.database.dropped))?;
    }
    Ok(plan)
}

/// The restarts, reboots or package upgrades of `maintenance`, and the hosts' status that they are based on.
pub(crate) async fn plan_maintenance(
    hosts: &Hosts<'_>,
    facts: &BTreeMap<String, Facts>,
    maintenance: &Maintenance,
) -> Result<(Plan, BTreeMap<String, UpdateStatus>), Outcome> {
    let updates = update_status(maintenance, hosts.blueprint, &hosts.remotes).await;
    let updates = updates.map_err(|failure| hosts.fail(failure))?;
    probe_updates(hosts, facts, &updates).await?;
    Ok((maintenance.plan(&hosts.blueprint.cluster, facts, &updates), updates))
}

/// Completes the notices and prints the plan. A read-only run ends here.
pub(crate) async fn show_plan(
    hosts: &Hosts<'_>,
    facts: &BTreeMap<String, Facts>,
    plan: &mut Plan,
) -> Result<(), Outcome> {
    if let Some(text) = replaced_changes(hosts, facts) {
        hosts.remark(text);
    }
    unlogged::warn(plan, hosts.blueprint, &hosts.remotes, facts).await;
    let moved = virtual_ip_notice(plan, &hosts.blueprint.cluster, facts);
    plan.disturbances.extend(moved);
    plan.notices = plan.dangers(facts.values().any(Facts::is_in_use));
    hosts.reporter.report(&planned(plan));
    if !hosts.options.read_only {
        return Ok(());
    }
    Err(if hosts.all_reachable() { Outcome::Planned(plan.changes()) } else { Outcome::SomeFailed })
}
