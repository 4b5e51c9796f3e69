//! Creates and drops the roles and the function with which the poolers look up passwords.

use std::time::Duration;

use crate::engine::apply::Run;
use crate::host::remote::Remote;
use crate::host::scripts::EACH_DATABASE;
use crate::inventory::model::Cluster;
use crate::output::event::Failure;
use crate::roles::Blueprint;
use crate::roles::pgbouncer::lookup::{self, Scope};

const TIMEOUT: Duration = Duration::from_secs(300);
/// Keeps the password verifier out of the server log. No commit waits for a standby, which may not be streaming yet.
const PREAMBLE: &str = "SET log_min_duration_statement = -1;\nSET log_min_error_statement = 'panic';\n\
                        SET log_statement = 'none';\nSET client_min_messages = 'error';\nSET synchronous_commit = local;\n";

impl Run<'_> {
    /// Applies the plan's changes for the pooler, after all poolers have their new configuration.
    pub(crate) async fn update_pooler_lookup(&self, primary: &Remote<'_>) -> Result<(), Failure> {
        let cluster = &self.blueprint.cluster;
        if self.plan.database.pooler.is_empty() {
            return Ok(());
        }
        if cluster.pooler.is_some() {
            return primary.create_pooler_lookup(self.blueprint, Scope::of(cluster, self.facts)).await;
        }
        primary.run_in(cluster, Scope::Everywhere, &lookup::drop_function()).await?;
        primary.run_in(cluster, Scope::Postgres, &lookup::drop_roles()).await
    }
}

impl Remote<'_> {
    /// Creates on this primary the role for the poolers' current password. The previous role keeps working.
    pub(crate) async fn create_pooler_role(&self, blueprint: &Blueprint) -> Result<(), Failure> {
        if blueprint.cluster.pooler.is_none() {
            return Ok(());
        }
        self.run_in(&blueprint.cluster, Scope::Postgres, &lookup::create_roles(&blueprint.secrets)).await
    }

    /// Gives a restored primary what the poolers need, whichever version they have.
    pub(crate) async fn restore_pooler_lookup(&self, blueprint: &Blueprint) -> Result<(), Failure> {
        if blueprint.cluster.pooler.is_none() {
            return Ok(());
        }
        self.create_pooler_lookup(blueprint, Scope::Everywhere).await
    }

    async fn create_pooler_lookup(&self, blueprint: &Blueprint, scope: Scope) -> Result<(), Failure> {
        self.create_pooler_role(blueprint).await?;
        self.run_in(&blueprint.cluster, scope, &lookup::create_function()).await?;
        self.run_in(&blueprint.cluster, Scope::Postgres, &lookup::drop_previous_roles(&blueprint.secrets)).await
    }

    async fn run_in(&self, cluster: &Cluster, scope: Scope, statements: &str) -> Result<(), Failure> {
        let step = "update the pooler's password lookup";
        let only = if scope == Scope::Postgres { "postgres" } else { "" };
        let script = EACH_DATABASE.command([&format!("{}/psql", cluster.bin_dir()), &cluster.port.to_string(), only]);
        let output = self.run(step, &script, format!("{PREAMBLE}{statements}").as_bytes(), TIMEOUT).await?;
        if output.ok() { Ok(()) } else { Err(self.failure(step, output.error_summary())) }
    }
}
