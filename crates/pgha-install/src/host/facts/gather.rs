//! Runs the facts script on a host.

use std::time::{Duration, SystemTime};

use super::model::Facts;
use super::probes::Probes;
use crate::ssh::{Session, SshError};

/// Gathering takes a fraction of a second; a host that needs longer than this is stuck.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Why the facts could not be collected.
#[derive(Debug, thiserror::Error)]
pub enum FactsError {
    /// The SSH session failed.
    #[error(transparent)]
    Ssh(#[from] SshError),
    /// The script did not finish.
    #[error("cannot collect facts from the host (exit status {status}): {said}")]
    Cut {
        /// Exit status of the script.
        status: u32,
        /// Its error output.
        said: String,
    },
}

/// Collects the facts of a host.
pub async fn gather(session: &Session, probes: &Probes) -> Result<Facts, FactsError> {
    let asked_at = SystemTime::now();
    let output = session.run("exec /bin/sh -s", probes.script().as_bytes(), TIMEOUT).await?;
    Facts::parse(&output.stdout, asked_at..=SystemTime::now())
        .ok_or_else(|| FactsError::Cut { status: output.status, said: output.complaint() })
}
