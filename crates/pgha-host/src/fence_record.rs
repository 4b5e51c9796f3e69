//! The guard's record of its last fence, from which the agent tells a fence from a crash of PostgreSQL.

use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use pgha_core::types::time::Instant;
use serde::{Deserialize, Serialize};

use crate::postmaster::Postmaster;
use crate::{clock, files};

/// Which postmaster the guard killed, when and why. No decision depends on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceRecord {
    /// The process that was killed.
    pub postmaster: Postmaster,
    /// The time on the lease clock.
    pub at: Instant,
    /// The same in seconds of Unix time, for operators.
    pub unix_time: i64,
    /// What was wrong with the lease.
    pub why: String,
}

impl FenceRecord {
    /// A fence that has just happened.
    pub fn new(postmaster: Postmaster, why: &str) -> Self {
        let unix_time = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs().cast_signed());
        Self { postmaster, at: clock::now(), unix_time, why: why.to_owned() }
    }

    /// Replaces the previous record.
    pub fn write(&self, run_dir: &Path) -> io::Result<()> {
        files::replace(&file(run_dir), &serde_json::to_vec(self)?)
    }

    /// The last record. One whose time is after `now` has survived a reboot, and is ignored.
    pub fn read(run_dir: &Path, now: Instant) -> Option<Self> {
        let record: Self = serde_json::from_slice(&std::fs::read(file(run_dir)).ok()?).ok()?;
        (record.at <= now).then_some(record)
    }
}

fn file(run_dir: &Path) -> PathBuf {
    run_dir.join("fenced.json")
}
