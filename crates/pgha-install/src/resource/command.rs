//! A shell command as a resource, with a condition on the facts that decides whether it runs.

use std::sync::Arc;
use std::time::Duration;

use super::change::{Change, ChangeKind, Danger};
use super::interface::{Preceding, Resource};
use crate::host::facts::{Facts, Probes};
use crate::host::operation::Operation;

type Guard = Arc<dyn Fn(&Facts, &Preceding) -> bool + Send + Sync>;

/// A guarded script.
#[derive(Clone)]
pub struct Command {
    id: &'static str,
    summary: String,
    files: Vec<String>,
    units: Vec<String>,
    needed: Guard,
    script: String,
    timeout: Duration,
    loss: Option<String>,
}

impl std::fmt::Debug for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Command({})", self.id)
    }
}

impl Command {
    /// A script that runs if `needed` returns true for the facts and the preceding changes.
    pub fn new(
        id: &'static str,
        summary: impl Into<String>,
        script: impl Into<String>,
        needed: impl Fn(&Facts, &Preceding) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self {
            id,
            summary: summary.into(),
            files: Vec::new(),
            units: Vec::new(),
            needed: Arc::new(needed),
            script: script.into(),
            timeout: Duration::from_secs(60),
            loss: None,
        }
    }

    /// Files whose facts the condition reads.
    #[must_use]
    pub fn reads_files(mut self, files: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.files.extend(files.into_iter().map(Into::into));
        self
    }

    /// A unit whose facts the condition reads, and whose journal explains a failure.
    #[must_use]
    pub fn unit(mut self, unit: &str) -> Self {
        self.units.push(unit.to_owned());
        self
    }

    /// What may be lost, if the operator must confirm that.
    #[must_use]
    pub fn risks(mut self, loss: Option<String>) -> Self {
        self.loss = loss;
        self
    }

    /// How long the script may be unresponsive.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl Resource for Command {
    fn id(&self) -> String {
        format!("command {}", self.id)
    }

    fn probe(&self, probes: &mut Probes) {
        probes.files.extend(self.files.iter().cloned());
        probes.units.extend(self.units.iter().cloned());
    }

    fn diff(&self, facts: &Facts, before: &Preceding) -> Option<Change> {
        (self.needed)(facts, before).then(|| {
            let script = Operation::RunScript {
                summary: self.summary.clone(),
                script: self.script.clone(),
                unit: self.units.first().cloned(),
                timeout: self.timeout,
            };
            Change::new(ChangeKind::Create, script).with_danger(self.loss.clone().map(Danger::Loss))
        })
    }
}
