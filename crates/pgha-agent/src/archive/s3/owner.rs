//! The file in the S3 repository that names the one cluster that may write to a stanza.
//!
//! A restored copy has the same name, secrets and system identifier as its original, so only this ID tells them apart.

use anyhow::{anyhow, bail};
use jiff::Timestamp;
use pgha_core::restore::format_time;
use serde::{Deserialize, Serialize};

use super::bucket::{Bucket, NUMBER};
use crate::archive::info::Pgbackrest;

/// Where the installer stores this cluster's ID.
const OWN_ID: &str = "/var/lib/pgha-repository/owner";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Owner {
    id: String,
    /// The host that made the claim, by which an operator can recognize the cluster.
    host: String,
    since: Timestamp,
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

pub(super) async fn write(bucket: Bucket<'_>, id: &str, host: &str) -> anyhow::Result<()> {
    let owner = Owner { id: id.to_owned(), host: host.to_owned(), since: Timestamp::now() };
    bucket.put(&file(bucket), &serde_json::to_vec(&owner)?).await
}

/// A message for the operator if another cluster has taken over this repository. A host without an ID cannot tell.
pub(crate) async fn takeover(pgbackrest: Pgbackrest<'_>, repository: u32) -> anyhow::Result<Option<String>> {
    if repository != NUMBER {
        return Ok(None);
    }
    let Ok(id) = tokio::fs::read_to_string(OWN_ID).await else { return Ok(None) };
    let found = Box::pin(read(Bucket { pgbackrest, ca_file: None })).await?;
    Ok(found.filter(|owner| owner.id != id.trim()).map(|owner| {
        format!(
            "another cluster has taken it over ({} at {}): shut this cluster down, or choose another archive.s3.path and \
             run pgha-install",
            owner.host,
            format_time(owner.since)
        )
    }))
}

/// Keeps a former owner from changing its successor's backups.
pub(crate) async fn ensure_no_takeover(pgbackrest: Pgbackrest<'_>, repository: u32) -> anyhow::Result<()> {
    takeover(pgbackrest, repository).await?.map_or(Ok(()), |message| Err(anyhow!(message)))
}

/// Whether the cluster `id` has yet to claim the stanza. Fails if it may not.
pub(super) fn needs_claim(owner: Option<&Owner>, is_empty: bool, id: &str, scope: Scope) -> anyhow::Result<bool> {
    let evidence = match owner {
        Some(owner) if owner.id == id => return Ok(false),
        _ if scope == Scope::Any => return Ok(true),
        None if is_empty || scope == Scope::Unowned => return Ok(true),
        Some(owner) => format!("{} claimed it at {}", owner.host, format_time(owner.since)),
        None => "it has a stanza of this name, which none of these hosts has used".to_owned(),
    };
    bail!(
        "it belongs to another cluster ({evidence}), whose backups this one would expire. For a second cluster, choose \
         another archive.s3.path; [clone] gives it the data (docs/guides/clone.md). \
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
            (Some(&owner), false, "production", [Some(false); 3]),
            (Some(&owner), false, "staging", [None, None, Some(true)]),
            (Some(&owner), true, "staging", [None, None, Some(true)]),
            (None, false, "staging", [None, Some(true), Some(true)]),
            (None, true, "staging", [Some(true); 3]),
        ] {
            let scopes = [Scope::Empty, Scope::Unowned, Scope::Any];
            assert_eq!(scopes.map(|scope| needs_claim(owner, is_empty, id, scope).ok()), expected, "{owner:?} {id}");
        }
    }
}
