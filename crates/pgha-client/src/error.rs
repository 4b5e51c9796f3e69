//! Errors of a request, with messages for the operator.

use std::io;
use std::time::Duration;

use pgha_core::wire::WireError;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The address is malformed.
    #[error("`{0}` is not the address of an agent: expected host:port, as in db1:8008")]
    Address(String),
    /// The host name does not resolve.
    #[error("{address}: the host name cannot be resolved: {source}")]
    Resolve {
        /// The agent.
        address: String,
        /// The resolver's error.
        source: io::Error,
    },
    /// The TCP connection failed.
    #[error("{address}: {}", describe_connect(source))]
    Connect {
        /// The agent.
        address: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// The TLS handshake failed.
    #[error("{address}: TLS: {source}")]
    Tls {
        /// The agent.
        address: String,
        /// The cause, usually a certificate.
        source: io::Error,
    },
    /// The request timed out.
    #[error("{address}: no response to {request} within {after:?}{}", describe_timeout(request))]
    Timeout {
        /// The agent.
        address: String,
        /// Method and path.
        request: String,
        /// The timeout.
        after: Duration,
    },
    /// The connection attempt timed out, so the request was never sent.
    #[error(
        "{address}: no connection within {after:?}: check that the host is up, and that no firewall blocks port {port}"
    )]
    ConnectTimeout {
        /// The agent.
        address: String,
        /// Its port.
        port: u16,
        /// The timeout.
        after: Duration,
    },
    /// The response is truncated or is not HTTP.
    #[error(
        "{address}: the response to {request} is truncated or not HTTP ({cause}): check that an agent listens on this port"
    )]
    Broken {
        /// The agent.
        address: String,
        /// Method and path.
        request: String,
        /// The cause.
        cause: String,
    },
    /// The response exceeds the size limit.
    #[error(
        "{address}: the response to {request} is larger than {limit} bytes: check that an agent listens on this port"
    )]
    TooLarge {
        /// The agent.
        address: String,
        /// Method and path.
        request: String,
        /// The limit.
        limit: usize,
    },
    /// The agent rejected the request.
    #[error("{address} answered {request} with {status}: {}", describe_refusal(*status, text))]
    Status {
        /// The agent.
        address: String,
        /// Method and path.
        request: String,
        /// The HTTP status.
        status: u16,
        /// The agent's message.
        text: String,
    },
    /// The response body cannot be parsed.
    #[error("{address}: {source}")]
    Body {
        /// The agent.
        address: String,
        /// The cause.
        source: WireError,
    },
    /// A downloaded file cannot be written.
    #[error("cannot save the response: {0}")]
    Save(io::Error),
    /// The path is malformed.
    #[error("`{0}` is not a path: expected one like /primary")]
    Path(String),
}

impl ClientError {
    /// Whether the agent cannot have received the request, so that it is safe to send it to another agent.
    pub fn was_not_sent(&self) -> bool {
        matches!(
            self,
            Self::Address(_)
                | Self::Resolve { .. }
                | Self::Connect { .. }
                | Self::Tls { .. }
                | Self::ConnectTimeout { .. }
                | Self::Path(_)
        )
    }

    /// The HTTP status, if the agent rejected the request.
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Status { status, .. } => Some(*status),
            _ => None,
        }
    }
}

fn describe_connect(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused: the host is up, but no agent is listening; check \
             `sudo systemctl status pgha-agent pgha-lost-check` on it"
            .to_owned(),
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => {
            format!("{error}: check that the host is up, and the network route to it")
        }
        _ => error.to_string(),
    }
}

fn describe_timeout(request: &str) -> &'static str {
    if request.starts_with("GET ") {
        ": check the agent (`systemctl status pgha-agent`), the load of its host, and the network"
    } else {
        "; the request may still have taken effect"
    }
}

fn describe_refusal(status: u16, text: &str) -> String {
    let text = if text.is_empty() { "(no text)" } else { text };
    match status {
        401 => format!("{text}; the user name or password is missing or wrong"),
        _ => text.to_owned(),
    }
}
