//! Connects `pg_rewind` to its source through a Unix socket of the agent, to keep files out of the source's file list.
//!
//! `pg_rewind` has no option for that, and gets the list from one query (`libpq_traverse_files`). The relay changes only this query.
//! If a later version words it differently, all files are copied.

use std::io;
use std::path::{Path, PathBuf};

use nix::unistd::geteuid;
use pgha_host::files;
use postgres_protocol::escape::escape_literal;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::UnixListener;

use super::source::Session;

/// Only the socket's name has it.
const PORT: u16 = 1;

/// How the query for the file list begins.
const FILE_LIST: &str = "WITH RECURSIVE files (path,";

/// For the contents of files.
const BUFFER: usize = 256 << 10;

/// A session on the source that waits for `pg_rewind`.
pub(super) struct Relay {
    listener: UnixListener,
    directory: PathBuf,
    session: Session,
    hidden: Vec<String>,
}

impl Relay {
    /// `hidden` are paths in the source's data directory.
    pub(super) fn listen(directory: &Path, session: Session, hidden: Vec<String>) -> io::Result<Self> {
        let socket = directory.join(format!(".s.PGSQL.{PORT}"));
        files::remove(&socket)?;
        Ok(Self { listener: UnixListener::bind(socket)?, directory: directory.to_owned(), session, hidden })
    }

    /// The connection string for `pg_rewind`.
    pub(super) fn conninfo(&self) -> String {
        format!("host={} port={PORT} dbname=postgres target_session_attrs=primary", self.directory.display())
    }

    /// Serves one connection while `client` runs. After an error it closes the connection, and the client reports that.
    pub(super) async fn serve<T>(self, client: impl Future<Output = T>) -> T {
        let mut client = std::pin::pin!(client);
        tokio::select! {
            ended = &mut client => return ended,
            Err(error) = self.relay() => tracing::warn!(%error, "the connection of pg_rewind has ended"),
        }
        client.await
    }

    async fn relay(self) -> io::Result<()> {
        // The session can read all data, and needs no password any more.
        let client = loop {
            let (client, _) = self.listener.accept().await?;
            if client.peer_cred()?.uid() == geteuid().as_raw() {
                break client;
            }
        };
        let (mut requests, mut answers) = client.into_split();
        let (from_source, mut to_source) = tokio::io::split(self.session.stream);
        // The startup message, then AuthenticationOk, ParameterStatus and ReadyForQuery.
        read_body(&mut requests).await?;
        write(&mut answers, b'R', &[0; 4]).await?;
        write(&mut answers, b'S', format!("server_version\0{}\0", self.session.version).as_bytes()).await?;
        write(&mut answers, b'Z', b"I").await?;
        let mut from_source = BufReader::with_capacity(BUFFER, from_source);
        tokio::select! {
            copied = tokio::io::copy_buf(&mut from_source, &mut answers) => copied.map(drop),
            forwarded = forward(&mut requests, &mut to_source, &self.hidden) => forwarded,
        }
    }
}

/// Forwards requests up to a Terminate.
async fn forward(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    hidden: &[String],
) -> io::Result<()> {
    loop {
        let (kind, mut body) = (from.read_u8().await?, read_body(from).await?);
        if kind == b'Q' && body.starts_with(FILE_LIST.as_bytes()) {
            let query = String::from_utf8_lossy(&body);
            let paths = escape_literal(&format!("{{{}}}", hidden.join(",")));
            let query = query.trim_end_matches('\0');
            body = format!("SELECT * FROM ({query}) AS listed (path) WHERE path <> ALL ({paths})\0").into_bytes();
        }
        write(to, kind, &body).await?;
        if kind == b'X' {
            return Ok(());
        }
    }
}

/// The length of a message counts itself.
async fn read_body(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await?.saturating_sub(4);
    let mut body = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    from.read_exact(&mut body).await?;
    Ok(body)
}

async fn write(to: &mut (impl AsyncWrite + Unpin), kind: u8, body: &[u8]) -> io::Result<()> {
    let length = u32::try_from(body.len() + 4).map_err(io::Error::other)?;
    to.write_all(&[&[kind][..], &length.to_be_bytes(), body].concat()).await?;
    to.flush().await
}
