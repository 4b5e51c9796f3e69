//! Why a restore is refused or has failed, and the nearest target that works.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::target::Target;

/// The kind of a [`Refusal`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The cluster has no archive, or a directory archive, which has no backups.
    NoRepository,
    /// No repository can be read.
    Unreachable,
    /// The repository cannot be decrypted.
    WrongPassphrase,
    /// There is no backup on the timeline.
    NoBackup,
    /// The target precedes the end of the oldest backup.
    BeforeWindow,
    /// The WAL up to the target has not been archived.
    AfterWindow,
    /// WAL between the backup and the target is missing or damaged.
    Gap,
    /// The target time has not come yet.
    Future,
    /// The requested timeline is not one of the cluster's.
    UnknownTimeline,
    /// The WAL has no such transaction or restore point.
    NotFound,
    /// The copy does not fit on the disk.
    NoRoom,
    /// A file of the backup is missing or damaged.
    DamagedBackup,
    /// A tablespace was created after the backup, so its replay would write to the member's own files.
    NewTablespace,
    /// The member has another copy, or its PostgreSQL runs and the restore is in place.
    Busy,
    /// Anything else.
    Failed,
}

/// A restore that cannot be done. The cluster's data is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The kind of problem.
    pub cause: Cause,
    /// What is wrong, and what to do.
    pub message: String,
    /// The closest target that can be restored.
    pub nearest: Option<Target>,
}

impl Refusal {
    /// A refusal without an alternative target.
    pub fn new(cause: Cause, message: impl Into<String>) -> Self {
        Self { cause, message: message.into(), nearest: None }
    }

    /// Adds the closest target that can be restored.
    #[must_use]
    pub fn with_nearest(self, nearest: Option<Target>) -> Self {
        Self { nearest, ..self }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        match &self.nearest {
            Some(target) => write!(f, "; the nearest target that works is {}", target.as_typed()),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Refusal {}

/// What `pgha-agent restore` prints: `{"ok": …}` or `{"refused": …}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer<T> {
    /// The result of the command.
    Ok(T),
    /// Why it did nothing.
    Refused(Refusal),
}

impl<T> From<Answer<T>> for Result<T, Refusal> {
    fn from(answer: Answer<T>) -> Self {
        match answer {
            Answer::Ok(value) => Ok(value),
            Answer::Refused(refusal) => Err(refusal),
        }
    }
}
