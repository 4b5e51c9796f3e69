//! Reads the catalog, runs the statements of the difference, and repeats that until no difference is left.
//!
//! The plan's statements are not reused: it may predate the server, and a new database inherits from its template.

use std::cell::Cell;
use std::time::Duration;

use pgha_inventory::model::Cluster;
use postgres_protocol::password::scram_sha_256;

use crate::credentials::secrets::Secrets;
use crate::host::catalog;
use crate::host::remote::Remote;
use crate::host::sql::{Psql, literal};
use crate::output::event::Failure;
use crate::resource::sql::{Difference, SqlChange, Statement, difference};

/// Two suffice, unless clients create objects meanwhile.
const MAX_ROUNDS: usize = 4;
/// A waiting statement makes the applications' queries queue behind it.
const LOCK_TIMEOUT: &str = "10s";
/// For one change, such as the copy of a large template.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The most changes in one session, which Ctrl-C lets finish.
const MAX_BATCH: usize = 200;
/// psql prints this line after each change.
const DONE: &str = "pgha-change-done";

/// The roles and databases of an inventory, and the server that should have them.
pub(crate) struct SqlObjects<'a> {
    pub(crate) remote: &'a Remote<'a>,
    pub(super) psql: Psql,
    pub(super) cluster: &'a Cluster,
    pub(super) secrets: &'a Secrets,
}

impl<'a> SqlObjects<'a> {
    pub(crate) fn of_member(remote: &'a Remote<'a>, cluster: &'a Cluster, secrets: &'a Secrets) -> Self {
        let psql = Psql::member(cluster);
        // The inventory may set it for a database.
        let psql = if cluster.version.has_transaction_timeout() { psql.set("transaction_timeout", "0") } else { psql };
        Self { remote, psql, cluster, secrets }
    }

    /// For a primary from which no standby can stream yet: commits do not wait for one.
    pub(crate) fn without_standby(self) -> Self {
        Self { psql: self.psql.set("synchronous_commit", "local"), ..self }
    }

    /// Passes the changes that `admits` accepts to `apply`, in groups that can share a session, and returns the others.
    pub(crate) async fn converge(
        &self,
        admits: impl Fn(&SqlChange) -> bool,
        apply: impl AsyncFn(&[SqlChange]) -> Result<(), Failure>,
    ) -> Result<Vec<SqlChange>, Failure> {
        let mut rounds = 0;
        loop {
            let (due, left): (Vec<_>, Vec<_>) =
                Box::pin(self.difference()).await?.changes.into_iter().partition(&admits);
            let Some(first) = due.first() else { return Ok(left) };
            if rounds == MAX_ROUNDS {
                let hint = Some("check whether a client or an event trigger undoes it, then run again".to_owned());
                return Err(Failure {
                    hint,
                    ..self.remote.failure(&first.summary, "it is still needed after it was applied")
                });
            }
            for batch in due.chunk_by(shares_session).flat_map(|alike| alike.chunks(MAX_BATCH)) {
                Box::pin(apply(batch)).await?;
            }
            rounds += 1;
        }
    }

    pub(super) async fn difference(&self) -> Result<Difference, Failure> {
        let catalog = catalog::read(self.remote, &self.psql, &self.cluster.databases).await?;
        Ok(difference(self.cluster, self.secrets, &catalog))
    }

    /// Runs the changes that [`Self::converge`] has grouped, in one session. `on_done` gets the index of each completed one.
    pub(crate) async fn apply(&self, changes: &[SqlChange], on_done: impl Fn(usize)) -> Result<(), Failure> {
        let Some(first) = changes.first() else { return Ok(()) };
        let psql = self.session().database(first.database.as_deref().unwrap_or("postgres"));
        let psql = match first.statement {
            Statement::Plain(_) | Statement::Slow(_) => psql,
            Statement::Script(_) => psql.with_default_search_path(),
            Statement::WithPassword { .. } => psql.confidential(),
        };
        let (mut input, mut roles) = (Vec::new(), Vec::new());
        for change in changes {
            input.push(match &change.statement {
                Statement::Plain(sql) | Statement::Slow(sql) | Statement::Script(sql) => sql.clone(),
                Statement::WithPassword { start, role } => {
                    roles.push(role.as_str());
                    format!("{start} PASSWORD {};", self.verifier(role))
                }
            });
            input.push(format!("\\echo {DONE}"));
        }
        // First, so that no role has a password that an interrupted run has lost.
        let confirmed = self.secrets.confirm_passwords(&roles);
        confirmed.map_err(|error| self.remote.failure(&first.summary, error.to_string()))?;
        let done = Cell::new(0);
        let on_line = |line: &str| {
            if line == DONE {
                on_done(done.replace(done.get() + 1));
            }
        };
        let result = psql.run_streaming(self.remote, &first.summary, &input.join("\n"), on_line).await;
        result.map(drop).map_err(|failure| Failure {
            step: changes.get(done.get()).unwrap_or(first).summary.clone(),
            hint: Some(hint(&failure.cause).to_owned()),
            ..failure
        })
    }

    /// Gives those of `roles` that exist the passwords of the secrets file.
    pub(crate) async fn set_passwords(&self, roles: &[String]) -> Result<(), Failure> {
        if roles.is_empty() {
            return Ok(());
        }
        let statement = |role: &String| {
            let (name, verifier) = (literal(self.secrets.actual_role(role)), self.verifier(role));
            format!(
                "SELECT format('ALTER ROLE %I PASSWORD %L', rolname, {verifier}) FROM pg_roles WHERE rolname = {name} \\gexec\n"
            )
        };
        let sql: String = roles.iter().map(statement).collect();
        self.session().confidential().run(self.remote, "set passwords", &sql).await.map(drop)
    }

    fn session(&self) -> Psql {
        self.psql.clone().set("lock_timeout", LOCK_TIMEOUT).set("client_min_messages", "error").timeout(TIMEOUT)
    }

    /// As a literal. The server never sees the password itself.
    fn verifier(&self, role: &str) -> String {
        literal(&scram_sha_256(self.secrets.role_password(role).as_bytes()))
    }
}

/// Starting a session costs far more than a statement on a shared catalog.
fn shares_session(one: &SqlChange, next: &SqlChange) -> bool {
    let are_alike = matches!(
        (&one.statement, &next.statement),
        (Statement::Plain(_), Statement::Plain(_)) | (Statement::WithPassword { .. }, Statement::WithPassword { .. })
    );
    are_alike && one.database.is_none() && next.database.is_none()
}

fn hint(error: &str) -> &'static str {
    let known = [
        (
            "lock timeout",
            "an open transaction holds a lock on it: find that in pg_stat_activity, and run again when it has ended",
        ),
        ("tuple concurrently", "a client changed the same object at the same time: run again"),
        ("is not available", "add the extension's package to postgres.packages"),
        (
            "shared_preload_libraries",
            "apply a pending restart, or add the extension's library to shared_preload_libraries in [postgres.parameters]",
        ),
        ("accessed by other users", "close the sessions in the template database, and run again"),
        ("locale name", "if the locale is new on this host, run `pgha-install restart`, and then run again"),
    ];
    let found = known.into_iter().find(|(pattern, _)| error.contains(pattern));
    found.map_or(
        "correct its entry in [[roles]] or [[databases]], and run again; the earlier changes are kept",
        |(_, hint)| hint,
    )
}
