//! A session with the local Postgres, over its Unix socket; and what it means when there is none.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use pgha_core::config::Config;
use pgha_core::diagnostics::failure::{Class, Failure, of_words};
use pgha_core::observation::Refusal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::Notify;
use tokio_postgres::error::{DbError, SqlState};
use tokio_postgres::{Client, NoTls};

use crate::postgres::client::session;

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QueryError {
    #[error("no response within {0:?}")]
    Timeout(Duration),
    #[error("{}", describe(.0))]
    Postgres(#[from] tokio_postgres::Error),
    #[error("cannot connect to {path}: {source}")]
    Connect { path: String, source: io::Error },
    #[error("{0}")]
    NoProcess(String),
    #[error("unexpected response from PostgreSQL for `{0}`")]
    Strange(&'static str),
}

/// How the `SQLSTATE` of a server begins that serves nobody: it is shutting down, has crashed or is starting up (57P01 to 57P03),
/// or its files are damaged. Any other answer is one of a server that lives, whatever it refuses.
const SERVES_NOBODY: [&str; 5] = ["57P01", "57P02", "57P03", "58", "XX"];

/// A database that every server has, and that nobody needs to close to clients.
pub(crate) const TEMPLATE: &str = "template1";

/// Those that tell of damage, a missing file among others: such a server serves nobody.
const DAMAGE: [&str; 2] = ["58", "XX"];

/// The packet that asks for TLS (`NEGOTIATE_SSL_CODE`, pqcomm.h).
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

/// The longest text of a failed fork (`report_fork_failure_to_client`, postmaster.c).
const LONGEST: u64 = 1000;

impl QueryError {
    /// The postmaster is there but takes no connections: it is starting up, recovering or shutting down.
    pub(crate) fn is_starting(&self) -> bool {
        self.code() == Some(&SqlState::CANNOT_CONNECT_NOW)
    }

    /// There is nobody at the socket.
    pub(crate) fn is_absent(&self) -> bool {
        use io::ErrorKind::{ConnectionRefused, NotFound};
        matches!(self, Self::Connect { source, .. } if matches!(source.kind(), NotFound | ConnectionRefused))
    }

    /// The session has ended. That says nothing about the server.
    pub(crate) fn is_lost(&self) -> bool {
        let Self::Postgres(error) = self else { return false };
        error.is_closed() || error.code() == Some(&SqlState::ADMIN_SHUTDOWN)
    }

    pub(crate) fn code(&self) -> Option<&SqlState> {
        match self {
            Self::Postgres(error) => error.code(),
            _ => None,
        }
    }

    /// The server has answered: the session may be good for another question.
    pub(crate) fn is_answer(&self) -> bool {
        matches!(self, Self::Postgres(error) if error.as_db_error().is_some())
    }

    /// What there is in place of an answer, in words that do not change from one question to the next.
    pub(crate) fn failure(&self) -> Failure {
        let why = match self {
            Self::Timeout(_) => "no response in time".to_owned(),
            _ => self.to_string(),
        };
        let code = if let Self::Postgres(error) = self { error.as_db_error().map(DbError::code) } else { None };
        let damage = code.is_some_and(|code| DAMAGE.iter().any(|class| code.code().starts_with(class)));
        let unknown = if damage { Class::Data } else { Class::Other };
        Failure { class: of_words(&why).unwrap_or(unknown), why }
    }

    /// The server lives, and refuses the agent.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        match self {
            Self::Postgres(error) => {
                let answer = error.as_db_error()?;
                let code = answer.code().code();
                let lives = !SERVES_NOBODY.iter().any(|begin| code.starts_with(begin));
                lives.then(|| Refusal { code: code.to_owned(), message: answer.message().to_owned() })
            }
            Self::NoProcess(message) => Some(Refusal { code: String::new(), message: message.clone() }),
            // It is this host, or the agent, that has no descriptor left. Of the server nothing is known but that its process
            // lives.
            Self::Connect { source, .. } => {
                let none_left = [nix::libc::EMFILE, nix::libc::ENFILE];
                let is_so = source.raw_os_error().is_some_and(|code| none_left.contains(&code));
                is_so.then(|| Refusal { code: String::new(), message: format!("the agent cannot connect: {source}") })
            }
            Self::Timeout(_) | Self::Strange(_) => None,
        }
    }
}

/// The cause, not only "db error".
fn describe(error: &tokio_postgres::Error) -> String {
    use std::error::Error as _;
    match (error.as_db_error(), error.source()) {
        (Some(db), _) => db.message().to_owned(),
        (None, Some(source)) => source.to_string(),
        (None, None) => error.to_string(),
    }
}

/// The Unix socket of the local Postgres.
pub(crate) fn socket(config: &Config) -> PathBuf {
    config.postgres.socket_dir.join(format!(".s.PGSQL.{}", config.postgres.port))
}

/// How to open a session.
#[derive(Debug, Clone)]
pub(crate) struct Door {
    params: tokio_postgres::Config,
    socket: PathBuf,
    /// Where this way is closed another one is tried.
    insists: bool,
    /// Notified when the server ends a session.
    lost: Option<Arc<Notify>>,
}

/// What becomes of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// It takes a place of `max_connections`.
    Client,
    /// A walsender, which also takes SQL, by the simple query protocol. It has a place that no client takes
    /// (`InitProcess`, proc.c).
    Walsender,
}

impl Door {
    /// To this database.
    pub(crate) fn to(config: &Config, database: &str) -> Self {
        // What it writes is not to wait for a standby.
        Self::with(config, database, "synchronous_commit=local")
    }

    /// To this database, with the `session_preload_libraries` that clients get.
    pub(crate) fn with_libraries(config: &Config, database: &str) -> Self {
        let mut door = Self::to(config, database);
        door.params.options(format!("{} -c log_disconnections=off", session::options()));
        door
    }

    /// To whichever place of the server is open.
    pub(crate) fn anywhere(config: &Config) -> Self {
        Self { insists: true, ..Self::to(config, "postgres") }
    }

    /// The same for the loop. A statement that waits for a lock is refused after `patience`: that is an answer, and the session
    /// is good for another question. `lost` is notified when the server ends a session.
    ///
    /// What it does has no transaction that waits for a standby (`RecordTransactionCommit`, xact.c), and it looks at what
    /// `synchronous_commit` sessions are given.
    pub(crate) fn of_the_loop(config: &Config, patience: Duration, lost: Arc<Notify>) -> Self {
        let setting = format!("lock_timeout={}", patience.as_millis().max(1));
        Self { insists: true, lost: Some(lost), ..Self::with(config, "postgres", &setting) }
    }

    fn with(config: &Config, database: &str, setting: &str) -> Self {
        let options = format!("{} -c {setting}", session::superuser_options());
        let mut params = tokio_postgres::Config::new();
        params.user(&config.postgres.superuser).dbname(database).application_name("pgha").options(options);
        Self { params, socket: socket(config), insists: false, lost: None }
    }

    /// Opens one like those of clients. A stopped postmaster accepts and stays mute, and a login waits for whoever has locked
    /// `pg_authid`: the caller has a deadline.
    pub(crate) async fn open_as_client(&self) -> Result<Client, QueryError> {
        self.enter(&self.params, Kind::Client).await
    }

    /// Opens one. Where any will do it is one of a walsender if clients have taken all places, and in another database if this one
    /// is closed. Gives the first refusal.
    pub(crate) async fn open(&self) -> Result<Client, QueryError> {
        let (mut params, mut kind) = (self.params.clone(), Kind::Client);
        let mut first = None;
        loop {
            let error = match self.enter(&params, kind).await {
                Ok(client) => return Ok(client),
                Err(error) => error,
            };
            match error.code().filter(|_| self.insists) {
                Some(&SqlState::TOO_MANY_CONNECTIONS) if kind == Kind::Client => kind = Kind::Walsender,
                Some(&(SqlState::INVALID_CATALOG_NAME | SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE))
                    if params.get_dbname() != Some(TEMPLATE) =>
                {
                    params.dbname(TEMPLATE);
                }
                _ => return Err(first.unwrap_or(error)),
            }
            first.get_or_insert(error);
        }
    }

    async fn enter(&self, params: &tokio_postgres::Config, kind: Kind) -> Result<Client, QueryError> {
        let stream = match kind {
            Kind::Client => self.reach().await?,
            Kind::Walsender => as_walsender(self.reach().await?).map_err(|source| self.failed(source))?,
        };
        let (client, connection) = params.connect_raw(stream, NoTls).await?;
        let lost = self.lost.clone();
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "the connection to PostgreSQL was closed");
                if let Some(lost) = lost {
                    lost.notify_one();
                }
            }
        });
        if kind == Kind::Walsender {
            tracing::debug!("max_connections is reached; connecting as a walsender");
        }
        Ok(client)
    }

    fn failed(&self, source: io::Error) -> QueryError {
        QueryError::Connect { path: self.socket.display().to_string(), source }
    }

    /// A socket with a process of Postgres at the other end. A postmaster that cannot fork says so in a text that is no message
    /// of the protocol: a client that reads it as one takes its words for the length of something huge. So TLS is asked for
    /// first, which Postgres denies on such a socket, with one byte.
    async fn reach(&self) -> Result<UnixStream, QueryError> {
        let failed = |source| self.failed(source);
        let mut stream = UnixStream::connect(&self.socket).await.map_err(failed)?;
        stream.write_all(&SSL_REQUEST).await.map_err(failed)?;
        match stream.read_u8().await.map_err(failed)? {
            b'N' => Ok(stream),
            b'E' => {
                let mut text = Vec::new();
                // What has come is enough, however the connection ends.
                let _ = stream.take(LONGEST).read_to_end(&mut text).await;
                Err(QueryError::NoProcess(String::from_utf8_lossy(&text).trim_end_matches(['\n', '\0']).to_owned()))
            }
            _ => Err(QueryError::Strange("SSLRequest")),
        }
    }
}

/// Adds to the startup message, which is the first that comes, what makes a walsender of the session: the library has no word
/// for that.
fn as_walsender(mut server: UnixStream) -> io::Result<UnixStream> {
    let (library, mut client) = UnixStream::pair()?;
    tokio::spawn(async move {
        // The length counts itself, and a zero ends the list of parameters.
        let length = client.read_u32().await?;
        let mut message = vec![0; usize::try_from(length.saturating_sub(5)).unwrap_or_default()];
        client.read_exact(&mut message).await?;
        client.read_u8().await?;
        message.extend(b"replication\0database\0\0");
        server.write_u32(u32::try_from(message.len() + 4).unwrap_or_default()).await?;
        server.write_all(&message).await?;
        tokio::io::copy_bidirectional(&mut client, &mut server).await
    });
    Ok(library)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn answered(answer: &[u8]) -> QueryError {
        let dir = tempfile::tempdir().unwrap();
        let d = dir.path().display();
        let text = format!(
            "cluster = \"main\"\nname = \"db1\"\n[zookeeper]\nhosts = [\"z:1\"]\n[rest]\nadvertise = \"a:1\"\n\
             [postgres]\nadvertise = \"a:2\"\ndata_dir = \"{d}/data\"\nsocket_dir = \"{d}\"\nport = 5432\n"
        );
        let door = Door::to(&Config::parse(&text).unwrap(), "postgres");
        let listener = tokio::net::UnixListener::bind(&door.socket).unwrap();
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut asked = [0; 8];
            stream.read_exact(&mut asked).await.unwrap();
            assert_eq!(asked, SSL_REQUEST);
            stream.write_all(answer).await.unwrap();
            stream.shutdown().await.unwrap();
            stream.read_to_end(&mut Vec::new()).await.unwrap();
        };
        tokio::join!(door.open(), server).0.unwrap_err()
    }

    #[tokio::test]
    async fn a_postmaster_that_cannot_fork_lives() {
        let text = b"Ecould not fork new process for connection: Resource temporarily unavailable\n\0";
        let refusal = answered(text).await.refusal().unwrap();
        assert_eq!(refusal.to_string(), "could not fork new process for connection: Resource temporarily unavailable");
    }

    #[tokio::test]
    async fn whoever_refuses_lives_unless_it_serves_nobody() {
        for (code, lives) in [
            ("53300", true),
            ("28000", true),
            ("42501", true),
            ("55000", true),
            ("55P03", true),
            ("57P01", false),
            ("57P02", false),
            ("57P03", false),
            ("58P01", false),
            ("XX001", false),
        ] {
            let fields = format!("SFATAL\0C{code}\0Mno\0\0");
            let length = u32::try_from(fields.len() + 4).unwrap();
            let answer = [&b"NE"[..], &length.to_be_bytes(), fields.as_bytes()].concat();
            let refusal = answered(&answer).await.refusal();
            assert_eq!(refusal.map(|it| it.code), lives.then(|| code.to_owned()));
        }
    }

    #[tokio::test]
    async fn a_server_that_hangs_up_has_said_nothing() {
        for answer in [&b""[..], b"N", b"?"] {
            let error = answered(answer).await;
            assert_eq!(error.refusal(), None, "{error}");
            assert!(!error.is_absent() && !error.is_starting(), "{error}");
        }
    }
}
