//! The trait that every kind of resource implements.

use std::collections::{BTreeMap, BTreeSet};

use super::change::Change;
use crate::host::facts::{Facts, Probes};

/// The desired state of one thing on one host.
pub trait Resource: Send + Sync + std::fmt::Debug {
    /// An identifier that is unique on the host, such as `file /etc/pgha/agent.toml`.
    fn id(&self) -> String;

    /// Identifies the desired content, such as a file's checksum. Empty if the resource has no content.
    fn digest(&self) -> String {
        String::new()
    }

    /// Requests the facts that [`Resource::diff`] needs. Must not depend on facts itself.
    fn probe(&self, probes: &mut Probes);

    /// The change that reaches the desired state; `None` if the host is already in it.
    fn diff(&self, facts: &Facts, before: &Preceding) -> Option<Change>;
}

/// What the plan contains for the resources that precede this one on the host.
#[derive(Debug, Default)]
pub struct Preceding {
    /// The ids of resources that change.
    pub changed: BTreeSet<String>,
    /// The digest of each resource, changed or not, by its id.
    pub digests: BTreeMap<String, String>,
}
