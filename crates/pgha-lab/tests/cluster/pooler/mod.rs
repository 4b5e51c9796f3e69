//! PgBouncer and the virtual IP: maintenance without client errors, and no single balancer.

pub(crate) mod access;
pub(crate) mod capacity;
pub(crate) mod clients;
pub(crate) mod failover;
pub(crate) mod maintenance;
pub(crate) mod processes;
pub(crate) mod setup;
pub(crate) mod sharing;
pub(crate) mod switchover;
pub(crate) mod virtual_ip;
pub(crate) mod virtual_ip_faults;
