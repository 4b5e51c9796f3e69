//! The same operations on a small and on a large cluster. Each case grows one dimension. Rows are checked; times are
//! printed and never asserted, because the hosts share one machine.

pub(crate) mod connections;
pub(crate) mod data;
pub(crate) mod members;
mod operations;
pub(crate) mod tables;
mod trial;
