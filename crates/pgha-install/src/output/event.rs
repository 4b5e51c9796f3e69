//! What happens during a run, as one stream; [`crate::output`] turns it into lines, bars or JSON.

use std::path::Path;

use serde::Serialize;

use crate::commands::measurements::{Figures, Survey};
use crate::commands::status::HostStatus;
use crate::engine::plan::Plan;
use crate::host::run_log::Past;

/// Something that happened.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// A run begins. The first event of all.
    Started {
        /// Version of the form of events: a greater one may lack fields that this one has.
        schema: u32,
        /// Version of `pgha-install`.
        version: &'static str,
        /// The inventory.
        inventory: String,
    },
    /// Worth saying; about one host or about all.
    Remark {
        /// What.
        text: String,
    },
    /// The installer begins to talk to a host.
    Connecting {
        /// The host.
        host: String,
        /// Its address.
        address: String,
    },
    /// All facts of a host are known.
    Gathered {
        /// The host.
        host: String,
    },
    /// What a host has measured.
    Measured {
        /// The host.
        host: String,
        /// What came of it.
        figures: Figures,
    },
    /// How the hosts are.
    Status {
        /// Each of them.
        hosts: Vec<HostStatus>,
        /// What was measured last.
        measured: Option<Survey>,
        /// When the newest backup was begun, by the clock of the archive's host.
        last_backup: Option<String>,
        /// The last runs that have changed something, the newest first.
        runs: Vec<Past>,
    },
    /// What is to be done.
    Planned {
        /// How many changes.
        changes: usize,
        /// The plan as people read it.
        text: String,
        /// The same for programs.
        plan: Plan,
    },
    /// A part of the run begins.
    StageStarted {
        /// What it is about.
        stage: String,
    },
    /// The previous name of [`Self::StageStarted`]. The JSON output repeats the five installation phases under it, for scripts
    /// written against the first release.
    PhaseStarted {
        /// The title of the phase.
        phase: &'static str,
    },
    /// A host begins a step.
    StepStarted {
        /// The host.
        host: String,
        /// The step.
        step: String,
    },
    /// A step cannot go on yet.
    StepWaits {
        /// The host.
        host: String,
        /// The step.
        step: String,
        /// What for, or what is seen meanwhile.
        why: String,
    },
    /// A host has done a step.
    StepDone {
        /// The host.
        host: String,
        /// The step.
        step: String,
        /// How long it took.
        milliseconds: u64,
    },
    /// All hosts wait for something.
    Waiting {
        /// For what.
        what: String,
    },
    /// Something failed.
    Failed(Failure),
    /// A host has nothing left to do in this run.
    HostDone {
        /// The host.
        host: String,
    },
    /// Something that was checked at the end.
    Verified {
        /// What holds.
        what: String,
    },
    /// The run is over and all is well.
    Finished {
        /// Changes made.
        changes: usize,
        /// How long the run took.
        milliseconds: u64,
        /// How to go on.
        next: Vec<String>,
    },
}

impl Event {
    /// The first event of a run with this inventory.
    pub fn started(inventory: &Path) -> Self {
        Self::Started { schema: 1, version: env!("CARGO_PKG_VERSION"), inventory: inventory.display().to_string() }
    }
}

/// A failure: where, doing what, why, and what to try.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Failure {
    /// The host, where it is about one.
    pub host: Option<String>,
    /// What was being done.
    pub step: String,
    /// Why it failed.
    pub cause: String,
    /// What to try.
    pub hint: Option<String>,
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(host) = &self.host {
            write!(f, "{host}: ")?;
        }
        write!(f, "{}", self.step)?;
        let mut lines = self.cause.lines();
        if let Some(first) = lines.next() {
            write!(f, ": {first}")?;
        }
        for line in lines {
            write!(f, "\n    {line}")?;
        }
        if let Some(hint) = &self.hint {
            write!(f, "\n  try: {hint}")?;
        }
        Ok(())
    }
}
