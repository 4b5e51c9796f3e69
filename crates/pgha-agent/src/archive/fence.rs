//! Keeps a superseded host from archiving: `archive_command` asks the archive first whether this host still belongs to its cluster.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, bail};
use pgha_core::types::time::{Instant, Millis};
use pgha_host::clock;

use super::directory;
use super::info::Pgbackrest;
use super::lost_hosts::check_directory;
use super::s3::bucket;
use super::s3::owner::{self, OwnFiles};
use crate::system::runtime;

/// How long an answer of the S3 repository counts. A successor takes longer to install its hosts and to restore.
pub(crate) const VALIDITY: Millis = Millis::from_secs(30);

/// The arguments of `pgha-agent archive push`.
#[derive(Debug, clap::Args)]
pub(crate) struct Push {
    /// Configuration file of pgBackRest.
    #[arg(long)]
    pgbackrest_config: PathBuf,
    /// Name of the stanza.
    #[arg(long)]
    stanza: String,
    /// The agent's run directory.
    #[arg(long)]
    run_dir: PathBuf,
    #[command(flatten)]
    own: OwnFiles,
    /// Further arguments of pgBackRest.
    #[arg(last = true)]
    arguments: Vec<OsString>,
}

/// Runs pgBackRest unless this host is superseded. Without an answer, only the repository on the archive host gets the WAL.
pub(crate) fn push(push: &Push) -> anyhow::Result<()> {
    let pgbackrest = Pgbackrest { stanza: &push.stanza, config: &push.pgbackrest_config };
    let mut command = Command::new("pgbackrest");
    command.arg(format!("--config={}", pgbackrest.config.display())).arg(format!("--stanza={}", pgbackrest.stanza));
    let answer = if is_confirmed(&push.run_dir) {
        Ok(None)
    } else {
        runtime::new()?.block_on(ask_repository(pgbackrest, &push.own, &push.run_dir))
    };
    match answer {
        Ok(None) => Err(command.args(&push.arguments).exec()).context("cannot run pgbackrest"),
        Ok(Some(why)) => bail!(why),
        Err(error) => {
            // It would blame the disabled repository. It succeeds for a file that an earlier run has pushed to both.
            command.args(bucket::disabling_options()).args(&push.arguments).stdout(Stdio::null()).stderr(Stdio::null());
            let is_archived = command.status().context("cannot run pgbackrest")?.success();
            if is_archived { Ok(()) } else { Err(error.context("cannot read the owner of the S3 repository")) }
        }
    }
}

/// Archives into a directory unless the host with the record `lost_hosts` is superseded.
pub(crate) fn put(archive: &Path, segment: &Path, lost_hosts: Option<&Path>) -> anyhow::Result<()> {
    if let Some(why) = lost_hosts.map(|own| check_directory(archive, own)).transpose()?.flatten() {
        bail!(why);
    }
    directory::put(archive, segment)
}

/// Why this host is superseded, if it is. The answer saves `archive_command` the question for a while.
pub(crate) async fn ask_repository(
    pgbackrest: Pgbackrest<'_>,
    own: &OwnFiles,
    run_dir: &Path,
) -> anyhow::Result<Option<String>> {
    let asked = clock::now();
    let why = Box::pin(owner::superseded(pgbackrest, own)).await?;
    let text = if why.is_none() { asked.0.to_string() } else { String::new() };
    // Without the file, the question is only repeated.
    let _ = std::fs::write(confirmation(run_dir), text);
    Ok(why)
}

/// Whether the repository has accepted this host within [`VALIDITY`].
pub(crate) fn is_confirmed(run_dir: &Path) -> bool {
    let asked = std::fs::read_to_string(confirmation(run_dir)).ok().and_then(|text| text.parse().ok()).map(Instant);
    asked.is_some_and(|asked| asked <= clock::now() && clock::now().since(asked) < VALIDITY)
}

/// It does not outlast a boot.
fn confirmation(run_dir: &Path) -> PathBuf {
    run_dir.join("repository-confirmed")
}
