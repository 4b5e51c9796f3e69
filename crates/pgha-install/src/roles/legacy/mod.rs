//! The upgrade of a cluster in format 1: installed by release `d199420`, without a manifest and without TLS.
//!
//! The move of ZooKeeper and the agents to TLS is in `tls_migration.rs`.

mod format1;
mod kept;
mod order;
#[cfg(test)]
mod tests;

pub(crate) use format1::is_format_1;
pub(crate) use kept::{kept, recorded};
pub(crate) use order::Order;
