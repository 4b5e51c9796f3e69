//! The distributed configuration store (DCS): reads the cluster's znodes from ZooKeeper, and writes them conditionally.

mod acl;
mod error;
mod forget;
mod health;
mod one_off;
mod record_slots;
mod tree;
mod zookeeper;

pub(crate) use error::DcsError;
pub(crate) use forget::forget;
pub(crate) use health::{Health, placement};
pub(crate) use one_off::leader;
pub(crate) use record_slots::record_slots;
pub(crate) use zookeeper::ZooKeeper;
