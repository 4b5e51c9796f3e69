//! Creates and drops the roles and the function with which the poolers look up passwords.

use std::time::Duration;

use pgha_inventory::model::Cluster;

use crate::engine::apply::Run;
use crate::host::facts::Facts;
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::output::event::Failure;
use crate::roles::Blueprint;
use crate::roles::pgbouncer::lookup::{self, Scope};

const TIMEOUT: Duration = Duration::from_secs(300);

/// Creates the login roles before a reload makes a pooler use them. The previous roles keep working.
pub(crate) async fn prepare_pooler_lookup(run: &Run<'_>) -> Result<(), Failure> {
    let cluster = &run.blueprint.cluster;
    let is_primary = |remote: &&Remote<'_>| run.facts.get(remote.host.name.as_str()).is_some_and(Facts::is_primary);
    match run.remotes.iter().find(is_primary) {
        Some(primary) if cluster.pooler.is_some() && !run.plan.database.pooler.is_empty() => {
            create(primary, run.blueprint, Scope::of(cluster, run.facts)).await
        }
        _ => Ok(()),
    }
}

/// Applies the plan's changes for the pooler, after all poolers have their new configuration.
pub(crate) async fn update_pooler_lookup(run: &Run<'_>, primary: &Remote<'_>) -> Result<(), Failure> {
    let cluster = &run.blueprint.cluster;
    // Unless it is a copy of `template1`, a new database lacks the function.
    let has_new_databases = cluster.pooler.is_some() && !run.plan.database.databases.is_empty();
    if run.plan.database.pooler.is_empty() && !has_new_databases {
        return Ok(());
    }
    if cluster.pooler.is_some() {
        return replace(primary, run.blueprint, Scope::of(cluster, run.facts)).await;
    }
    run_in(primary, cluster, Scope::Everywhere, &lookup::drop_function()).await?;
    run_in(primary, cluster, Scope::Postgres, &lookup::drop_roles()).await
}

/// Gives a restored primary what the poolers need, whichever version they have.
pub(crate) async fn restore_pooler_lookup(remote: &Remote<'_>, blueprint: &Blueprint) -> Result<(), Failure> {
    if blueprint.cluster.pooler.is_none() {
        return Ok(());
    }
    replace(remote, blueprint, Scope::Everywhere).await
}

/// The statements for a database that is loaded from a dump, which omits the function.
pub(crate) fn lookup_in_loaded_database(cluster: &Cluster) -> String {
    if cluster.pooler.is_some() { lookup::create_function() } else { String::new() }
}

async fn replace(remote: &Remote<'_>, blueprint: &Blueprint, scope: Scope) -> Result<(), Failure> {
    create(remote, blueprint, scope).await?;
    run_in(remote, &blueprint.cluster, Scope::Postgres, &lookup::drop_previous_roles(&blueprint.secrets)).await
}

async fn create(remote: &Remote<'_>, blueprint: &Blueprint, scope: Scope) -> Result<(), Failure> {
    let cluster = &blueprint.cluster;
    run_in(remote, cluster, scope, &lookup::create_function()).await?;
    run_in(remote, cluster, Scope::Postgres, &lookup::create_roles(cluster, &blueprint.secrets)).await
}

async fn run_in(remote: &Remote<'_>, cluster: &Cluster, scope: Scope, statements: &str) -> Result<(), Failure> {
    let step = "update the pooler's password lookup";
    // No commit waits for a standby, which may not be streaming yet.
    let psql = Psql::member(cluster).set("synchronous_commit", "local").set("client_min_messages", "error");
    let psql = if scope == Scope::Postgres { psql } else { psql.each_database() };
    psql.confidential().timeout(TIMEOUT).run(remote, step, statements).await.map(drop)
}
