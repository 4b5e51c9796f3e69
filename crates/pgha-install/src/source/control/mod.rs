//! Changes the servers of a source. Every change can be repeated.

mod goal;
mod manager;
pub(crate) mod replication;
mod roles;
mod server;
mod state;

pub(crate) use goal::Goal;
pub(crate) use manager::{attach, detach};
pub(crate) use roles::create_roles;
pub(crate) use server::Control;
pub(crate) use state::{Activity, Mark, ServerState};
