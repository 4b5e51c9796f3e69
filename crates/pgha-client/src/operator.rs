//! Who sends a request, and the agents' record of it.

use std::sync::LazyLock;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Names the person behind a request that changes something. The agent cannot verify it.
pub const HEADER: &str = "pgha-operator";

/// The environment variable in which the installer passes its own [`login`] to the commands on a host.
pub const VARIABLE: &str = "PGHA_OPERATOR";

/// An entry of `GET /pgha/requests`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorRequest {
    /// When the agent received it.
    pub at: Timestamp,
    /// The member of that agent.
    pub member: String,
    /// What was requested, without values that may be secret.
    pub action: String,
    /// The content of [`HEADER`].
    pub operator: Option<String>,
    /// What the agent has verified: `certificate` or `password`.
    pub credential: String,
    /// The client's IP address.
    pub address: String,
    /// The HTTP status of the response; `None` while there is none, or if the client has not waited for it.
    pub status: Option<u16>,
}

/// `user@machine`, in characters that need no quoting. With `sudo`, the user is the one who has called it.
pub fn login() -> String {
    let user = ["SUDO_USER", "USER", "LOGNAME"].iter().find_map(|name| std::env::var(name).ok());
    let machine = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("{}@{}", plain(user.as_deref().unwrap_or("unknown")), plain(&machine))
}

/// The value of [`HEADER`] for this process.
pub(crate) fn header() -> &'static str {
    static VALUE: LazyLock<String> = LazyLock::new(|| match std::env::var(VARIABLE) {
        Ok(origin) => format!("{} via {}", plain(&origin), login()),
        Err(_) => login(),
    });
    &VALUE
}

fn plain(text: &str) -> String {
    text.chars().filter(|char| char.is_ascii_alphanumeric() || "-._@".contains(*char)).collect()
}
