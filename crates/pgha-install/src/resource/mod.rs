//! Resources: the idempotent nouns of an installation. Each knows what to ask a host for, and what to do about the difference.

mod command;
pub(crate) mod diff;
mod file;
mod package;
mod unit;
mod user;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::host::facts::{Facts, Probes};
use crate::host::operation::Operation;

pub use command::Command;
pub use file::{Directory, File};
pub use package::Packages;
pub use unit::{DaemonReload, Mask, Unit};
pub use user::SystemUser;

/// Something that is to be in a certain state on one host.
pub trait Resource: Send + Sync + std::fmt::Debug {
    /// What it is, unique on its host, as in `file /etc/pgha/agent.toml`.
    fn id(&self) -> String;

    /// What tells this state of it from another: the checksum of a file; empty where there is but one.
    fn digest(&self) -> String {
        String::new()
    }

    /// Asks for the facts that [`Resource::diff`] needs. Must not depend on facts itself.
    fn probe(&self, probes: &mut Probes);

    /// What is different from what is wanted; `None` when nothing is.
    fn diff(&self, facts: &Facts, before: &Before) -> Option<Change>;
}

/// What the same run does on a host before a resource has its turn.
#[derive(Debug, Default)]
pub struct Before {
    /// The ids of resources that change.
    pub changed: BTreeSet<String>,
    /// The digest of each resource, changed or not, by its id.
    pub digests: BTreeMap<String, String>,
}

/// A difference, and what removes it.
#[derive(Debug, Clone, Serialize)]
pub struct Change {
    /// What kind of change it is.
    pub kind: ChangeKind,
    /// In a few words, beginning with a verb: `install haproxy`.
    pub summary: String,
    /// Lines before (`-`) and after (`+`), where they may be shown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub detail: Vec<String>,
    /// Why somebody should be asked first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub danger: Option<Danger>,
    /// What is done.
    pub operation: Operation,
}

/// Why somebody should be asked before a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Danger {
    /// It takes away what somebody made.
    Loss(String),
    /// It disturbs a cluster, if one is running.
    Disturbance(String),
}

/// What kind of change it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// Something new.
    Create,
    /// Something that is there becomes different.
    Update,
    /// Something that is there goes away.
    Remove,
    /// A service that runs is interrupted.
    Restart,
}

impl Change {
    /// A change that endangers nothing and needs no more words.
    pub fn new(kind: ChangeKind, operation: Operation) -> Self {
        let summary = operation.summary(kind == ChangeKind::Create);
        Self { kind, summary, detail: Vec::new(), danger: None, operation }
    }

    /// Lines to show with it.
    #[must_use]
    pub fn detailed(self, detail: Vec<String>) -> Self {
        Self { detail, ..self }
    }

    /// Why somebody should be asked first.
    #[must_use]
    pub fn endangers(self, danger: Option<Danger>) -> Self {
        Self { danger, ..self }
    }
}
