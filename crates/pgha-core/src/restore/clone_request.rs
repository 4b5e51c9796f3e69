//! What the installer asks of `pgha-agent clone`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::target::Target;

/// A request to create a new cluster's data from another cluster's repository.
#[derive(Debug, Serialize, Deserialize)]
pub struct CloneRequest {
    /// A configuration of pgBackRest that has only the source's repository.
    pub config: PathBuf,
    /// The source's stanza.
    pub stanza: String,
    /// Where recovery stops.
    pub target: Target,
    /// The new SCRAM verifiers, by role. Other roles lose their passwords.
    pub verifiers: BTreeMap<String, String>,
    /// Scripts to run before any client connects, by database.
    pub sql: BTreeMap<String, String>,
}

impl CloneRequest {
    /// A file next to a member's configuration of pgBackRest. While it exists, the agent does not run `initdb`.
    pub const MARKER: &str = "clone.source";
    /// The file in the state directory that tells the operator what the clone contains, one sentence per line.
    pub const REPORT: &str = "clone.txt";
}
