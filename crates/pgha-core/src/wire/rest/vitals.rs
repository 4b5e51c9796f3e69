//! The part of `GET /pgha` that shows how near a database is to stopping, before that is a finding.

use serde::{Deserialize, Serialize};

/// The latest measurements of one member.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct Vitals {
    /// The lock waits, if they have lasted.
    pub blocked: Option<BlockedView>,
    /// What holds back vacuum, if that has lasted.
    pub horizon: Option<HorizonView>,
    /// On the primary, each counter that can wrap around.
    pub wraparound: Vec<WraparoundView>,
    /// Its file systems and, on the primary, those of the repositories.
    pub disks: Vec<DiskView>,
}

/// Sessions that wait for locks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct BlockedView {
    /// How many wait, behind any blocker.
    pub sessions: u32,
    /// The oldest root blocker.
    pub blocker: String,
}

/// The oldest transaction ID whose rows vacuum must keep.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct HorizonView {
    /// The session, prepared transaction, slot or standby that needs them.
    pub holder: String,
    /// Its age in transactions.
    pub age: u32,
}

/// How much of a counter's range is in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct WraparoundView {
    /// `transaction IDs`, `multixact IDs` or `multixact members`.
    pub counter: String,
    /// The database with the oldest one.
    pub database: String,
    /// At 100, PostgreSQL refuses writes.
    pub percent: u8,
}

/// The space on a file system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct DiskView {
    /// `data`, `wal`, a tablespace's directory, or a repository such as `repo1`.
    pub volume: String,
    /// The name or address of a repository's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Without the blocks that are reserved for root.
    pub size_bytes: u64,
    /// The free space.
    pub available_bytes: u64,
    /// `None` unless its use grows steadily.
    pub forecast: Option<Forecast>,
}

/// When a file system will be full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Forecast {
    /// The time that is left,
    pub full_in_seconds: u64,
    /// at the rate of this many past seconds.
    pub window_seconds: u64,
}
