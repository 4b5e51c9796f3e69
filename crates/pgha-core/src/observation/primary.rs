//! The state of a running primary and its WAL senders.

use serde::{Deserialize, Serialize};

use super::slots::Slots;
use crate::postgres::synchronous_commit::SynchronousCommit;
use crate::sync::method::SyncMethod;
use crate::types::lsn::Lsn;

/// A running primary.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Primary {
    /// End of the flushed WAL.
    pub flushed: Lsn,
    /// `synchronous_standby_names`, as a fresh query shows it.
    pub sync_names: String,
    /// `synchronous_commit`, as sessions have it that do not set another; the most that a role or a database was given.
    #[serde(default)]
    pub synchronous_commit: SynchronousCommit,
    /// Some commit waits for standbys.
    #[serde(default)]
    pub commits_wait: bool,
    /// The checkpointer, which switches waiting on and off for all backends, has nothing else to do than obey.
    pub checkpointer_settled: bool,
    /// Connected standbys.
    pub senders: Vec<Sender>,
    /// Its replication slots.
    pub slots: Slots,
    /// No checkpoint has been completed on this timeline yet.
    pub checkpoint_pending: bool,
    /// Where the WAL begins that it has yet to archive; `None` without an archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unarchived: Option<Lsn>,
}

impl Primary {
    /// The position of that standby which lets commits go on.
    pub fn commit_position(&self, sender: &Sender) -> Lsn {
        match self.synchronous_commit {
            SynchronousCommit::RemoteWrite => sender.written,
            SynchronousCommit::RemoteApply => sender.replayed,
            SynchronousCommit::On | SynchronousCommit::Local | SynchronousCommit::Off => sender.flushed,
        }
    }
}

/// A row of `pg_stat_replication`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Sender {
    /// `application_name`: anybody can take any. See [`Cluster::standby_at`].
    pub name: String,
    /// It streams under the name of a member's standby, and not through that member's slot: somebody has copied the name.
    #[serde(default)]
    pub borrowed: bool,
    /// Where it connects from; `None` over the Unix socket.
    #[serde(default)]
    pub client: Option<String>,
    /// `backend_start` in microseconds: who comes back has another.
    #[serde(default)]
    pub connected: u64,
    /// `state = 'streaming'`.
    pub streaming: bool,
    /// How the walsender itself finds its standby named: `sync_state` is `sync` or `potential`, `quorum`, or `async`.
    pub named: Option<SyncMethod>,
    /// `flush_lsn`.
    pub flushed: Lsn,
    /// `write_lsn`.
    #[serde(default)]
    pub written: Lsn,
    /// `replay_lsn`.
    #[serde(default)]
    pub replayed: Lsn,
}
