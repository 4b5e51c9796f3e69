//! SSH: connect to a host, prove who both sides are, run commands as root.

mod auth;
mod connection;
mod error;
pub mod host_keys;
mod keyring;
pub mod known_hosts;
pub mod openssh;
mod output;
mod route;
mod session;

pub use connection::Trust;
pub use error::SshError;
pub use keyring::Keyring;
pub use output::Output;
pub use session::{HostLock, Session, quote};
