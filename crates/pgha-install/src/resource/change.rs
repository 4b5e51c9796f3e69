//! One entry of a plan: the difference of a resource, and the operation that removes it.

use serde::Serialize;

use crate::host::operation::Operation;

/// A difference, and what removes it.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct Change {
    /// What kind of change it is.
    pub kind: ChangeKind,
    /// A few words that begin with a verb: `install haproxy`.
    pub summary: String,
    /// Removed (`-`) and added (`+`) lines, unless they are secret.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub detail: Vec<String>,
    /// Why the operator must confirm the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub danger: Option<Danger>,
    /// Whether it must reach one host at a time, between health gates, even if it restarts nothing.
    #[serde(skip)]
    pub is_rolling: bool,
    /// The operation that applies the change.
    pub operation: Operation,
}

/// Why a change needs confirmation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Danger {
    /// It removes or overwrites something that pgha did not create.
    Loss(String),
    /// It disrupts the cluster, if one is running.
    Disturbance(String),
}

/// What kind of change it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// The resource is created.
    Create,
    /// An existing resource is modified.
    Update,
    /// An existing resource is removed.
    Remove,
    /// A running service is restarted.
    Restart,
}

impl Change {
    /// A change without details that needs no confirmation.
    pub fn new(kind: ChangeKind, operation: Operation) -> Self {
        let summary = operation.summary(kind == ChangeKind::Create);
        Self { kind, summary, detail: Vec::new(), danger: None, is_rolling: false, operation }
    }

    /// Adds lines to show in the plan.
    #[must_use]
    pub fn with_detail(self, detail: Vec<String>) -> Self {
        Self { detail, ..self }
    }

    /// Why the operator must confirm the change.
    #[must_use]
    pub fn with_danger(self, danger: Option<Danger>) -> Self {
        Self { danger, ..self }
    }
}
