//! Lists the backups and the WAL range of a pgBackRest repository (`pgbackrest info`).

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use jiff::Timestamp;
use serde::Deserialize;
use tokio::process::Command;

/// Timeout of `pgbackrest info`, which itself gives up on an unreachable host after two minutes.
const TIMEOUT: Duration = Duration::from_secs(150);

/// The backups and the WAL of one stanza.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Contents {
    /// The oldest first.
    pub(crate) backups: Vec<Backup>,
    /// The oldest segment of WAL.
    pub(crate) oldest: Option<String>,
    /// The newest segment of WAL.
    pub(crate) newest: Option<String>,
    /// A backup of this host is running.
    pub(crate) is_begun: bool,
}

/// A backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Backup {
    /// Its name.
    pub(crate) label: String,
    /// The first segment of WAL that it needs.
    pub(crate) start: String,
    /// When it was complete.
    pub(crate) ended: Timestamp,
    /// Pages had other checksums than their contents.
    pub(crate) is_damaged: bool,
}

/// A stanza in the output of `pgbackrest info --output=json`.
#[derive(Deserialize)]
struct Stanza {
    /// One for each database that had this name, the newest last.
    archive: Vec<Archived>,
    backup: Vec<Entry>,
    status: Status,
}

#[derive(Deserialize)]
struct Archived {
    min: Option<String>,
    max: Option<String>,
}

#[derive(Deserialize)]
struct Entry {
    label: String,
    archive: Wal,
    timestamp: Times,
    /// Nothing is known where PostgreSQL has no checksums.
    error: Option<bool>,
}

/// In Unix time.
#[derive(Deserialize)]
struct Times {
    stop: i64,
}

#[derive(Deserialize)]
struct Wal {
    start: String,
}

#[derive(Deserialize)]
struct Status {
    code: u32,
    lock: Option<Locks>,
}

#[derive(Deserialize)]
struct Locks {
    backup: Lock,
}

#[derive(Deserialize)]
struct Lock {
    held: bool,
}

/// The status of an unreadable repository (`INFO_STANZA_STATUS_CODE_OTHER`). Other codes mean that the stanza is
/// missing or has no backups.
const UNREADABLE: u32 = 99;

/// Since version 2.53, pgBackRest prints errors and warnings on standard output by default.
pub(crate) const ERRORS_TO_STDERR: &str = "--log-level-stderr=warn";

/// Runs `pgbackrest info`. The result is empty if the stanza does not exist yet.
pub(crate) async fn look(stanza: &str, config: &Path) -> anyhow::Result<Contents> {
    let asked = Command::new("pgbackrest")
        .arg(format!("--config={}", config.display()))
        .arg(format!("--stanza={stanza}"))
        .args([ERRORS_TO_STDERR, "--output=json", "info"])
        .current_dir("/")
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let answer = tokio::time::timeout(TIMEOUT, asked).await.context("pgbackrest info timed out")?;
    let output = answer.context("cannot run pgbackrest")?;
    if !output.status.success() {
        bail!("pgbackrest info: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    read(&output.stdout)
}

fn read(info: &[u8]) -> anyhow::Result<Contents> {
    let whole: serde_json::Value = serde_json::from_slice(info).context("pgbackrest info")?;
    let stanzas = Vec::<Stanza>::deserialize(&whole).context("pgbackrest info")?;
    if stanzas.iter().any(|stanza| stanza.status.code == UNREADABLE) {
        let why = whole.pointer("/0/repo/0/status/message").and_then(serde_json::Value::as_str);
        bail!("the archive cannot be read: {}", why.unwrap_or("pgbackrest info reports no cause"));
    }
    let backup = |it: Entry| Backup {
        label: it.label,
        start: it.archive.start,
        ended: Timestamp::from_second(it.timestamp.stop).unwrap_or_default(),
        is_damaged: it.error == Some(true),
    };
    let Some(stanza) = stanzas.into_iter().next() else { return Ok(Contents::default()) };
    let (oldest, newest) = stanza.archive.into_iter().next_back().map_or((None, None), |it| (it.min, it.max));
    let is_begun = stanza.status.lock.is_some_and(|lock| lock.backup.held);
    Ok(Contents { backups: stanza.backup.into_iter().map(backup).collect(), oldest, newest, is_begun })
}

#[cfg(test)]
mod tests {
    use super::*;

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
                         "error":false,"label":"20261224-165112F","prior":null,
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
        assert_eq!(info("", "", 1, "missing stanza path").unwrap(), Contents::default());
        let refused = info("", "", 99, "[HostConnectError] unable to connect").unwrap_err().to_string();
        assert_eq!(refused, "the archive cannot be read: [HostConnectError] unable to connect");
        assert_eq!(read(b"[]").unwrap(), Contents::default());
        assert!(read(b"ERROR").is_err());
    }
}
