//! A client of `ZooKeeper` for one session: it finds a server that serves among all at once, and never sends a request twice.
//!
//! Every request belongs to one connection, a [`Link`]. When that ends, the request is lost: it may have been done, or may
//! still be, and nobody but the caller knows whether it is to be done again. When a server is late with an answer, the
//! session moves on to another one that proves that it serves; an answer that comes after all through the link that was left
//! is still given. [`Client::servers`] tells what is known of all servers.

#![forbid(unsafe_code)]

mod client;
mod ensemble;
mod handshake;
mod jute;
mod link;
mod protocol;
mod reconfiguration;
mod seek;
mod stream;

pub use client::{Client, Links, Options, Survey};
pub use ensemble::{Mode, ServerState, ServerStatus};
pub use jute::Malformed;
pub use link::{Error, Link, Watch};
pub use protocol::{Access, Answer, Lifetime, Query, Refusal, Stat, Step};
pub use reconfiguration::{Unchanged, reconfiguration, reconfigured};
