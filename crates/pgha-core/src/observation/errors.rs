//! Errors of the local server: refused connections, failing streaming or archiving, and crashes.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::diagnostics::failure::Failure;

/// The error of a running server that refuses a connection: it is out of connections, memory or file descriptors, or
/// authentication failed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Refusal {
    /// The `SQLSTATE` (appendix A of PostgreSQL's manual); empty if the error has none.
    pub code: String,
    /// The server's error message.
    pub message: String,
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.code.as_str() {
            "" => f.write_str(&self.message),
            code => write!(f, "{} (SQLSTATE {code})", self.message),
        }
    }
}

/// A background activity of a running server that fails.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failing {
    /// A standby does not stream.
    Streaming(Failure),
    /// A primary cannot archive its WAL.
    Archiving {
        /// The archive command's error message.
        why: String,
        /// When a segment was last archived, if ever.
        last: Option<Timestamp>,
    },
}

/// An unexpected exit of PostgreSQL, or its fencing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastExit {
    /// The wall-clock time at which the exit was detected.
    pub at: Timestamp,
    /// The last error in the log, or the reason for the fencing.
    pub failure: Failure,
    /// The agent or the guard stopped it deliberately.
    #[serde(default)]
    pub fenced: bool,
}
