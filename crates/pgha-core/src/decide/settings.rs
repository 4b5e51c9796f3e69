//! What a member knows without looking.

use serde::{Deserialize, Serialize};

use crate::lease::timing::Timing;
use crate::types::name::NodeName;
use crate::types::time::Millis;

/// What a member knows without looking: from its own configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Its name.
    pub me: NodeName,
    /// Timings of the cluster.
    pub timing: Timing,
    /// Tag `nofailover`, or a `failover_priority` of 0.
    pub nofailover: bool,
    /// Tag `failover_priority`.
    pub failover_priority: u32,
    /// A primary must have a working watchdog.
    pub watchdog_required: bool,
    /// Tag `replicatefrom`: the member to stream from in place of the leader.
    pub replicatefrom: Option<NodeName>,
    /// Tag `nostream`: live on the archive alone.
    pub nostream: bool,
    /// A standby that gets nothing for so long, from a leader that answers, gets nothing at all.
    pub stall_timeout: Millis,
    /// A record that was received in part is not seen after a restart: a member may end so many bytes before what it has
    /// confirmed, and lack nothing that anybody waited for.
    #[serde(default)]
    pub torn_tail_bytes: u64,
    /// A standby with no more WAL than this to replay counts as caught up in a planned handover.
    #[serde(default = "Settings::default_handover_lag_bytes")]
    pub handover_lag_bytes: u64,
}

impl Settings {
    /// One WAL segment, which takes a fraction of a second to replay.
    pub const fn default_handover_lag_bytes() -> u64 {
        16 << 20
    }
}
