//! Saves what a later run needs if this one is interrupted, before the first change is applied.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use futures_util::future::join_all;
use pgha_inventory::pairing;

use super::history;
use super::hosts::{Hosts, RunOptions};
use crate::engine::apply::{Run, apply_change};
use crate::engine::gates::CopyProgress;
use crate::engine::outcome::Outcome;
use crate::engine::plan::Plan;
use crate::host::facts::Facts;
use crate::host::remote::Remote;
use crate::host::run_log;
use crate::output::event::Failure;
use crate::output::status::RunRecord;
use crate::roles::Blueprint;

/// Saves the credentials locally and records the run on the hosts. The result applies the plan and verifies the cluster.
pub(crate) async fn begin_apply<'a>(
    hosts: &'a Hosts<'a>,
    facts: &'a BTreeMap<String, Facts>,
    plan: &'a Plan,
) -> Result<Run<'a>, Outcome> {
    Box::pin(prepare(hosts, facts, plan, true)).await
}

/// The same for the rest of a plan that the run log already has.
pub(crate) async fn continue_apply<'a>(
    hosts: &'a Hosts<'a>,
    facts: &'a BTreeMap<String, Facts>,
    plan: &'a Plan,
) -> Result<Run<'a>, Outcome> {
    Box::pin(prepare(hosts, facts, plan, false)).await
}

async fn prepare<'a>(
    hosts: &'a Hosts<'a>,
    facts: &'a BTreeMap<String, Facts>,
    plan: &'a Plan,
    is_new_run: bool,
) -> Result<Run<'a>, Outcome> {
    let Hosts { blueprint, options, reporter, ref remotes, .. } = *hosts;
    save_credentials(blueprint, plan).map_err(|cause| {
        hosts.fail(Failure { host: None, step: "save the secrets file".to_owned(), cause, hint: None })
    })?;
    let entry = run_log::entry(options.operator, options.verb);
    let logged = is_new_run.then_some(&entry);
    hosts.require_all(join_all(remotes.iter().map(|remote| record_start(remote, blueprint, plan, logged))).await)?;
    Box::pin(history::record(hosts, facts, &entry)).await?;
    let RunOptions { interrupt, operator: owner, force, recreates, acceptance, .. } = options;
    Ok(Run {
        blueprint,
        reporter,
        remotes,
        facts,
        plan,
        interrupt,
        owner,
        force,
        recreates,
        acceptance,
        source: None,
        copy_progress: CopyProgress::default(),
        prepared: OnceCell::new(),
    })
}

fn save_credentials(blueprint: &Blueprint, plan: &Plan) -> Result<(), String> {
    let saved = blueprint.secrets.save().and_then(|()| blueprint.secrets.mark_pending(&plan.database.passwords));
    saved.map_err(|error| error.to_string())?;
    pairing::record(&blueprint.cluster)?;
    blueprint.pki.save().map_err(|error| error.to_string())
}

/// Adds the run to the log of a host that it changes, and stores the manifest that it is about to apply.
async fn record_start(
    remote: &Remote<'_>,
    blueprint: &Blueprint,
    plan: &Plan,
    entry: Option<&RunRecord>,
) -> Result<(), Failure> {
    let changes = plan.changes_on(&remote.name());
    if changes == 0 {
        return Ok(());
    }
    let logged = match entry {
        Some(entry) => {
            remote.run_checked("record the start of the run", &run_log::append_command(entry, changes)).await
        }
        None => Ok(()),
    };
    // A host may be leaving because its disk has failed.
    if blueprint.leaving.has(remote.host) {
        return Ok(());
    }
    logged?;
    match plan.hosts.iter().find(|plan| plan.host == remote.name()).and_then(|plan| plan.begun.as_ref()) {
        Some(begun) => apply_change(remote, begun, |_| {}).await,
        None => Ok(()),
    }
}
