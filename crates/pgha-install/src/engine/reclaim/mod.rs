//! Rebuilds the files beside the inventory from what the hosts have.

mod plan;
#[cfg(test)]
mod tests;

pub(crate) use plan::{ReclaimPlan, Survey};
