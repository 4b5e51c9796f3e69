//! The distributed configuration store (DCS): reads the cluster's znodes from ZooKeeper, and writes them conditionally.

mod acl;
mod error;
pub(crate) mod forget;
mod health;
pub(crate) mod record_slots;
mod request_log;
mod tree;
mod zookeeper;

pub(crate) use error::DcsError;
pub(crate) use forget::forget;
pub(crate) use health::{Health, placement};
pub(crate) use record_slots::record_slots;
pub(crate) use request_log::RequestLog;
pub(crate) use zookeeper::ZooKeeper;
