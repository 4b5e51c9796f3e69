//! Client for an agent's REST API. Every request has a deadline, and every response a size limit.

#![forbid(unsafe_code)]

mod catch_up;
mod client;
mod connection;
mod error;
mod fingerprint;
pub mod health;
pub mod operator;
pub mod read_only;
pub mod scram;
pub mod tls;
mod transport;

pub use catch_up::CatchUp;
pub use client::{Answer, Client, Deadlines, FORWARD_HEADER, Patched};
pub use error::ClientError;
pub use fingerprint::fingerprint;
pub use tls::Encryption;
