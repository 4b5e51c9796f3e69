//! Queries the source server of a rewind or a slot copy, as the rewind role.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use pgha_client::tls::TlsError;
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_postgres::client::psql::{self, Rows};
use pgha_postgres::client::session;
use pgha_postgres::config::upstream::UpstreamServer;
use pgha_postgres::credentials::tls;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinError;
use tokio_postgres::config::{ChannelBinding, SslMode, SslNegotiation};
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect as _};
use tokio_postgres::{Client, Connection, NoTls, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::error::JobError;
use super::lent_stream::Lent;
use crate::context::Context;

/// Timeout of a query, including the connection.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long a rewind waits for a connection to a source that has none free.
const CROWDED_TIMEOUT: Duration = Duration::from_secs(60);

/// Between two attempts, each of which that source logs.
const CROWDED_PAUSE: Duration = Duration::from_millis(500);

/// An interrupted rewind needs a clone, so a session outlasts a short network outage.
const TCP_TIMEOUT: Duration = Duration::from_secs(30);
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(10)).with_interval(Duration::from_secs(5));

/// The length and the code of an `SSLRequest`.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

/// A connection with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// A session that is ready for its next query.
pub(super) struct Session {
    pub(super) stream: Box<dyn Stream>,
    /// Its `server_version`.
    pub(super) version: String,
}

/// Why it has not answered.
#[derive(Debug, thiserror::Error)]
enum SourceError {
    /// Our own certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("reading the certificates: {0}")]
    Reader(#[from] JoinError),
    #[error(transparent)]
    Network(#[from] io::Error),
    /// The connection, or the other PostgreSQL.
    #[error("{}", describe(.0))]
    Postgres(#[from] tokio_postgres::Error),
}

async fn connect(context: &Context, source: &UpstreamServer, sql: &str) -> Result<(Session, Rows), SourceError> {
    let mut config = tokio_postgres::Config::new();
    config
        .user(&context.config.postgres.rewind_user)
        .password(&context.reloadable.current().secrets.rewind_password)
        .dbname("postgres")
        .application_name("pgha")
        .options(session::options(context.config.postgres.version));
    let mut tcp = TcpStream::connect((source.host.as_str(), source.port)).await?;
    tcp.set_nodelay(true)?;
    SockRef::from(&tcp).set_tcp_keepalive(&KEEPALIVE)?;
    SockRef::from(&tcp).set_tcp_user_timeout(Some(TCP_TIMEOUT))?;
    let Some(certificates) = context.conf.certificates(source) else {
        let (version, rows) = ask(config.connect_raw(&mut tcp, NoTls).await?, sql).await?;
        return Ok((Session { stream: Box::new(tcp), version }, rows));
    };
    // The caller may be a task on the HA loop's thread, which must not wait for a disk.
    let certificates = certificates.clone();
    let mut connector = MakeRustlsConnect::new(tokio::task::spawn_blocking(move || tls::client(&certificates)).await??);
    tcp.write_all(&SSL_REQUEST).await?;
    if tcp.read_u8().await? != b'S' {
        return Err(io::Error::other("server does not support TLS").into());
    }
    let Ok(connector) = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut connector, &source.host);
    let mut stream = connector.connect(tcp).await?;
    // With direct negotiation, the library leaves the first stream alone.
    config.ssl_mode(SslMode::Require).ssl_negotiation(SslNegotiation::Direct).channel_binding(ChannelBinding::Require);
    let (version, rows) = ask(config.connect_raw(tokio::io::empty(), Lent(&mut stream)).await?, sql).await?;
    Ok((Session { stream: Box::new(stream), version }, rows))
}

/// Returns the server's version and the rows. It does not end the session.
async fn ask<S: Stream, T: Stream>(
    (client, mut connection): (Client, Connection<S, T>),
    sql: &str,
) -> Result<(String, Rows), SourceError> {
    let version = connection.parameter("server_version").unwrap_or_default().to_owned();
    tokio::select! {
        messages = client.simple_query(sql) => Ok((version, messages?.iter().filter_map(values).collect())),
        ended = &mut connection => Err(ended.map_or_else(Into::into, |()| io::Error::other("connection closed").into())),
    }
}

/// Connects to the database `postgres` of a server that pgha manages, runs statements, and returns their rows.
pub(super) async fn open(context: &Context, source: &UpstreamServer, sql: &str) -> Result<(Session, Rows), Failure> {
    match tokio::time::timeout(TIMEOUT, Box::pin(connect(context, source, sql))).await {
        Ok(opened) => opened.map_err(|error| Failure::new(class(&error), error.to_string())),
        Err(_) => Err(Failure::new(Class::Unreachable, format!("no response within {TIMEOUT:?}"))),
    }
}

/// Runs statements on any source, and returns their rows.
pub(super) async fn query(context: &Context, source: &UpstreamServer, sql: &str) -> Result<Rows, Failure> {
    if source.foreign.is_some() {
        return psql::run(&context.config, &context.conf.rewind_source(source), &[sql]).await;
    }
    Ok(open(context, source, sql).await?.1)
}

fn values(message: &SimpleQueryMessage) -> Option<Vec<String>> {
    let SimpleQueryMessage::Row(row) = message else { return None };
    Some((0..row.len()).map(|column| row.try_get(column).ok().flatten().unwrap_or_default().to_owned()).collect())
}

/// [`tablespaces`], but waits while the source has no free connection; its agent then opens the reserved ones to the rewind role. If
/// none becomes free, a clone is needed, which uses WAL senders.
pub(super) async fn await_tablespaces(context: &Context, source: &UpstreamServer) -> Result<Vec<PathBuf>, JobError> {
    let mut since = None;
    loop {
        let why = match tablespaces(context, source).await {
            Err(JobError::Failed(Failure { class: Class::Crowded, why })) => why,
            answer => return answer,
        };
        let since = since.get_or_insert_with(|| {
            tracing::warn!(source = %source.name, why, "waiting for a connection for pg_rewind");
            Instant::now()
        });
        if since.elapsed() >= CROWDED_TIMEOUT {
            let name = &source.name;
            return Err(JobError::data(format!(
                "{name} has had no connection for pg_rewind for {CROWDED_TIMEOUT:?}: {why}"
            )));
        }
        tokio::time::sleep(CROWDED_PAUSE).await;
    }
}

/// The directories of its tablespaces. One within its data directory (`allow_in_place_tablespaces`) has none.
pub(super) async fn tablespaces(context: &Context, source: &UpstreamServer) -> Result<Vec<PathBuf>, JobError> {
    let sql = "SELECT pg_catalog.pg_tablespace_location(oid) FROM pg_catalog.pg_tablespace";
    let rows = query(context, source, sql).await.map_err(|Failure { class, why }| {
        // A foreign source need not have the rewind role, and then only a clone helps.
        let class = if class == Class::Refused && source.foreign.is_some() { Class::Data } else { class };
        Failure::new(class, format!("querying the tablespaces of {}: {why}", source.name))
    })?;
    Ok(rows.into_iter().flatten().map(PathBuf::from).filter(|path| path.is_absolute()).collect())
}

/// Makes the source write a WAL record. A rewound member is consistent at the source's insert position. At the start of a page
/// that position is behind the page header, which only the next record brings, and an idle primary writes none.
pub(super) async fn write_wal(context: &Context, source: &UpstreamServer) {
    // The rewound member may be the only standby that a synchronous commit could wait for.
    let commit = "SET synchronous_commit = off; SELECT pg_catalog.pg_current_xact_id()";
    let Err(Failure { why, .. }) = query(context, source, commit).await else { return };
    tracing::warn!(source = %source.name, why, "cannot commit on the primary; this member may start only after its next write");
}

/// Classifies a failed connection or query.
fn class(error: &SourceError) -> Class {
    let code = match error {
        SourceError::Tls(_) | SourceError::Reader(_) => return Class::Environment,
        SourceError::Network(_) => None,
        SourceError::Postgres(error) => error.code(),
    };
    match code {
        None => Class::Unreachable,
        Some(code) if *code == SqlState::TOO_MANY_CONNECTIONS => Class::Crowded,
        Some(code) if *code == SqlState::CANNOT_CONNECT_NOW || *code == SqlState::ADMIN_SHUTDOWN => Class::Unreachable,
        Some(_) => Class::Refused,
    }
}

fn describe(error: &tokio_postgres::Error) -> String {
    use std::error::Error as _;
    match (error.as_db_error(), error.source()) {
        (Some(db), _) => format!("{}: {}", db.severity(), db.message()),
        (None, Some(source)) => source.to_string(),
        (None, None) => error.to_string(),
    }
}
