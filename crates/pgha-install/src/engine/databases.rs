//! The step of a run that applies the plan's passwords, roles and databases.

use std::cell::Cell;

use crate::engine::apply::{Run, store_state};
use crate::engine::outcome::Outcome;
use crate::engine::plan::SqlObject;
use crate::engine::pooler_lookup::update_pooler_lookup;
use crate::engine::sql_objects::SqlObjects;
use crate::host::catalog;
use crate::host::facts::Facts;
use crate::host::manifest::SQL_OBJECTS;
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::output::event::Failure;
use crate::resource::sql::SqlChange;

/// Also records in the secrets file that the passwords are set.
pub(crate) async fn create_databases(run: &Run<'_>, primary: &Remote<'_>) -> Result<(), Outcome> {
    let (plan, secrets) = (&run.plan.database, &run.blueprint.secrets);
    let objects = SqlObjects::of_member(primary, &run.blueprint.cluster, secrets);
    objects.set_passwords(&plan.passwords).await.map_err(|failure| run.fail(failure))?;
    let applied = Box::pin(apply_objects(run, &objects)).await;
    // Even after a failure, because the poolers cannot authenticate clients without it.
    let updated = update_pooler_lookup(run, primary).await;
    applied.and(updated).map_err(|failure| run.fail(failure))?;
    if plan.applies_objects {
        Box::pin(record_objects(run)).await.map_err(|failure| run.fail(failure))?;
    }
    if plan.passwords.is_empty() {
        return Ok(());
    }
    secrets.clear_pending().map_err(|error| {
        run.fail(Failure {
            host: None,
            step: "save the secrets file".to_owned(),
            cause: error.to_string(),
            hint: Some("run again to set the passwords again".to_owned()),
        })
    })
}

async fn apply_objects(run: &Run<'_>, objects: &SqlObjects<'_>) -> Result<(), Failure> {
    let planned = &run.plan.database.objects;
    if planned.is_empty() {
        return Ok(());
    }
    run.stage("roles and databases");
    Box::pin(require_undropped(run, objects.remote)).await?;
    // A new clone has no clients yet, and its plan could not know its catalog.
    let is_new_clone = run.blueprint.cluster.clone_source.is_some() && !run.facts.values().any(Facts::is_in_use);
    let is_confirmed = |change: &SqlChange| {
        is_new_clone || change.danger.is_none() || planned.iter().any(|it| it.danger == change.danger)
    };
    let apply = async |changes: &[SqlChange]| {
        changes.first().map_or(Ok(()), |first| run.check_interrupt(objects.remote, &first.summary))?;
        let start = |index: usize| Some(run.reporter.start_step(objects.remote.name(), &changes.get(index)?.summary));
        let current = Cell::new(start(0));
        let on_done = |index: usize| {
            if let Some(step) = current.take() {
                step.done();
            }
            current.set(start(index + 1));
        };
        objects.apply(changes, on_done).await
    };
    for change in objects.converge(is_confirmed, apply).await? {
        run.remark(format!("left for the next run, because it needs a confirmation: {}", change.summary));
    }
    Ok(())
}

/// A plan that was made without a primary could not check this.
async fn require_undropped(run: &Run<'_>, primary: &Remote<'_>) -> Result<(), Failure> {
    let cluster = &run.blueprint.cluster;
    let recorded = SqlObject::recorded(cluster, run.facts);
    if run.recreates || recorded.is_empty() || run.facts.values().any(|facts| facts.catalog.is_some()) {
        return Ok(());
    }
    let catalog = catalog::read(primary, &Psql::member(cluster), &cluster.databases).await?;
    let dropped = recorded.iter().filter(|object| object.is_missing(&catalog));
    SqlObject::refusals(dropped).into_iter().next().map_or(Ok(()), Err)
}

/// Stores on the hosts what exists now.
async fn record_objects(run: &Run<'_>) -> Result<(), Failure> {
    let text = serde_json::to_string(&SqlObject::declared(&run.blueprint.cluster)).unwrap_or_default();
    let staying = run.remotes.iter().filter(|remote| !run.blueprint.leaving.has(remote.host)).collect();
    store_state(staying, run.facts, run.reporter, SQL_OBJECTS, text).await
}
