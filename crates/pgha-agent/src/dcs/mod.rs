//! The cluster's state in ZooKeeper: read whole, write only under a condition.

mod forget;
mod health;
mod zookeeper;

use pgha_core::wire::Znode;
use pgha_zookeeper::Error;

pub(crate) use forget::forget;
pub(crate) use health::Health;
pub(crate) use zookeeper::ZooKeeper;

/// Why ZooKeeper did not do what was asked.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum DcsError {
    /// Not connected; nothing was sent.
    #[error("not connected to ZooKeeper")]
    Disconnected,
    /// The request was sent and may have been done, or may still be.
    #[error("ZooKeeper did not respond within {0:?}")]
    Timeout(std::time::Duration),
    /// So it was, and its server was lost or left before it answered.
    #[error("the connection to ZooKeeper was lost before the response arrived")]
    Lost,
    /// An earlier write was not answered yet; nothing was sent.
    #[error("an earlier write to ZooKeeper is still pending")]
    InFlight,
    /// The world has changed since the decision; nothing was done.
    #[error("the znode {0} has changed since it was read")]
    Changed(Znode),
    /// Anything else.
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
