//! The state of a stopped data directory, from its control file.

use serde::{Deserialize, Serialize};

use crate::types::lsn::{Lsn, SegmentSize, Timeline};
use crate::types::name::SystemId;

/// The output of `pg_controldata`, and the marker files in the data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Control {
    /// The system identifier.
    pub system_id: SystemId,
    /// The timeline of the latest checkpoint, or of the minimum recovery point if that is newer.
    pub timeline: Timeline,
    /// How the server stopped.
    pub state: ControlState,
    /// Start of the newest checkpoint record.
    pub checkpoint: Lsn,
    /// A standby must replay up to here to be consistent. For a new clone, this is the end of its base backup.
    pub min_recovery_end: Lsn,
    /// `standby.signal` exists.
    pub standby_signal: bool,
    /// `backup_label` exists: the directory was cloned or rewound, and has not been started yet.
    pub backup_label: bool,
    /// `wal_segment_size`; journals of earlier releases lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub segment_size: Option<SegmentSize>,
}

impl Control {
    /// Where the WAL before the shutdown checkpoint of a primary ends. With archiving, that record is the first of a segment
    /// which is not archived (`ShutdownXLOG`).
    pub fn end_of_changes(&self) -> Option<Lsn> {
        /// `SizeOfXLogLongPHD`.
        const SEGMENT_HEADER: u64 = 40;
        let is_first = self.segment_size.is_some_and(|size| self.checkpoint.0 % size.bytes() == SEGMENT_HEADER);
        let end = if is_first { Lsn(self.checkpoint.0 - SEGMENT_HEADER) } else { self.checkpoint };
        (self.state == ControlState::ShutDown).then_some(end)
    }
}

/// `Database cluster state`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControlState {
    /// Was a primary, and was shut down cleanly.
    ShutDown,
    /// Was a standby, and was shut down cleanly.
    ShutDownInRecovery,
    /// Was a primary, and was not shut down cleanly.
    InProduction,
    /// Was a standby, and was not shut down cleanly.
    InArchiveRecovery,
    /// Anything else: it stopped while shutting down, starting up or recovering from a crash.
    Other,
}
