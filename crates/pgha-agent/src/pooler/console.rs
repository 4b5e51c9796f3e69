//! A client for the admin console of one `pgbouncer` process.

use std::sync::Arc;
use std::time::Duration;

use pgha_core::config::{Pooler, PoolerHost, split_host_port};
use pgha_postgres::client::error::QueryError;
use pgha_postgres::client::row::{Row, rows};
use pgha_postgres::credentials::reloadable::LoadedConfig;
use pgha_postgres::system::wait::Wait;
use rustls::ClientConfig;
use tokio::time::timeout;
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);
/// They miss one of four processes once in 100,000 times.
const MOST_LOGINS: u32 = 40;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(1);
/// How long [`Console::reconnect`] waits for a moment without server logins.
const QUIET_TIMEOUT: Duration = Duration::from_secs(5);
/// A text setting that has no effect, because the poolers do not log to syslog.
const NOTE: &str = "syslog_ident";
/// A role that does not exist: the installer reserves the prefix.
const PROBE_USER: &str = "pgha_pooler_probe";
/// The errors for an unknown role after a successful lookup. They share their `SQLSTATE` with those of a failed one.
const UNKNOWN_USER: [&str; 3] = ["no such user", "SASL authentication failed", "login rejected"];
/// The client library's error if the server asks for a password.
const NO_PASSWORD: &str = "password missing";

/// Connects on first use, and again after an error.
pub(crate) struct Console {
    /// For messages. It differs for each process.
    pub(crate) address: String,
    /// It is a pooler for writes.
    pub(crate) writes: bool,
    /// The `peer_id` of its process, if several share the port.
    peer: Option<u8>,
    params: tokio_postgres::Config,
    /// The same without the password.
    probe: tokio_postgres::Config,
    tls: Option<Arc<ClientConfig>>,
    client: Option<Client>,
}

/// A connection from the pooler to any member, once its login is complete.
#[derive(Debug)]
pub(super) struct ServerConnection {
    pub(super) pid: i32,
    pub(super) user: String,
    /// No client is using it.
    pub(super) is_idle: bool,
}

/// The clients and server connections of one role in one database.
#[derive(Debug, Default)]
pub(crate) struct PoolStatus {
    pub(crate) database: String,
    pub(crate) user: String,
    /// Server connections that serve a client, or are being reset.
    pub(super) busy: i64,
    /// All its server connections, in any state.
    pub(super) held: i64,
    /// Clients that wait for a server connection.
    pub(super) waiting: i64,
    /// In seconds. It stays 0 for a client that waits in its login.
    pub(crate) longest_wait: i64,
    pub(super) is_logging_in: bool,
}

impl PoolStatus {
    /// Clients wait, and no server connection is working for them or about to.
    pub(crate) fn is_starved(&self) -> bool {
        self.waiting > 0 && self.busy == 0 && (!self.is_logging_in || self.longest_wait >= 5)
    }
}

/// A database that is configured, or that a client has named.
#[derive(Debug, Default)]
pub(super) struct DatabaseStatus {
    pub(super) name: String,
    /// It has another name in PostgreSQL, as only the entry for password lookups does.
    pub(super) is_alias: bool,
    pub(super) has_session_pooling: bool,
    pub(super) pool_size: i64,
    /// The server connections of all roles.
    pub(super) connections: i64,
    /// Their limit, or 0.
    pub(super) limit: i64,
}

/// Why a pooler keeps its server connections.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconnectError {
    #[error(transparent)]
    Console(#[from] QueryError),
    #[error("it is still logging in to a server, and interrupting that would disconnect clients")]
    LoggingIn,
}

impl Console {
    /// The consoles of all processes of a host's poolers.
    pub(crate) fn all_of(host: &PoolerHost, loaded: &LoadedConfig) -> Vec<Self> {
        let console = |writes: bool, process: u8| {
            let address = if writes { &host.write } else { &host.read };
            let mut params = tokio_postgres::Config::new();
            params.user(Pooler::CONSOLE_USER).dbname("pgbouncer").application_name("pgha");
            if let Some((host, port)) = split_host_port(address) {
                params.host(host).port(port);
            }
            let tls = loaded.encryption();
            params.ssl_mode(if tls.is_some() { SslMode::Require } else { SslMode::Disable });
            let probe = params.clone();
            if let Some(password) = &loaded.secrets.pooler_password {
                params.password(password);
            }
            let peer = (host.processes > 1).then_some(process);
            let address = peer.map_or_else(|| address.clone(), |peer| format!("{address} (process {peer})"));
            Self { address, writes, peer, params, probe, tls, client: None }
        };
        (1..=host.processes).flat_map(|process| [console(true, process), console(false, process)]).collect()
    }

    pub(super) async fn server_connections(&mut self) -> Result<Vec<ServerConnection>, QueryError> {
        let mut connections = Vec::new();
        for row in self.run("SHOW SERVERS").await? {
            let is_idle = match row.try_get::<String>("state")?.as_str() {
                "active" | "being_canceled" => false,
                "idle" | "used" | "tested" => true,
                _ => continue,
            };
            connections.push(ServerConnection { pid: row.try_get("remote_pid")?, user: row.try_get("user")?, is_idle });
        }
        Ok(connections)
    }

    /// All pools but that of the console.
    pub(crate) async fn pools(&mut self) -> Result<Vec<PoolStatus>, QueryError> {
        let mut pools = Vec::new();
        for row in self.run("SHOW POOLS").await? {
            let number = |column: &'static str| row.try_get::<i64>(column);
            let busy = number("sv_active")? + number("sv_tested")?;
            pools.push(PoolStatus {
                database: row.try_get("database")?,
                user: row.try_get("user")?,
                busy,
                held: busy + number("sv_idle")? + number("sv_used")? + number("sv_login")?,
                waiting: number("cl_waiting")?,
                longest_wait: number("maxwait")?,
                is_logging_in: number("sv_login")? > 0,
            });
        }
        pools.retain(|pool| pool.database != "pgbouncer");
        Ok(pools)
    }

    /// Has the server connections to one database, or to all, closed when they are released. Returns the number of pools.
    ///
    /// The command aborts logins, as `PAUSE` does, after which PgBouncer refuses clients until the next one succeeds. With a size of
    /// 1, no pool that has a connection begins a login between the check and the command. The primary repairs a size that is left over.
    pub(crate) async fn reconnect(&mut self, database: Option<&str>) -> Result<usize, ReconnectError> {
        let wait = Wait::up_to(QUIET_TIMEOUT, Duration::from_millis(20));
        loop {
            // A size of 1 may be that of another caller, which will restore it.
            let size = Some(self.default_pool_size().await?).filter(|size| *size > 1);
            if size.is_some() {
                self.set_default_pool_size(1).await?;
            }
            let outcome = self.reconnect_unless_logging_in(database).await;
            if let Some(size) = size {
                self.set_default_pool_size(size).await?;
            }
            if !matches!(outcome, Err(ReconnectError::LoggingIn)) || !wait.again().await {
                return outcome;
            }
        }
    }

    async fn reconnect_unless_logging_in(&mut self, database: Option<&str>) -> Result<usize, ReconnectError> {
        let mut pools = self.pools().await?;
        pools.retain(|pool| database.is_none_or(|name| name == pool.database));
        if pools.iter().any(|pool| pool.is_logging_in) {
            return Err(ReconnectError::LoggingIn);
        }
        if !pools.is_empty() {
            let name = database.map(|name| format!(" \"{}\"", name.replace('"', "\"\"")));
            self.run(&format!("RECONNECT{}", name.unwrap_or_default())).await?;
        }
        Ok(pools.len())
    }

    /// Takes a client's path as far as is possible without its password: through HAProxy to the lookup function.
    ///
    /// Returns whether nothing has logged that, which needs a role of `pools`. For an unknown one, PgBouncer logs an error and closes
    /// the server connection of its lookups.
    pub(crate) async fn probe_login(&self, pools: &[PoolStatus]) -> Result<bool, QueryError> {
        let known = pools.iter().map(|pool| pool.user.as_str()).find(|user| !user.starts_with("pgha_"));
        let mut params = self.probe.clone();
        params.user(known.unwrap_or(PROBE_USER)).dbname("postgres");
        match timeout(LOGIN_TIMEOUT, self.log_in(&params)).await {
            Ok(Err(error)) if std::error::Error::source(&error).is_some_and(|it| it.to_string() == NO_PASSWORD) => {
                Ok(true)
            }
            Ok(Err(error)) if error.as_db_error().is_some_and(|it| UNKNOWN_USER.contains(&it.message())) => Ok(false),
            Ok(login) => login.map(|_| true).map_err(QueryError::from),
            Err(_) => Err(QueryError::Timeout(LOGIN_TIMEOUT)),
        }
    }

    pub(super) async fn databases(&mut self) -> Result<Vec<DatabaseStatus>, QueryError> {
        let mut databases = Vec::new();
        for row in self.run("SHOW DATABASES").await? {
            let name: String = row.try_get("name")?;
            databases.push(DatabaseStatus {
                is_alias: row.try_get::<String>("database")? != name,
                name,
                has_session_pooling: row.try_get::<Option<String>>("pool_mode")?.as_deref() == Some("session"),
                pool_size: row.try_get("pool_size")?,
                connections: row.try_get("current_connections")?,
                limit: row.try_get("max_connections")?,
            });
        }
        Ok(databases)
    }

    /// The databases with session pooling.
    pub(super) async fn session_databases(&mut self) -> Result<Vec<String>, QueryError> {
        Ok(self.databases().await?.into_iter().filter(|it| it.has_session_pooling).map(|it| it.name).collect())
    }

    pub(super) async fn default_pool_size(&mut self) -> Result<i64, QueryError> {
        self.setting("default_pool_size").await?.try_get("value")
    }

    pub(super) async fn set_default_pool_size(&mut self, size: i64) -> Result<(), QueryError> {
        self.run(&format!("SET default_pool_size = {size}")).await.map(drop)
    }

    /// Makes the pooler close each server connection after its transaction, and idle ones within a third of a second.
    pub(super) async fn expire_connections(&mut self) -> Result<(), QueryError> {
        self.run("SET server_lifetime = 0").await.map(drop)
    }

    /// Undoes [`Self::expire_connections`]. `RELOAD` would do that too, but it can abort logins.
    pub(crate) async fn reset_lifetime(&mut self) -> Result<(), QueryError> {
        let lifetime = if self.writes { Pooler::WRITE_LIFETIME } else { Pooler::READ_LIFETIME };
        self.run(&format!("SET server_lifetime = {}", lifetime.as_secs())).await.map(drop)
    }

    /// Makes the pooler exit at once.
    pub(super) async fn shut_down(&mut self) -> Result<(), QueryError> {
        // It exits without an answer, so only an earlier command can show that the login works.
        self.run("SHOW VERSION").await?;
        match self.run("SHUTDOWN").await {
            Err(QueryError::Postgres(error)) if error.as_db_error().is_none_or(|it| it.severity() != "ERROR") => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// Whether [`Self::expire_connections`] is in effect.
    pub(crate) async fn expires_connections(&mut self) -> Result<bool, QueryError> {
        Ok(self.setting("server_lifetime").await?.try_get::<String>("value")? == "0")
    }

    /// The text of [`Self::set_note`], which lasts until a reload or restart.
    pub(super) async fn note(&mut self) -> Result<String, QueryError> {
        self.setting(NOTE).await?.try_get("value")
    }

    pub(super) async fn set_note(&mut self, text: &str) -> Result<(), QueryError> {
        self.run(&format!("SET {NOTE} = '{}'", text.replace('\'', "''"))).await.map(drop)
    }

    /// Whether it was configured to keep this parameter for each client, which old versions cannot.
    pub(super) async fn tracks(&mut self, parameter: &str) -> Result<bool, QueryError> {
        let Some(row) = self.find_setting("track_extra_parameters").await? else { return Ok(false) };
        Ok(row.try_get::<String>("value")?.split(',').any(|name| name.trim() == parameter))
    }

    async fn setting(&mut self, key: &'static str) -> Result<Row, QueryError> {
        self.find_setting(key).await?.ok_or(QueryError::Unexpected(key))
    }

    async fn find_setting(&mut self, key: &str) -> Result<Option<Row>, QueryError> {
        find_row(self.run("SHOW CONFIG").await?, key)
    }

    pub(super) async fn run(&mut self, command: &str) -> Result<Vec<Row>, QueryError> {
        let client = match self.client.take().filter(|client| !client.is_closed()) {
            Some(client) => client,
            None => timeout(LOGIN_TIMEOUT, Box::pin(self.connect()))
                .await
                .map_err(|_| QueryError::Timeout(LOGIN_TIMEOUT))??,
        };
        let answer = timeout(COMMAND_TIMEOUT, client.simple_query(command)).await;
        let answer = answer.map_err(|_| QueryError::Timeout(COMMAND_TIMEOUT))??;
        self.client = Some(client);
        Ok(rows(answer))
    }

    /// The kernel gives each connection to any of the processes that share the port, so this logs in until it has the right one.
    async fn connect(&self) -> Result<Client, QueryError> {
        for _ in 0..MOST_LOGINS {
            let client = self.log_in(&self.params).await?;
            let Some(peer) = self.peer else { return Ok(client) };
            let found = find_row(rows(client.simple_query("SHOW CONFIG").await?), "peer_id")?;
            // A single process has 0, until it is restarted with its peers.
            if found.map(|row| row.try_get::<i64>("value")).transpose()?.unwrap_or(0).max(1) == i64::from(peer) {
                return Ok(client);
            }
        }
        Err(QueryError::NoProcess("only other processes answer".to_owned()))
    }

    async fn log_in(&self, params: &tokio_postgres::Config) -> Result<Client, tokio_postgres::Error> {
        let Some(tls) = &self.tls else {
            let (client, connection) = params.connect(NoTls).await?;
            tokio::spawn(connection);
            return Ok(client);
        };
        let (client, connection) = params.connect(MakeRustlsConnect::new(ClientConfig::clone(tls))).await?;
        tokio::spawn(connection);
        Ok(client)
    }
}

/// The row of one setting in the answer to `SHOW CONFIG`.
fn find_row(settings: Vec<Row>, key: &str) -> Result<Option<Row>, QueryError> {
    for row in settings {
        if row.try_get::<String>("key")? == key {
            return Ok(Some(row));
        }
    }
    Ok(None)
}
