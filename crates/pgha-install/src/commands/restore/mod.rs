//! `pgha-install restore`: restores the cluster, tables or a side copy, removes copies, or runs a restore test.

mod cluster;
mod members;
mod removal;
mod restore_test;
mod side_copy;
mod tables;

pub(crate) use cluster::run as cluster;
pub(crate) use removal::run as remove_copies;
pub(crate) use restore_test::run as test;
pub(crate) use side_copy::run as side_copy;
pub(crate) use tables::{Selection, run as tables};
