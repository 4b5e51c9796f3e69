//! The SSH client: connects to a host, verifies its key, logs in, and runs commands as root.

#![forbid(unsafe_code)]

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
mod sudo;
mod target;
mod terminal;

pub use connection::Trust;
pub use error::SshError;
pub use keyring::Keyring;
pub use output::Output;
pub use session::{CommandStream, HostLock, Session, quote};
pub use target::{JumpHost, Login, Route, Target};
pub use terminal::Terminal;
