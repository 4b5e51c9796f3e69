//! The state of the local PostgreSQL server, from an empty data directory to a running primary.

use serde::{Deserialize, Serialize};

use super::control_file::Control;
use super::errors::Refusal;
use super::primary::Primary;
use super::standby::{Closed, Shortage, Standby};
use crate::diagnostics::failure::Failure;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::SystemId;
use crate::types::time::Instant;

/// The state of the local PostgreSQL server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Postgres {
    /// No data directory, or an empty one.
    NoData,
    /// A data directory that cannot be used; the text says why.
    Unusable(String),
    /// A data directory without a running server.
    Stopped(Control),
    /// A postmaster that does not accept connections yet.
    Starting {
        /// When it was first seen.
        since: Instant,
        /// It starts as a primary.
        as_primary: bool,
        /// The end of the segment that recovery is waiting for; `None` if it is not waiting, or does not show it.
        #[serde(default)]
        awaits: Option<Lsn>,
    },
    /// A postmaster that responds to queries, or a [closed](Closed) standby.
    Running(Box<Running>),
    /// A postmaster that accepted connections earlier and no longer responds.
    Unresponsive {
        /// When it last responded.
        since: Instant,
        /// It was a primary then.
        was_primary: bool,
        /// The error of the last query.
        #[serde(default)]
        failure: Failure,
        /// Its processes have used CPU time since the previous check.
        #[serde(default)]
        works: bool,
    },
    /// A postmaster that serves its existing sessions but refuses the agent's connection.
    Refusing {
        /// It was a primary when the agent last connected, or nothing marks its data as a standby's.
        as_primary: bool,
        /// The server's error.
        refusal: Refusal,
    },
}

impl Postgres {
    /// The end of a running server's WAL.
    pub fn position(&self) -> Option<Lsn> {
        self.primary().map(|primary| primary.flushed).or_else(|| self.standby().map(Standby::position))
    }

    /// The state of a running primary.
    pub fn primary(&self) -> Option<&Primary> {
        match self {
            Self::Running(running) => match &running.role {
                Role::Primary(primary) => Some(primary),
                Role::Standby(_) => None,
            },
            _ => None,
        }
    }

    /// The state of a running standby.
    pub fn standby(&self) -> Option<&Standby> {
        match self {
            Self::Running(running) => match &running.role {
                Role::Standby(standby) => Some(standby),
                Role::Primary(_) => None,
            },
            _ => None,
        }
    }

    /// The system identifier, if it can be read.
    pub fn system_id(&self) -> Option<SystemId> {
        match self {
            Self::Running(running) => Some(running.system_id),
            Self::Stopped(control) => Some(control.system_id),
            _ => None,
        }
    }

    /// Whether the server has accepted connections and is still alive.
    pub fn is_up(&self) -> bool {
        matches!(self, Self::Running(_) | Self::Unresponsive { .. } | Self::Refusing { .. })
    }

    /// Why a standby that could be promoted cannot be queried.
    pub fn closed(&self) -> Option<Closed> {
        self.standby()?.closed
    }

    /// The parameter that is too low for a standby to continue replay.
    pub fn shortage(&self) -> Option<&Shortage> {
        self.standby()?.shortage.as_ref()
    }
}

/// A server that responds to queries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Running {
    /// The system identifier.
    pub system_id: SystemId,
    /// Its timeline.
    pub timeline: Timeline,
    /// Primary or standby.
    pub role: Role,
}

/// The role of a running server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Accepts writes.
    Primary(Primary),
    /// Replays WAL.
    Standby(Standby),
}
