//! The lease file under `/run`, which the agent writes and the guard enforces.
//!
//! The guard reads a few fields and ignores the rest. During an upgrade the file may come from an older or a newer
//! agent, and a guard that could not parse it would kill a healthy server. So `fence_at`, `lease.sent`, `lease.epoch`,
//! `postmaster`, `kill_at` and `thaw` must keep their meaning permanently, and so must `read_until`, which the
//! server library reads. The agent may change all other fields.

use std::io;
use std::path::{Path, PathBuf};

use pgha_core::types::name::Epoch;
use pgha_core::types::time::Instant;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;

use crate::files;
use crate::postmaster::Postmaster;

/// The fields that the guard reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GuardedLease {
    /// From here on PostgreSQL must be frozen or dead.
    pub fence_at: Instant,
    /// From here on it must be dead. If it is unreadable, it is `fence_at`.
    pub kill_at: Instant,
    /// The agent has armed the watchdog for this lease, so a frozen server may continue.
    pub thaw: bool,
    /// When the newest acknowledged renewal was sent.
    pub sent: Instant,
    /// The leader term, for log messages.
    pub epoch: Option<Epoch>,
    /// The postmaster, in case its PID file is lost.
    pub postmaster: Option<Postmaster>,
}

impl GuardedLease {
    /// Reads only these fields. `fence_at` and `lease.sent` are required.
    pub fn parse(bytes: &[u8]) -> io::Result<Self> {
        let record: Value = serde_json::from_slice(bytes)?;
        let number = |at: &str| record.pointer(at).and_then(Value::as_u64);
        let time = |at: &str| {
            let missing = || io::Error::new(io::ErrorKind::InvalidData, format!("{at} is missing or not a number"));
            number(at).map(Instant).ok_or_else(missing)
        };
        Ok(Self {
            fence_at: time("/fence_at")?,
            kill_at: time("/kill_at").or_else(|_| time("/fence_at"))?,
            thaw: record.get("thaw") == Some(&Value::Bool(true)),
            sent: time("/lease/sent")?,
            epoch: number("/lease/epoch").map(Epoch),
            postmaster: record.get("postmaster").and_then(|it| Postmaster::deserialize(it).ok()),
        })
    }
}

/// Whether a lease was written before the host was started, in a directory that has survived that: its times are not of this
/// clock.
pub fn is_of_another_boot(sent: Instant, now: Instant) -> bool {
    sent > now
}

/// The lease file. Neither `/run` nor the lease clock survives a reboot.
#[derive(Debug, Clone)]
pub struct LeaseFile {
    path: PathBuf,
}

impl LeaseFile {
    /// The lease file in an agent's run directory.
    pub fn in_dir(run_dir: &Path) -> Self {
        Self { path: run_dir.join("lease.json") }
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Replaces the lease. [`GuardedLease::parse`] must be able to read it.
    ///
    /// If `/run` is full, the file is overwritten in place. A guard that reads half a record uses the previous one.
    pub fn write(&self, record: &impl Serialize) -> io::Result<()> {
        files::replace_even_if_full(&self.path, &serde_json::to_vec(record)?)
    }

    /// The content; `None` if there is no lease.
    pub fn read(&self) -> io::Result<Option<Vec<u8>>> {
        match std::fs::read(&self.path) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// PostgreSQL accepts no writes any more: nothing is left to guard.
    pub fn forget(&self) -> io::Result<()> {
        files::remove(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_are_found_among_whatever_else_there_is() {
        let numbers =
            r#""lease":{"epoch":7,"sent":10,"counted_from":9},"fence_at":20,"postmaster":{"pid":5,"started":6}"#;
        let plain = GuardedLease::parse(format!("{{{numbers}}}").as_bytes()).unwrap();
        assert_eq!((plain.fence_at, plain.sent, plain.epoch), (Instant(20), Instant(10), Some(Epoch(7))));
        assert!(plain.postmaster.is_some());
        for foreign in [r#""electorate":[1,2],"addresses":null"#, r#""electorate":{"on":"yes"},"later":{"a":[{}]}"#] {
            assert_eq!(GuardedLease::parse(format!("{{{numbers},{foreign}}}").as_bytes()).unwrap(), plain, "{foreign}");
        }
        let ill = r#"{"lease":{"epoch":"seven","sent":10,"counted_from":{}},"fence_at":20,"postmaster":[5]}"#;
        let bare = GuardedLease { epoch: None, postmaster: None, ..plain };
        assert_eq!(GuardedLease::parse(ill.as_bytes()).unwrap(), bare);
    }

    #[test]
    fn without_its_times_there_is_no_lease() {
        for text in ["", "[]", "{}", r#"{"fence_at":20}"#, r#"{"lease":{"sent":-1},"fence_at":20}"#, r#"{"fence_at":2"#]
        {
            assert!(GuardedLease::parse(text.as_bytes()).is_err(), "{text} was taken");
        }
    }
}
