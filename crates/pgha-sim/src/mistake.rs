//! The operator errors that the simulator injects, such as a duplicate member name or a deleted znode.

use std::sync::Arc;

use pgha_core::observation::DataDirHistory;
use pgha_core::types::lsn::Timeline;

use crate::model::postgres::Data;
use crate::model::zookeeper::Damage;
use crate::time::Time;

/// A mistake of an operator, until he sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    /// A spare host is started under this member's name.
    Namesake(usize, Disk),
    /// Somebody deletes znodes, or writes garbage into them.
    Damage(Damage),
    /// A member comes up with the data directory of another cluster.
    WrongData(usize),
    /// A data directory cannot be read.
    Unreadable(usize),
    /// A standby's host is restored from a copy that was made when this began.
    Restored(usize),
    /// A receiver of WAL that is no member's standby (a backup tool, a subscription, another cluster's standby, a copy of a
    /// member's data) streams under the name of a member, or under one that looks like that of its standby.
    Impostor(usize, bool),
    /// Somebody overrides settings that pgha owns: whom a primary waits for, or from whom a standby streams.
    AlterSystem(usize),
    /// Somebody raises a setting on the primary first: the replay of this standby, or of all, pauses.
    Starve(Option<usize>),
}

/// What people put aside by mistake.
#[derive(Debug)]
pub(crate) struct Aside {
    /// Numbers of timelines up to this one were on record when people deleted that.
    pub(crate) forgotten: Timeline,
    /// The record in whose place there is garbage.
    pub(crate) sync: Option<Arc<[u8]>>,
    /// And the one of failsafe mode.
    pub(crate) failsafe: Option<Arc<[u8]>>,
    /// The right data directory, and whose it is.
    pub(crate) data: Option<(usize, Option<Data>)>,
    /// The copy of a standby's disk.
    pub(crate) copy: Option<DiskCopy>,
}

/// A backup of a host.
#[derive(Debug)]
pub(crate) struct DiskCopy {
    pub(crate) member: usize,
    pub(crate) data: Option<Data>,
    pub(crate) data_dir_history: DataDirHistory,
    /// Its host is being restored since then.
    pub(crate) off: Option<Time>,
}

impl Default for Aside {
    fn default() -> Self {
        Self { forgotten: Timeline(0), sync: None, failsafe: None, data: None, copy: None }
    }
}

/// The disk of a host that was set up by copying another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disk {
    /// There is no data directory.
    Empty,
    /// All that the other one had.
    Copied,
}
