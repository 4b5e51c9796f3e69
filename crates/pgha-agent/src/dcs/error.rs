//! Errors of ZooKeeper reads and writes, by what the caller may assume about the outcome.

use pgha_core::wire::Znode;
use pgha_zookeeper::Error;

/// Why a request to ZooKeeper failed.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum DcsError {
    /// Not connected; nothing was sent.
    #[error("not connected to ZooKeeper")]
    Disconnected,
    /// The request was sent. It may have been applied, or may still be.
    #[error("ZooKeeper did not respond within {0:?}")]
    Timeout(std::time::Duration),
    /// The request was sent, and the connection was lost before the response. It may have been applied.
    #[error("the connection to ZooKeeper was lost before the response arrived")]
    Lost,
    /// An earlier write is still pending; nothing was sent.
    #[error("an earlier write to ZooKeeper is still pending")]
    InFlight,
    /// A version check failed; nothing was applied.
    #[error("the znode {0} has changed since it was read")]
    Changed(Znode),
    /// Any other error.
    #[error("ZooKeeper: {0}")]
    Other(String),
}

impl From<Error> for DcsError {
    fn from(error: Error) -> Self {
        match error {
            Error::Lost => Self::Lost,
            error => Self::Other(error.to_string()),
        }
    }
}
