//! Loads a database under its staging name from `pg_dump`, and gives it its own name.
//!
//! A dump cannot change a name, so the database is renamed in the side copy, which has left recovery.

use std::cell::Cell;
use std::time::Duration;

use jiff::Timestamp;
use pgha_ssh::quote;

use super::access::Access;
use super::catalog::{CHECK, Contents, Server};
use crate::host::sql::{Psql, identifier, literal};
use crate::output::event::Failure;
use crate::resource::sql::Name;

pub(super) const LOAD: &str = "load the database";
pub(super) const RENAME: &str = "rename the database";
/// Overrides the settings of the database. Some versions lack these parameters, so they cannot be options of the session.
const DEFAULTS: &str = "SELECT set_config(name, boot_val, false) FROM pg_settings \
    WHERE name IN ('client_encoding', 'event_triggers', 'transaction_timeout');";
/// For all later sessions in the side copy, where a login trigger would run as a superuser.
const NO_EVENT_TRIGGERS: &str =
    r"SELECT 'ALTER ROLE CURRENT_USER SET event_triggers = off' FROM pg_settings WHERE name = 'event_triggers' \gexec";
const REINDEX: &str = "SELECT format('CALL pgha_restore.run_owned(%L)', 'REINDEX INDEX ' || indexrelid::regclass) \
    FROM pg_index WHERE NOT indislive \\gexec";
/// Digits follow it.
const STAGING: &str = "pgha_restoring_";
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// For statements whose time grows with the database.
const LONG_TIMEOUT: Duration = Duration::from_hours(24);
const EVICTION_INTERVAL: Duration = Duration::from_millis(200);

/// A database that gives up its name.
pub(super) struct Replaced {
    pub(super) oid: u32,
    /// The name that it gets instead.
    pub(super) kept_as: String,
}

/// The two servers must not share an SSH connection: data that waits to be read blocks all of its channels.
pub(super) struct Transfer<'a> {
    pub(super) copy: Server<'a>,
    pub(super) primary: Server<'a>,
    /// When the copy was requested. No database from before its target has the staging name that this gives.
    pub(super) requested: Timestamp,
}

impl Transfer<'_> {
    fn staging(&self) -> String {
        format!("{STAGING}{}", self.requested.as_second())
    }

    /// Readies the database in the copy, unless an earlier run has. Also returns a line for each thing that is left out.
    pub(super) async fn prepare(&self, name: &str) -> Result<(Contents, Vec<String>), Failure> {
        let (Server { remote, psql }, staging) = (&self.copy, self.staging());
        let valid = "SELECT to_json(datname) FROM pg_database WHERE datconnlimit <> -2 ORDER BY datname";
        let names: Vec<String> = psql.rows(remote, CHECK, valid).await?;
        if names.iter().any(|it| it == name) {
            // Logins are often forbidden just before a drop.
            let sql = format!(
                "{} BEGIN; ALTER DATABASE {} RENAME TO {staging}; ALTER DATABASE {staging} ALLOW_CONNECTIONS true; COMMIT;",
                terminate(&format!("datname = {}", literal(name))),
                identifier(name)
            );
            psql.run(remote, CHECK, &sql).await?;
        } else if !names.contains(&staging) {
            let names = names.iter().map(|it| Name(it).to_string()).collect::<Vec<_>>().join(", ");
            let cause = format!("the database {} does not exist at the target, which has {names}", Name(name));
            let hint =
                "run `restore INVENTORY --remove-copy`, and choose another name or target, such as --before-drop";
            return Err(Failure { hint: Some(hint.to_owned()), ..remote.failure(CHECK, cause) });
        }
        psql.run(remote, CHECK, NO_EVENT_TRIGGERS).await?;
        let mut contents = self.copy.contents(&staging).await?;
        if contents.extensions.contains("timescaledb") {
            let cause = "TimescaleDB needs its own procedure to load a dump: take one from a side copy (--copy HOST)";
            return Err(remote.failure(CHECK, cause));
        }
        let subscriptions = contents.subscriptions.iter();
        let mut left_out: Vec<String> = subscriptions.map(|it| format!("the subscription {}", Name(it))).collect();
        // It can be created only in the database that `cron.database_name` names.
        if contents.extensions.remove("pg_cron") {
            let psql = psql.clone().database(&staging).set("session_replication_role", "replica");
            psql.run(remote, CHECK, include_str!("drop_cron.sql")).await?;
            left_out.push("the extension pg_cron, with its jobs".to_owned());
        }
        Ok((contents, left_out))
    }

    /// Drops what this or an earlier run has loaded and not renamed.
    pub(super) async fn discard(&self) -> Result<(), Failure> {
        let sql = format!(
            "SELECT CASE WHEN datistemplate THEN format('ALTER DATABASE %I IS_TEMPLATE false', datname) END, \
             format('DROP DATABASE %I WITH (FORCE)', datname) FROM pg_database WHERE datname ~ '^{STAGING}[0-9]+$' \\gexec"
        );
        self.primary.psql.clone().timeout(LONG_TIMEOUT).run(self.primary.remote, LOAD, &sql).await.map(drop)
    }

    /// Only superusers can connect to the result or alter it. `finish` runs in it, and `sent` counts the bytes.
    pub(super) async fn load(&self, access: &Access, finish: &str, sent: &Cell<u64>) -> Result<(), Failure> {
        let (Server { remote, psql }, staging) = (&self.primary, self.staging());
        // Only the rename waits for a standby. A user mapping has a password.
        let sink = psql.clone().on(remote.host).set("synchronous_commit", "local").set("temp_file_limit", "-1");
        let sink = sink.confidential();
        let reader = |psql: &Psql| format!("{} -c {} -f - >/dev/null", psql.command(), quote(DEFAULTS));
        let source = self.source();
        // `psql` omits bytes that are invalid in the encoding with which a command began.
        let printed =
            |query: &str| format!("{} -c 'SET client_encoding = SQL_ASCII' -c {}", source.command(), quote(query));
        self.pipe(&printed(include_str!("create.sql")), &reader(&sink), sent).await?;

        // Keeps foreign keys and ordinary triggers from firing. `load.sql` suspends the rest.
        let sink = sink.database(&staging).set("session_replication_role", "replica").set("jit", "off");
        let sink = sink.set("pgha_restore.owner", &access.owner);
        // REINDEX waits for autovacuum.
        let sink = sink.set("client_min_messages", "error").set("lock_timeout", "0").timeout(LONG_TIMEOUT);
        let run = async |sql: &str| sink.run(remote, LOAD, &format!("{DEFAULTS}\n{sql}")).await.map(drop);
        // The stubs of `load.sql` read their call stack. Indexes and materialized views need the database's own settings.
        let (load, populate) = (reader(&alike(&sink).set("lc_messages", "C")), reader(&sink));
        let (ordinary, generated) = (generated_columns(""), generated_columns("s"));

        run(include_str!("load.sql")).await?;
        // An interrupted run leaves them ordinary.
        source.run(self.copy.remote, LOAD, &generated).await?;
        self.pipe(&self.dump("--schema-only --no-subscriptions"), &load, sent).await?;

        run(&format!("{ordinary}CALL pgha_restore.suspend_tables();")).await?;
        source.run(self.copy.remote, LOAD, &ordinary).await?;
        let rows = self.pipe(&self.dump("--data-only"), &load, sent).await;
        rows.and(source.run(self.copy.remote, LOAD, &generated).await)?;

        run(&format!("{generated}CALL pgha_restore.resume();\n{REINDEX}")).await?;
        self.pipe(&printed(include_str!("refresh.sql")), &populate, sent).await?;
        run(&format!("{finish}\n{}", include_str!("finish.sql"))).await
    }

    fn source(&self) -> Psql {
        alike(&self.copy.psql).on(self.copy.remote.host).database(&self.staging())
    }

    fn dump(&self, options: &str) -> String {
        // This encoding converts nothing, and both databases have the same.
        self.source().client("pg_dump", &format!("-w --encoding=SQL_ASCII {options}"))
    }

    async fn pipe(&self, dump: &str, sink: &str, sent: &Cell<u64>) -> Result<(), Failure> {
        let (copy, primary) = (self.copy.remote, self.primary.remote);
        let count = |bytes: usize| sent.set(sent.get() + bytes as u64);
        let ended = Box::pin(copy.session.pipe(dump, &primary.session, sink, START_TIMEOUT, count)).await;
        match ended.map_err(|error| primary.broken(LOAD, &error))? {
            (Some(dumped), _) if !dumped.ok() => Err(copy.failure(LOAD, dumped.error_summary())),
            (_, restored) if !restored.ok() => Err(primary.failure(LOAD, restored.error_summary())),
            // `psql` accepts a dump that is cut short.
            (None, _) => Err(copy.failure(LOAD, "pg_dump has not finished; run again")),
            (Some(_), _) => Ok(()),
        }
    }

    /// Gives the loaded database its name, owner and privileges, in one transaction with the rename of the one that has had it.
    ///
    /// If `PUBLIC` can connect to it, that transaction also runs the statements that the query `logins` returns for its OID.
    pub(super) async fn publish(
        &self,
        name: &str,
        access: &Access,
        logins: &str,
        replaced: Option<&Replaced>,
    ) -> Result<(), Failure> {
        let (Server { remote, psql }, staging, name) = (&self.primary, self.staging(), identifier(name));
        let keep = replaced.map(|it| format!("ALTER DATABASE {name} RENAME TO {};", identifier(&it.kept_as)));
        let sql = format!(
            "PREPARE logins (oid) AS {logins};\n\
             BEGIN; {} {}\n\
             SELECT CASE WHEN has_database_privilege('public', oid, 'CONNECT') THEN oid ELSE 0 END AS open \
             FROM pg_database WHERE datname = '{staging}' \\gset\n\
             ALTER DATABASE {staging} RENAME TO {name}; EXECUTE logins (:open) \\gexec\n\
             COMMIT;",
            keep.unwrap_or_default(),
            access.statements(&staging)
        );
        // A rename holds new logins back, and waits five seconds for the sessions to end.
        let previous = replaced.map(|it| format!(" OR datid = {}", it.oid));
        let evict = terminate(&format!("datname = '{staging}'{}", previous.unwrap_or_default()));
        let eviction = async {
            loop {
                tokio::time::sleep(EVICTION_INTERVAL).await;
                // The rename reports sessions that remain.
                let _failed = psql.run(remote, RENAME, &evict).await;
            }
        };
        tokio::select! {
            renamed = Box::pin(psql.run(remote, RENAME, &sql)) => renamed.map(drop),
            never = Box::pin(eviction) => never,
        }
    }
}

/// A session that reads and prints each value as the other server does.
fn alike(psql: &Psql) -> Psql {
    psql.clone().set("lc_monetary", "C").set("array_nulls", "on")
}

/// `kind` is the value of `pg_attribute.attgenerated`.
fn generated_columns(kind: &str) -> String {
    format!("\\set kind '{kind}'\n{}", include_str!("generated.sql"))
}

fn terminate(condition: &str) -> String {
    format!("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE {condition};")
}

/// Ends a standby's sessions in a replaced database, which would keep reading it. Returns `false` until it has replayed the rename.
pub(super) async fn evict_readers(standby: &Server<'_>, replaced: &Replaced) -> bool {
    let query = format!(
        "SELECT (SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datid = d.oid) \
         FROM pg_database d WHERE datname = {}",
        literal(&replaced.kept_as)
    );
    standby.psql.clone().probe::<u64>(standby.remote, &query).await.is_some()
}
