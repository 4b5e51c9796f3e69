//! The local Postgres.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::primary::Primary;
use super::standby::{Shortage, Standby};
use crate::diagnostics::failure::Failure;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::SystemId;
use crate::types::time::Instant;

/// The local Postgres.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Postgres {
    /// No data directory, or an empty one.
    NoData,
    /// A data directory that cannot be used; the text says why.
    Unusable(String),
    /// A data directory at rest.
    Stopped(Control),
    /// A postmaster that does not accept connections yet.
    Starting {
        /// When it was first seen.
        since: Instant,
        /// It starts as a primary.
        as_primary: bool,
        /// The end of the segment that recovery waits for; `None` while it has one, or does not say.
        #[serde(default)]
        awaits: Option<Lsn>,
    },
    /// A postmaster that answers.
    Running(Box<Running>),
    /// A postmaster that accepted connections before and does not answer now.
    Unresponsive {
        /// When it last answered.
        since: Instant,
        /// It was a primary then.
        was_primary: bool,
        /// What there is in place of an answer.
        #[serde(default)]
        failure: Failure,
        /// It is at work: its processes have used the processor since it was asked before.
        #[serde(default)]
        works: bool,
    },
    /// A postmaster that answers, and refuses the agent: it serves the sessions that it has.
    Refusing {
        /// It was a primary when it last let the agent in, or nothing marks its data as a standby's.
        as_primary: bool,
        /// Its answer.
        refusal: Refusal,
    },
}

impl Postgres {
    /// A server that answers as a primary.
    pub fn primary(&self) -> Option<&Primary> {
        match self {
            Self::Running(running) => match &running.role {
                Role::Primary(primary) => Some(primary),
                Role::Standby(_) => None,
            },
            _ => None,
        }
    }

    /// A server that answers as a standby.
    pub fn standby(&self) -> Option<&Standby> {
        match self {
            Self::Running(running) => match &running.role {
                Role::Standby(standby) => Some(standby),
                Role::Primary(_) => None,
            },
            _ => None,
        }
    }

    /// Whose data it is, where that can be read.
    pub fn system_id(&self) -> Option<SystemId> {
        match self {
            Self::Running(running) => Some(running.system_id),
            Self::Stopped(control) => Some(control.system_id),
            _ => None,
        }
    }

    /// Whether it has accepted connections, and lives.
    pub fn is_up(&self) -> bool {
        matches!(self, Self::Running(_) | Self::Unresponsive { .. } | Self::Refusing { .. })
    }

    /// What a standby lacks to go on replaying.
    pub fn shortage(&self) -> Option<&Shortage> {
        self.standby()?.shortage.as_ref()
    }
}

/// The answer of a server that lives and lets nobody work: its places, its memory or its descriptors are taken, or it does not
/// know who asks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Refusal {
    /// `SQLSTATE` (appendix A of the manual); empty where the answer has none.
    pub code: String,
    /// In the words of Postgres.
    pub message: String,
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.code.as_str() {
            "" => f.write_str(&self.message),
            code => write!(f, "{} (SQLSTATE {code})", self.message),
        }
    }
}

/// What a Postgres that runs does not get done, in its own words.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failing {
    /// A standby does not stream.
    Streaming(Failure),
    /// WAL of a primary does not get into the archive.
    Archiving {
        /// In the words of the archive command.
        why: String,
        /// When the last segment got there; `None`: none ever did.
        last: Option<Timestamp>,
    },
}

/// The end of a Postgres that nobody had told to end, or that was killed for its lease or its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Death {
    /// When it was seen, by the wall clock.
    pub at: Timestamp,
    /// Its last words, or why it was killed.
    pub failure: Failure,
}

/// What `pg_controldata` says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Control {
    /// The cluster's identity.
    pub system_id: SystemId,
    /// Timeline of the newest checkpoint, or of the minimum recovery point where that is newer.
    pub timeline: Timeline,
    /// How it ended.
    pub state: ControlState,
    /// Start of the newest checkpoint record.
    pub checkpoint: Lsn,
    /// A standby must replay up to here to be consistent.
    pub min_recovery_end: Lsn,
    /// `standby.signal` is there.
    pub standby_signal: bool,
    /// `backup_label` is there: a copy, or a rewound directory, that has not been started yet.
    pub backup_label: bool,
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

/// A Postgres that answers queries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Running {
    /// The cluster's identity.
    pub system_id: SystemId,
    /// Its timeline.
    pub timeline: Timeline,
    /// What it is.
    pub role: Role,
}

/// What a running Postgres is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Accepts writes.
    Primary(Primary),
    /// Replays.
    Standby(Standby),
}
