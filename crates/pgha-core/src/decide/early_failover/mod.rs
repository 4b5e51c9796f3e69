//! Early failover: a synchronous standby detects a failed primary and takes over before its lease has expired.
//!
//! This is safe because the standbys disconnect first, so the primary cannot acknowledge another commit (docs/internals/safety.md,
//! S9). The takeover itself is in `election/race.rs`.

pub(super) mod failure_detector;
pub(super) mod leader_probe;
mod wait_time;
