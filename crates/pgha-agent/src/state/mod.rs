//! What the monitors record, and the HA loop and the REST API read without waiting.

pub(crate) mod balancers;
pub(crate) mod disk_trend;
pub(crate) mod disturbances;
pub(crate) mod measurements;
pub(crate) mod newest_restore_test;
pub(crate) mod source_primary;
pub(crate) mod staleness;
pub(crate) mod table_counters;
pub(crate) mod virtual_ip;
