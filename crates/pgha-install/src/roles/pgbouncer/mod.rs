//! The optional connection pooler: PgBouncer on each balancer, in front of its HAProxy.

mod config;
mod descriptor;
pub(crate) mod hba;
pub(crate) mod lookup;
pub(crate) mod names;
pub(super) mod pooling;
mod preflight;
mod program;
mod reset;
mod resources;
mod sizes;
#[cfg(test)]
mod tests;
mod version;

pub(super) use descriptor::Pgbouncer;
