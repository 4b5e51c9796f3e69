//! Summarizes the backups and the WAL range of the pgBackRest repositories, for the agent's monitors.

use std::path::Path;

use anyhow::{Context as _, anyhow};
use jiff::Timestamp;
use pgha_core::pgbackrest::Stanza;

use super::info::Pgbackrest;
use super::options::Options;

/// The backups and the WAL of one stanza.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Contents {
    /// The oldest first.
    pub backups: Vec<Backup>,
    /// The oldest segment of WAL.
    pub oldest: Option<String>,
    /// The newest segment of WAL.
    pub newest: Option<String>,
    /// A backup of this host is running.
    pub is_begun: bool,
}

/// A backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    /// Its name.
    pub label: String,
    /// The first segment of WAL that it needs.
    pub start: String,
    /// When it was complete.
    pub ended: Timestamp,
    /// Pages had other checksums than their contents.
    pub is_damaged: bool,
}

/// The contents of all repositories together; empty if the stanza does not exist yet. Fails if one cannot be read.
pub async fn look(stanza: &str, config: &Path) -> anyhow::Result<Contents> {
    merge(look_each(stanza, config).await?)
}

/// The contents of each repository, by its number.
pub async fn look_each(stanza: &str, config: &Path) -> anyhow::Result<Vec<(u32, anyhow::Result<Contents>)>> {
    Ok(split(&Pgbackrest { stanza, config }.info(&[]).await?))
}

/// The address of a repository's host, unless it is this one.
pub fn remote_host(config: &Path, repository: u32) -> Option<String> {
    Options::read(config, repository).ok()?.values.remove("host")
}

fn split(stanza: &Stanza) -> Vec<(u32, anyhow::Result<Contents>)> {
    let contents = |key| {
        let backups = stanza.backups(key).map(|it| Backup {
            label: it.label.clone(),
            start: it.archive.start.clone(),
            ended: Timestamp::from_second(it.timestamp.stop).unwrap_or_default(),
            is_damaged: it.error == Some(true),
        });
        let (oldest, newest) = stanza.wal(key).map_or((None, None), |it| (it.min.clone(), it.max.clone()));
        Contents { backups: backups.collect(), oldest, newest, is_begun: stanza.is_backing_up() }
    };
    let unreadable = |why| Err(anyhow!("the archive cannot be read: {why}"));
    stanza.repo.iter().map(|repo| (repo.key, repo.error().map_or_else(|| Ok(contents(repo.key)), unreadable))).collect()
}

fn merge(repositories: Vec<(u32, anyhow::Result<Contents>)>) -> anyhow::Result<Contents> {
    let (mut all, is_alone) = (Contents::default(), repositories.len() == 1);
    for (key, contents) in repositories {
        let contents = if is_alone { contents? } else { contents.with_context(|| format!("repo{key}"))? };
        all.backups.extend(contents.backups);
        all.oldest = all.oldest.into_iter().chain(contents.oldest).min();
        all.newest = all.newest.max(contents.newest);
        all.is_begun |= contents.is_begun;
    }
    all.backups.sort_by_key(|backup| backup.ended);
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(info: &[u8]) -> anyhow::Result<Contents> {
        merge(split(&Stanza::parse(info)?))
    }

    #[test]
    fn an_archive_without_backups_is_told_from_one_that_cannot_be_read() {
        let info = |archive: &str, backups: &str, code: u32, why: &str| {
            let text = format!(
                r#"[{{"archive":[{archive}],"backup":[{backups}],"cipher":"none","db":[],"name":"main",
                    "repo":[{{"cipher":"none","key":1,"status":{{"code":{code},"message":"{why}"}}}}],
                    "status":{{"code":{code},"lock":{{"backup":{{"held":false}}}},"message":"other"}}}}]"#
            );
            read(text.as_bytes())
        };
        let (label, start) = ("20261224-165112F".to_owned(), "000000010000000000000005".to_owned());
        let backup = r#"{"archive":{"start":"000000010000000000000005","stop":"000000010000000000000007"},
                         "database":{"id":1,"repo-key":1},"error":false,"label":"20261224-165112F","prior":null,
                         "info":{"size":9,"repository":{"delta":1}},"lsn":{"start":"0/5000028","stop":"0/7000100"},
                         "timestamp":{"start":1798131072,"stop":1798131075},"type":"full"}"#;
        let archive = r#"{"database":{"id":1,"repo-key":1},"id":"15-1","max":"00000002000000010000001A","min":"000000010000000000000001"}"#;
        let (newest, ended) =
            (Some("00000002000000010000001A".to_owned()), Timestamp::from_second(1_798_131_075).unwrap());
        assert_eq!(
            info(archive, backup, 0, "ok").unwrap(),
            Contents {
                backups: vec![Backup { label, start, ended, is_damaged: false }],
                oldest: Some("000000010000000000000001".to_owned()),
                newest,
                is_begun: false
            }
        );
        let offline = r#"{"archive":{"start":null,"stop":null},"database":{"id":1,"repo-key":1},"label":"20261228-232226F",
                          "info":{"size":9,"repository":{"delta":1}},"timestamp":{"start":1,"stop":2},"type":"full"}"#;
        assert_eq!(
            info(archive, &format!("{backup},{offline}"), 0, "ok").unwrap(),
            info(archive, backup, 0, "ok").unwrap()
        );
        assert_eq!(info("", "", 1, "missing stanza path").unwrap(), Contents::default());
        let refused = info("", "", 99, "[HostConnectError] unable to connect").unwrap_err().to_string();
        assert_eq!(refused, "the archive cannot be read: [HostConnectError] unable to connect");
        assert_eq!(read(b"[]").unwrap(), Contents::default());
        assert!(read(b"ERROR").is_err());
    }
}
