//! The layout of the pgBackRest repository, and what facts reveal about its contents.

use super::names::{CONFIG, PASSPHRASE, REPOSITORY};
use crate::host::facts::Facts;
use crate::inventory::model::Cluster;

/// The passphrase of the host's repository: empty if it is unencrypted, `None` if the host has no repository.
pub(super) fn passphrase<'a>(cluster: &Cluster, facts: &'a Facts) -> Option<&'a str> {
    facts.files.get(&archive_info(cluster.name.as_str()))?;
    let config = facts.files.get(CONFIG)?.text.as_ref().filter(|config| config.contains("repo1-path="))?;
    Some(config.lines().find_map(|line| line.strip_prefix(PASSPHRASE)).unwrap_or_default())
}

/// The directories of a stanza.
pub(super) fn directories(stanza: &str) -> [String; 2] {
    ["archive", "backup"].map(|kind| format!("{REPOSITORY}/{kind}/{stanza}"))
}

/// The start of the newest backup, in the repository host's local time: `2026-01-31 12:00:00`.
pub(super) fn last_backup(cluster: &Cluster, facts: &Facts) -> Option<String> {
    // A link to `20260131-120000F`, or to `20260131-120000F_20260201-120000D`.
    let label = facts.files.get(&newest_backup(cluster.name.as_str()))?.target.as_deref()?;
    let began = label.rsplit('_').next()?;
    let part = |range| began.get(range);
    let (year, month, day) = (part(0..4)?, part(4..6)?, part(6..8)?);
    let (hour, minute, second) = (part(9..11)?, part(11..13)?, part(13..15)?);
    Some(format!("{year}-{month}-{day} {hour}:{minute}:{second}"))
}

/// The link to the newest backup.
pub(super) fn newest_backup(stanza: &str) -> String {
    format!("{REPOSITORY}/backup/{stanza}/latest")
}

/// The file that `stanza-create` writes.
pub(super) fn archive_info(stanza: &str) -> String {
    format!("{REPOSITORY}/archive/{stanza}/archive.info")
}
