//! Creates and drops the roles and the function with which the poolers look up passwords.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::apply::Run;
use crate::host::facts::Facts;
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::inventory::model::Cluster;
use crate::output::event::Failure;
use crate::roles::Blueprint;
use crate::roles::pgbouncer::lookup::{self, Scope};

const TIMEOUT: Duration = Duration::from_secs(300);

/// Applies the plan's changes for the pooler, after all poolers have their new configuration.
pub(crate) async fn update_pooler_lookup(run: &Run<'_>, primary: &Remote<'_>) -> Result<(), Failure> {
    let cluster = &run.blueprint.cluster;
    // Unless it is a copy of `template1`, a new database lacks the function.
    let has_new_databases = cluster.pooler.is_some() && !run.plan.database.databases.is_empty();
    if run.plan.database.pooler.is_empty() && !has_new_databases {
        return Ok(());
    }
    if cluster.pooler.is_some() {
        return create_pooler_lookup(primary, run.blueprint, run.facts, Scope::of(cluster, run.facts)).await;
    }
    run_in(primary, cluster, Scope::Everywhere, &lookup::drop_function()).await?;
    run_in(primary, cluster, Scope::Postgres, &lookup::drop_roles()).await
}

/// Creates on this primary the role for the poolers' current password. The previous role keeps working.
pub(crate) async fn create_pooler_role(primary: &Remote<'_>, blueprint: &Blueprint) -> Result<(), Failure> {
    if blueprint.cluster.pooler.is_none() {
        return Ok(());
    }
    run_in(primary, &blueprint.cluster, Scope::Postgres, &lookup::create_roles(&blueprint.secrets)).await
}

/// Gives a restored primary what the poolers need, whichever version they have.
pub(crate) async fn restore_pooler_lookup(
    remote: &Remote<'_>,
    blueprint: &Blueprint,
    all: &BTreeMap<String, Facts>,
) -> Result<(), Failure> {
    if blueprint.cluster.pooler.is_none() {
        return Ok(());
    }
    create_pooler_lookup(remote, blueprint, all, Scope::Everywhere).await
}

async fn create_pooler_lookup(
    remote: &Remote<'_>,
    blueprint: &Blueprint,
    all: &BTreeMap<String, Facts>,
    scope: Scope,
) -> Result<(), Failure> {
    create_pooler_role(remote, blueprint).await?;
    run_in(remote, &blueprint.cluster, scope, &lookup::create_function(&blueprint.cluster, all)).await?;
    run_in(remote, &blueprint.cluster, Scope::Postgres, &lookup::drop_previous_roles(&blueprint.secrets)).await
}

async fn run_in(remote: &Remote<'_>, cluster: &Cluster, scope: Scope, statements: &str) -> Result<(), Failure> {
    let step = "update the pooler's password lookup";
    // No commit waits for a standby, which may not be streaming yet.
    let psql = Psql::member(cluster).set("synchronous_commit", "local").set("client_min_messages", "error");
    let psql = if scope == Scope::Postgres { psql } else { psql.each_database() };
    psql.confidential().timeout(TIMEOUT).run(remote, step, statements).await.map(drop)
}
