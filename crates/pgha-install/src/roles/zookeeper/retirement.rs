//! Retires a server of an ensemble that has lost its majority. Its stale `sync` could make a standby eligible that lacks commits.

use super::names::{DATA, ID, RUNNING_CONFIG, SERVERS, UNIT};
use crate::host::ensemble::Voters;
use crate::host::facts::Facts;
use crate::host::scripts::RETIRE_ZOOKEEPER;

/// Does nothing on a host that never had a server.
pub(crate) fn command() -> String {
    RETIRE_ZOOKEEPER.command([UNIT, DATA, SERVERS])
}

/// Changes the facts as [`command`] will, for the preflight checks and the plan.
pub(crate) fn anticipate(facts: &mut Facts) {
    facts.files.retain(|path, _| ![ID, RUNNING_CONFIG, SERVERS].contains(&path.as_str()));
    facts.stored_voters = Voters::default();
}
