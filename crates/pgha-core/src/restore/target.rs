//! What an operator asks for: the recovery target, and how to restore to it.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::time::{TimeError, format_time, parse_time};
use crate::types::lsn::{Lsn, ParseLsnError, Timeline};

/// The longest name of a restore point (`MAXFNAMELEN` less its terminator).
const LONGEST_NAME: usize = 63;

/// Where recovery stops.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// After the last commit at or before this time.
    Time(Timestamp),
    /// After the WAL record at this position.
    Lsn(Lsn),
    /// After the commit of this transaction, with or without its epoch.
    Xid(u64),
    /// At the restore point that `pg_create_restore_point` made.
    Name(String),
    /// At the end of the archived WAL.
    Latest,
}

/// Text that is not a recovery target.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    /// Not a time with a zone.
    #[error(transparent)]
    Time(#[from] TimeError),
    /// Not a WAL position.
    #[error(transparent)]
    Lsn(#[from] ParseLsnError),
    /// Not a transaction ID.
    #[error("`{0}` is not a transaction ID (expected a number from 3 up, as pg_current_xact_id() returns it)")]
    Xid(String),
    /// Not the name of a restore point.
    #[error("the name of a restore point has 1 to {LONGEST_NAME} bytes and no control characters")]
    Name,
}

impl Target {
    /// Parses the value of `--time`.
    pub fn time(text: &str) -> Result<Self, TargetError> {
        Ok(Self::Time(parse_time(text)?))
    }

    /// Parses the value of `--lsn`.
    pub fn lsn(text: &str) -> Result<Self, TargetError> {
        Ok(Self::Lsn(text.parse()?))
    }

    /// Parses the value of `--xid`.
    pub fn xid(text: &str) -> Result<Self, TargetError> {
        let xid = text.trim().parse().ok().filter(|xid| *xid >= 3);
        xid.map(Self::Xid).ok_or_else(|| TargetError::Xid(text.to_owned()))
    }

    /// Parses the value of `--name`.
    pub fn name(text: &str) -> Result<Self, TargetError> {
        let is_valid = (1..=LONGEST_NAME).contains(&text.len()) && !text.contains(char::is_control);
        is_valid.then(|| Self::Name(text.to_owned())).ok_or(TargetError::Name)
    }

    /// The command-line option that asks for this target, and its value.
    fn option(&self) -> (&'static str, Option<String>) {
        match self {
            Self::Time(at) => ("--time", Some(format_time(*at))),
            Self::Lsn(lsn) => ("--lsn", Some(lsn.to_string())),
            Self::Xid(xid) => ("--xid", Some(xid.to_string())),
            Self::Name(name) => ("--name", Some(name.clone())),
            Self::Latest => ("--latest", None),
        }
    }

    /// The option as an operator would type it in a shell.
    pub fn as_typed(&self) -> String {
        match self.option() {
            (option, Some(value)) => format!("{option} '{}'", value.replace('\'', r"'\''")),
            (option, None) => option.to_owned(),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Time(at) => f.write_str(&format_time(*at)),
            Self::Lsn(lsn) => write!(f, "LSN {lsn}"),
            Self::Xid(xid) => write!(f, "transaction {xid}"),
            Self::Name(name) => write!(f, "restore point \"{name}\""),
            Self::Latest => f.write_str("the end of the archive"),
        }
    }
}

/// A request for a restored copy on one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Where recovery stops.
    pub target: Target,
    /// Stop just before a time, LSN or transaction instead of just after it.
    pub exclusive: bool,
    /// The timeline to follow. By default, the one that the cluster was on at a target time, or else the current one.
    pub timeline: Option<Timeline>,
    /// Reuse the stopped member's data directory instead of restoring beside it.
    pub in_place: bool,
    /// Only this database must be readable, so the copy cannot become the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
}

/// Where a `DROP DATABASE` begins in the WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseDrop {
    /// The database is intact up to this record.
    pub lsn: Lsn,
    /// The time of the next commit, if one follows soon.
    pub time: Option<Timestamp>,
}

impl Request {
    /// A request with the default options.
    pub fn to(target: Target) -> Self {
        Self { target, exclusive: false, timeline: None, in_place: false, database: None }
    }

    /// The arguments of `pgha-agent restore plan` and `prepare`, not quoted.
    pub fn arguments(&self) -> Vec<String> {
        let target = match self.target.option() {
            (option, Some(value)) => format!("{option}={value}"),
            (option, None) => option.to_owned(),
        };
        let options = [
            Some(target),
            self.exclusive.then(|| "--exclusive".to_owned()),
            self.timeline.map(|timeline| format!("--timeline={timeline}")),
            self.in_place.then(|| "--in-place".to_owned()),
            self.database.as_ref().map(|name| format!("--database={name}")),
        ];
        options.into_iter().flatten().collect()
    }
}
