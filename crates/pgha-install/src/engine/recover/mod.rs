//! Rebuilds a cluster whose ZooKeeper majority is lost: a new, empty ensemble, in which the agents' rules for lost znodes apply.

mod assessment;
mod promotion;
mod rebuild;
mod retire;
mod survey;

pub(crate) use rebuild::rebuild;
pub(crate) use retire::{retire_ensemble, uninstall_returned};
