//! Opens a TCP connection to an agent, with or without TLS.

use std::io;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use crate::error::ClientError;
use crate::tls::Encryption;

/// Where an agent listens.
#[derive(Debug, Clone)]
pub(crate) struct Address {
    /// `host:port`, as the caller wrote it.
    pub(crate) text: String,
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// A plaintext or TLS connection.
pub(crate) type Stream = Either<TcpStream, TlsStream<TcpStream>>;

pub(crate) async fn connect(
    address: &Address,
    encryption: Option<&Encryption>,
    within: Duration,
) -> Result<Stream, ClientError> {
    let resolve_and_connect = async {
        let resolved = lookup_host((address.host.as_str(), address.port)).await;
        let found: Vec<_> =
            resolved.map_err(|source| ClientError::Resolve { address: address.text.clone(), source })?.collect();
        let connected = TcpStream::connect(found.as_slice()).await;
        let connected = connected.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
        let stream = connected.map_err(|source| ClientError::Connect { address: address.text.clone(), source })?;
        let Some(encryption) = encryption else { return Ok(Either::Left(stream)) };
        let encrypted = start_tls(&address.host, stream, encryption).await;
        encrypted.map(Either::Right).map_err(|source| ClientError::Tls { address: address.text.clone(), source })
    };
    timeout(within, resolve_and_connect).await.map_err(|_| ClientError::ConnectTimeout {
        address: address.text.clone(),
        port: address.port,
        after: within,
    })?
}

async fn start_tls(host: &str, stream: TcpStream, encryption: &Encryption) -> io::Result<TlsStream<TcpStream>> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    TlsConnector::from(Encryption::clone(encryption)).connect(name, stream).await
}
