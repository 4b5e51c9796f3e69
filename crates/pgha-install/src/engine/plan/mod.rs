//! The plan: every difference between the actual and the desired state, in the order in which a run applies it.

mod cluster;
mod dangers;
mod database;
mod display;
mod dropped;
mod ensemble;
mod error;
mod host;
mod summary;

pub use cluster::Plan;
pub use database::DatabasePlan;
pub(crate) use database::manages_sql_objects;
pub use dropped::SqlObject;
pub use ensemble::EnsembleChange;
pub use error::PlanError;
pub use host::{HostPlan, Item};
pub use summary::planned;
