//! The progress of a workflow as the hosts store it, and the rules for when it is too stale to resume.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::host::content::Content;
use crate::host::run_log;
use crate::output::status::RunRecord;

/// After this time, the same command is a new request and not the continuation of an interrupted one.
const LIFETIME: SignedDuration = SignedDuration::from_hours(24);

/// What two runs must have in common for one to resume the other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    verb: String,
    arguments: Vec<String>,
    /// The checksum of the local inputs that completed steps depend on; empty if there are none.
    pub(super) fingerprint: String,
}

impl Identity {
    pub(crate) fn new(verb: &str, arguments: Vec<String>) -> Self {
        Self { verb: verb.to_owned(), arguments, fingerprint: String::new() }
    }

    #[must_use]
    pub(crate) fn with_inputs(mut self, inputs: &str) -> Self {
        Content::new(inputs.as_bytes()).sum().clone_into(&mut self.fingerprint);
        self
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.verb)?;
        self.arguments.iter().try_for_each(|argument| write!(f, " {argument}"))
    }
}

/// How far the latest workflow has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// Grows with every write, across workflows. The highest number identifies the current copy among the hosts.
    pub(super) sequence: u64,
    pub(super) workflow: Identity,
    /// `user@machine` of the run that wrote it.
    pub(crate) operator: String,
    pub(super) updated: Timestamp,
    /// The names of the completed steps.
    pub(super) done: BTreeSet<String>,
    /// The marker of each step before its action.
    pub(super) markers: BTreeMap<String, String>,
    /// The step that is being undone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) undoing: Option<String>,
    /// A finished workflow keeps its file, which outranks the copy on a host that missed the last write.
    pub(super) finished: bool,
}

/// Why the progress of an unfinished workflow is not resumed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Stale {
    #[error("this is a different command")]
    OtherCommand,
    #[error("it is more than {} hours old", LIFETIME.as_hours())]
    Expired,
    #[error("the inventory or the credentials have changed since")]
    InputsChanged,
    #[error("a later run ({0}) has changed the hosts")]
    Superseded(String),
}

impl Progress {
    pub(crate) fn is_done(&self, step: &str) -> bool {
        self.done.contains(step)
    }

    /// Whether the step is done, or its marker has changed to `marker`.
    pub(crate) fn has_taken_effect(&self, step: &str, marker: &str) -> bool {
        self.is_done(step) || self.markers.get(step).is_some_and(|before| before != marker)
    }

    /// Checks whether `workflow` may resume this progress. `runs` are the entries of the hosts' run logs.
    pub(super) fn check(&self, workflow: &Identity, runs: &[RunRecord], now: Timestamp) -> Result<(), Stale> {
        if (&self.workflow.verb, &self.workflow.arguments) != (&workflow.verb, &workflow.arguments) {
            return Err(Stale::OtherCommand);
        }
        // A time far in the future comes from a wrong clock, and would otherwise never expire.
        if now.duration_since(self.updated).abs() > LIFETIME {
            return Err(Stale::Expired);
        }
        if self.workflow.fingerprint != workflow.fingerprint {
            return Err(Stale::InputsChanged);
        }
        // The run log has whole seconds.
        let is_later = |at: Timestamp| at.as_second() >= self.updated.as_second();
        match runs.iter().find(|run| run.verb != workflow.verb && run.at.parse().is_ok_and(is_later)) {
            Some(run) => Err(Stale::Superseded(run.verb.clone())),
            None => Ok(()),
        }
    }
}

/// What the reachable hosts have stored.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) progress: Option<Progress>,
    pub(super) runs: Vec<RunRecord>,
}

impl Stored {
    /// Parses the progress files and run logs of the hosts. Unreadable progress counts as none.
    pub(super) fn parse<'a>(lines: impl Iterator<Item = &'a str> + Clone) -> Self {
        let copies = lines.clone().filter_map(|line| serde_json::from_str::<Progress>(line).ok());
        let progress = copies.max_by_key(|progress| (progress.sequence, progress.updated));
        Self { progress, runs: lines.filter_map(run_log::parse).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The format on the hosts, which later releases must read.
    const STORED: &str = concat!(
        r#"{"sequence":7,"workflow":{"verb":"restart","arguments":["db1"],"fingerprint":""},"operator":"ada@desk","#,
        r#""updated":"2026-01-01T12:00:00.5Z","done":["restart db1"],"markers":{},"finished":false}"#
    );

    fn restart(host: &str) -> Identity {
        Identity::new("restart", vec![host.to_owned()])
    }

    #[test]
    fn only_recent_progress_of_the_same_command_is_resumed() {
        let check = |workflow: &Identity, log: &str, now: &str| {
            let stored = Stored::parse([STORED, log].into_iter());
            stored.progress.unwrap().check(workflow, &stored.runs, now.parse().unwrap())
        };
        let (same, soon) = (restart("db1"), "2026-01-02T11:00:00Z");
        assert_eq!(check(&same, "", soon), Ok(()));
        assert_eq!(check(&restart("db2"), "", soon), Err(Stale::OtherCommand));
        assert_eq!(check(&Identity::new("reboot", vec!["db1".to_owned()]), "", soon), Err(Stale::OtherCommand));
        assert_eq!(check(&same, "", "2026-01-02T13:00:00Z"), Err(Stale::Expired));
        assert_eq!(check(&same, "", "2025-01-01T00:00:00Z"), Err(Stale::Expired));
        assert_eq!(check(&same.clone().with_inputs("edited"), "", soon), Err(Stale::InputsChanged));
        let superseded = Err(Stale::Superseded("apply".to_owned()));
        assert_eq!(check(&same, "2026-01-01T12:00:00Z\tbob@lab\tapply\t3", soon), superseded);
        assert_eq!(check(&same, "2026-01-01T11:59:59Z\tbob@lab\tapply\t3", soon), Ok(()));
        assert_eq!(check(&same, "2026-01-01T12:30:00Z\tbob@lab\trestart\t3", soon), Ok(()));
    }

    #[test]
    fn the_latest_copy_outranks_outdated_and_damaged_ones() {
        // Written later, by a machine whose clock is behind.
        let finished = STORED.replace(":7,", ":8,").replace("false", "true").replace("T12", "T11");
        let stored = Stored::parse([STORED, finished.as_str(), &STORED[..40], STORED].into_iter());
        assert!(stored.progress.unwrap().finished);
        assert_eq!(Stored::parse(["{", ""].into_iter()).progress, None);
    }
}
