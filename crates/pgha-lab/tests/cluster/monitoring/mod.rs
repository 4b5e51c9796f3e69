//! What operators see of a cluster: Prometheus with its alerts and dashboard, the status page and the failover drill.

pub(crate) mod alerts;
mod browser;
pub(crate) mod dashboard;
pub(crate) mod drill;
pub(crate) mod page;
pub(crate) mod prometheus;
mod query;
