//! What a run changes inside the cluster: settings, a pause, roles and databases.

use std::time::Duration;

use postgres_protocol::escape::{escape_identifier, escape_literal};

use crate::credentials::secrets::Secrets;
use crate::engine::plan::DatabasePlan;
use crate::engine::settings::SettingChange;
use crate::host::manifest::PAUSED;
use crate::host::remote::Remote;
use crate::inventory::model::Cluster;
use crate::output::event::Failure;
use crate::roles::paths::PGHACTL;
use crate::ssh::quote;

impl Remote<'_> {
    /// Changes settings of the cluster, all at once; this host has a member.
    pub(crate) async fn set(&self, changes: &[SettingChange]) -> Result<(), Failure> {
        let words = changes.iter().map(|change| quote(&format!("{}={}", change.name, change.after)));
        let script = words.fold(format!("{PGHACTL} config set"), |text, word| format!("{text} {word}"));
        self.order("change the cluster settings", &script).await
    }

    /// Notes that the installer pauses the cluster: a later run ends the pause where this one is broken off.
    pub(crate) async fn mark_pause(&self) -> Result<(), Failure> {
        self.order("pause the cluster", &format!("touch {PAUSED}")).await
    }

    /// Nobody takes over from here on.
    pub(crate) async fn pause(&self) -> Result<(), Failure> {
        self.order("pause the cluster", &format!("{PGHACTL} pause")).await
    }

    /// A standby takes over.
    pub(crate) async fn switch_over(&self) -> Result<(), Failure> {
        self.order("switch over", &format!("{PGHACTL} switchover --yes")).await
    }

    /// Ends the pause.
    pub(crate) async fn resume(&self) -> Result<(), Failure> {
        self.order("resume automatic failover", &format!("{PGHACTL} resume")).await
    }

    /// Removes the mark of a pause that is over.
    pub(crate) async fn forget_pause(&self) -> Result<(), Failure> {
        self.order("resume automatic failover", &format!("rm -f {PAUSED}")).await
    }

    pub(crate) async fn order(&self, step: &str, script: &str) -> Result<(), Failure> {
        let output = self.run_aloud(step, script, Duration::from_secs(60), |_| {}).await?;
        if output.ok() { Ok(()) } else { Err(self.failure(step, output.complaint())) }
    }

    /// Makes roles and databases, and sets passwords; this host is the primary. `waits` is whether standbys can confirm it.
    pub(crate) async fn make_databases(
        &self,
        cluster: &Cluster,
        plan: &DatabasePlan,
        secrets: &Secrets,
        waits: bool,
    ) -> Result<(), Failure> {
        let step = "create roles and databases, set passwords";
        let sql =
            sql(plan, waits, |owner| postgres_protocol::password::scram_sha_256(secrets.of_role(owner).as_bytes()));
        let script = format!(
            // Whatever clients have as their defaults.
            "runuser -u postgres -- env PGOPTIONS='-c default_transaction_read_only=off -c statement_timeout=0 -c role=none' \
             psql -XqAt -v ON_ERROR_STOP=1 -h /var/run/postgresql -p {} -d postgres",
            cluster.port
        );
        let output = self.run(step, &script, sql.as_bytes(), Duration::from_secs(120)).await?;
        if output.ok() { Ok(()) } else { Err(self.failure(step, output.complaint())) }
    }
}

/// The statements that make roles and databases. Safe to run again; verifiers stay out of the server's log.
fn sql(plan: &DatabasePlan, waits: bool, verifier: impl Fn(&str) -> String) -> String {
    use std::fmt::Write as _;

    let mut sql = String::from(
        "SET log_min_duration_statement = -1;\nSET log_min_error_statement = 'panic';\nSET log_statement = 'none';\n",
    );
    if !waits {
        sql.push_str("SET synchronous_commit = local;\n");
    }
    for owner in &plan.owners {
        let statement =
            format!("CREATE ROLE {} LOGIN PASSWORD {}", escape_identifier(owner), escape_literal(&verifier(owner)));
        let _infallible = writeln!(
            sql,
            "SELECT {} WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = {}) \\gexec",
            escape_literal(&statement),
            escape_literal(owner)
        );
    }
    for role in &plan.passwords {
        let verifier = escape_literal(&verifier(role));
        let _infallible = writeln!(sql, "ALTER ROLE {} PASSWORD {verifier};", escape_identifier(role));
    }
    for database in &plan.databases {
        let statement = format!(
            "CREATE DATABASE {} OWNER {}",
            escape_identifier(&database.name),
            escape_identifier(&database.owner)
        );
        let _infallible = writeln!(
            sql,
            "SELECT {} WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = {}) \\gexec",
            escape_literal(&statement),
            escape_literal(&database.name)
        );
    }
    sql
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::model::Database;

    #[test]
    fn statements_can_run_twice_and_quote_what_they_hold() {
        let plan = DatabasePlan {
            owners: vec!["app".to_owned()],
            passwords: vec!["replicator".to_owned()],
            other_passwords: false,
            databases: vec![Database { name: "shop".to_owned(), owner: "app".to_owned() }],
        };
        let sql = sql(&plan, true, |_| "SCRAM'x".to_owned());
        assert_eq!(
            sql,
            "SET log_min_duration_statement = -1;\nSET log_min_error_statement = 'panic';\n\
             SET log_statement = 'none';\nSELECT 'CREATE ROLE \"app\" LOGIN PASSWORD ''SCRAM''''x''' WHERE NOT EXISTS \
             (SELECT FROM pg_roles WHERE rolname = 'app') \\gexec\n\
             ALTER ROLE \"replicator\" PASSWORD 'SCRAM''x';\n\
             SELECT 'CREATE DATABASE \"shop\" OWNER \"app\"' WHERE NOT EXISTS \
             (SELECT FROM pg_database WHERE datname = 'shop') \\gexec\n"
        );
    }
}
