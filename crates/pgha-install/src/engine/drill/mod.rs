//! The failover drill: injects faults into a running cluster, and measures what a writing client sees.

mod faults;
mod ledger;
mod plan;
mod run;
mod situation;
mod switchback;
mod table;
mod targets;
#[cfg(test)]
mod tests;
mod tls;
mod trial;
mod writer;

pub(crate) use run::{Drill, Request};
