//! The file in the S3 repository that names the one cluster that may write to a stanza.
//!
//! A restored copy has the same name, secrets and system identifier as its original, so only this ID tells them apart.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use jiff::Timestamp;
use pgha_core::restore::format_time;
use serde::{Deserialize, Serialize};

use super::bucket::{Bucket, NUMBER};
use crate::archive::info::Pgbackrest;
use crate::archive::lost_hosts::{self, LostHosts};

/// Where the installer stores this cluster's ID.
const OWN_ID: &str = "/var/lib/pgha-repository/owner";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Owner {
    id: String,
    /// The host that made the claim, by which an operator can recognize the cluster.
    host: String,
    since: Timestamp,
    /// They have the owner's ID, but are no longer part of it.
    #[serde(default, skip_serializing_if = "LostHosts::is_empty")]
    lost_hosts: LostHosts,
}

/// The files by which a host knows whether it is part of the owner.
#[derive(Debug, clap::Args)]
pub struct OwnFiles {
    /// File with the cluster's owner ID.
    #[arg(long)]
    pub(crate) owner_file: PathBuf,
    /// File that lists the hosts without which the cluster was recovered.
    #[arg(long)]
    pub(crate) lost_hosts: PathBuf,
}

impl OwnFiles {
    /// Those of a member: beside its state directory and its `agent.toml`.
    pub fn of_member(state_dir: &Path, config_file: &Path) -> Self {
        Self {
            owner_file: state_dir.with_file_name("pgha-repository/owner"),
            lost_hosts: lost_hosts::beside(config_file),
        }
    }

    fn installed() -> Self {
        Self { owner_file: OWN_ID.into(), lost_hosts: lost_hosts::INSTALLED.into() }
    }
}

/// Which stanza a cluster may claim, besides an empty one without an owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Scope {
    /// No other.
    Empty,
    /// One without an owner, because the cluster has used it under an earlier release.
    Unowned,
    /// Any: the operator has confirmed that its owner is lost.
    Any,
}

fn file(bucket: Bucket<'_>) -> String {
    format!("pgha-owner.{}", bucket.pgbackrest.stanza)
}

/// A damaged file counts as none, which still protects a stanza that is in use.
pub(super) async fn read(bucket: Bucket<'_>) -> anyhow::Result<Option<Owner>> {
    Ok(bucket.get(&file(bucket)).await?.and_then(|content| serde_json::from_slice(&content).ok()))
}

/// Also records this host's lost hosts, because a cluster that was reinstalled has the same ID and none.
pub(super) async fn claim(bucket: Bucket<'_>, found: Option<Owner>, id: &str, host: &str) -> anyhow::Result<()> {
    let lost_hosts = LostHosts::read(&OwnFiles::installed().lost_hosts)?;
    match found.filter(|owner| owner.id == id) {
        Some(owner) if owner.lost_hosts == lost_hosts => Ok(()),
        Some(owner) => write(bucket, &Owner { lost_hosts, ..owner }).await,
        None => {
            write(bucket, &Owner { id: id.to_owned(), host: host.to_owned(), since: Timestamp::now(), lost_hosts })
                .await
        }
    }
}

async fn write(bucket: Bucket<'_>, owner: &Owner) -> anyhow::Result<()> {
    bucket.set(&file(bucket), Some(&serde_json::to_string(owner)?)).await
}

/// A message for the operator if another cluster has taken over the S3 repository, or this one was recovered without this host.
/// Otherwise the repository learns of this host's recoveries. A host without an ID cannot tell. Its disk I/O blocks.
pub(crate) async fn superseded(pgbackrest: Pgbackrest<'_>, own: &OwnFiles) -> anyhow::Result<Option<String>> {
    let id = match std::fs::read_to_string(&own.owner_file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        id => id.with_context(|| own.owner_file.display().to_string())?,
    };
    let bucket = Bucket { pgbackrest, ca_file: None };
    if !bucket.is_configured()? {
        return Ok(None);
    }
    let Some(owner) = Box::pin(read(bucket)).await? else { return Ok(None) };
    if owner.id != id.trim() {
        return Ok(Some(format!(
            "another cluster has taken over the S3 repository ({} at {}): to run this one too, choose another archive.s3.path \
             and run pgha-install",
            owner.host,
            format_time(owner.since)
        )));
    }
    let lost_hosts = LostHosts::read(&own.lost_hosts)?;
    let missed = lost_hosts.missed(&owner.lost_hosts);
    if missed.is_none() && lost_hosts != owner.lost_hosts {
        Box::pin(write(bucket, &Owner { lost_hosts, ..owner })).await?;
    }
    Ok(missed)
}

/// Keeps a former owner from changing its successor's backups.
pub async fn ensure_no_takeover(pgbackrest: Pgbackrest<'_>, repository: u32) -> anyhow::Result<()> {
    if repository != NUMBER {
        return Ok(());
    }
    superseded(pgbackrest, &OwnFiles::installed()).await?.map_or(Ok(()), |message| Err(anyhow!(message)))
}

/// Fails if the cluster `id` may not claim the stanza.
pub(super) fn ensure_claimable(owner: Option<&Owner>, is_empty: bool, id: &str, scope: Scope) -> anyhow::Result<()> {
    let evidence = match owner {
        Some(owner) if owner.id == id => return Ok(()),
        _ if scope == Scope::Any => return Ok(()),
        None if is_empty || scope == Scope::Unowned => return Ok(()),
        Some(owner) => format!("{} claimed it at {}", owner.host, format_time(owner.since)),
        None => "it has a stanza of this name, which none of these hosts has used".to_owned(),
    };
    bail!(
        "it belongs to another cluster ({evidence}), whose backups this one would expire. For a second cluster, choose \
         another archive.s3.path; [clone] gives it the data (docs/guides/backup-and-restore.md#clone-a-cluster). \
         If every host of the owner is permanently lost, run `pgha-install INVENTORY \
         --take-over-repository`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_takeover_replaces_an_owner() {
        let stored = r#"{"id":"production","host":"db1 (192.0.2.1)","since":"2026-01-31T12:00:00Z"}"#;
        let owner: Owner = serde_json::from_str(stored).unwrap();
        for (owner, is_empty, id, expected) in [
            (Some(&owner), false, "production", [true; 3]),
            (Some(&owner), false, "staging", [false, false, true]),
            (Some(&owner), true, "staging", [false, false, true]),
            (None, false, "staging", [false, true, true]),
            (None, true, "staging", [true; 3]),
        ] {
            let scopes = [Scope::Empty, Scope::Unowned, Scope::Any];
            assert_eq!(
                scopes.map(|scope| ensure_claimable(owner, is_empty, id, scope).is_ok()),
                expected,
                "{owner:?} {id}"
            );
        }
    }
}
