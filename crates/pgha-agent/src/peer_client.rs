//! Contacts another member: queries its agent, and checks whether its PostgreSQL accepts connections.

use std::io;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use pgha_client::{Client, ClientError};
use pgha_core::config::join_host_port;
use pgha_core::wire::Member;
use pgha_core::wire::rest::PghaStatus;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::config::reloadable::LoadedConfig;

/// Whether a member's agent or its PostgreSQL responds within `patience`.
pub(crate) async fn lives(member: &Member, live: &LoadedConfig, patience: Duration) -> bool {
    let agent = async { status(member, live, patience).await.is_some() };
    match select(pin!(greets(member, patience)), pin!(agent)).await {
        Either::Left((false, other)) => other.await,
        Either::Right((false, other)) => other.await,
        Either::Left((true, _)) | Either::Right((true, _)) => true,
    }
}

/// The response of a member's agent to `GET /pgha`.
pub(crate) async fn status(member: &Member, live: &LoadedConfig, patience: Duration) -> Option<PghaStatus> {
    timeout(patience, client(member, live)?.pgha()).await.ok()?.ok()
}

/// A client for a member's agent.
pub(crate) fn client(member: &Member, live: &LoadedConfig) -> Option<Client> {
    let (host, port) = member.api_address()?;
    agent_at(&join_host_port(&host, port), live).ok()
}

/// A client for the agent at `host:port`, with this agent's credentials.
pub(crate) fn agent_at(address: &str, live: &LoadedConfig) -> Result<Client, ClientError> {
    let (client, secrets) = (Client::new(address)?, &live.secrets);
    Ok(client.with_credentials(&secrets.rest_username, &secrets.rest_password).encrypted(live.encryption()))
}

/// Whether a member's PostgreSQL responds to an `SSLRequest` (see "Message Flow" in the PostgreSQL manual).
async fn greets(member: &Member, patience: Duration) -> bool {
    const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
    let Some(address) = member.postgres_address() else { return false };
    let greeting = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&SSL_REQUEST).await?;
        stream.read_u8().await.map(drop)
    };
    timeout(patience, greeting).await.is_ok_and(|answer: io::Result<()>| answer.is_ok())
}
