//! The output of `pgbackrest info --output=json`.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Deserializer};

use super::json::{self, OutputError};
use crate::postgres::version::PgVersion;
use crate::restore::BackupKind;
use crate::types::name::SystemId;

/// The status of an unreadable repository (`INFO_STANZA_STATUS_CODE_OTHER`). Other codes mean that the stanza is
/// missing or has no backups.
const UNREADABLE: u32 = 99;

/// A stanza in the output of `pgbackrest info --output=json`.
#[derive(Debug, Default, Deserialize)]
pub struct Stanza {
    /// For each repository, one for each database that had this name, the newest last.
    archive: Vec<Wal>,
    backup: Vec<Entry>,
    #[serde(default)]
    db: Vec<DatabaseIdentity>,
    /// In the order of their numbers.
    pub repo: Vec<Repo>,
    status: InfoStatus,
}

impl Stanza {
    /// Empty if the output has no stanza.
    pub fn parse(output: &[u8]) -> Result<Self, OutputError> {
        Ok(json::parse::<Vec<Self>>(output)?.into_iter().next().unwrap_or_default())
    }

    /// The numbers of its repositories, in ascending order.
    pub fn repositories(&self) -> Vec<u32> {
        self.repo.iter().map(|repo| repo.key).collect()
    }

    /// The system identifiers of all databases that have had this name.
    pub fn system_ids(&self) -> Vec<u64> {
        self.db.iter().map(|identity| identity.system_id).collect()
    }

    /// The databases that have had this name, the current one first, each with its version if pgha supports it.
    pub fn databases(&self) -> Vec<(SystemId, Option<PgVersion>)> {
        let mut all: Vec<_> = self.db.iter().collect();
        all.sort_by_key(|it| (it.key.repository, Reverse(it.key.id)));
        let mut seen = BTreeSet::new();
        all.retain(|it| seen.insert(it.system_id));
        all.into_iter().map(|it| (SystemId(it.system_id), it.version.parse().ok())).collect()
    }

    /// Whether this is the current database in every repository, so that none needs a `stanza-upgrade`.
    pub fn belongs_to(&self, system: SystemId) -> bool {
        let is_current = |repo: &Repo| self.wal(repo.key).is_some_and(|wal| self.is_of(&wal.database, system));
        !self.repo.is_empty() && self.repo.iter().all(is_current)
    }

    fn is_of(&self, key: &DatabaseKey, system: SystemId) -> bool {
        self.db.iter().any(|it| it.key == *key && it.system_id == system.0)
    }

    /// The WAL of one database, oldest first. A reverted upgrade gives it a second directory, and `archive-get` searches both.
    pub fn wal_of(&self, repository: u32, system: SystemId) -> Vec<&Wal> {
        let all = self.archive.iter().filter(|wal| wal.database.repository == repository);
        all.filter(|wal| self.is_of(&wal.database, system)).collect()
    }

    /// The backups of one database, oldest first.
    pub fn backups_of(&self, repository: u32, system: SystemId) -> impl Iterator<Item = &Entry> {
        self.online_backups(repository).filter(move |backup| self.is_of(&backup.database, system))
    }

    /// Whether the repository has backups, but only from before the last `stanza-upgrade`.
    pub fn awaits_backup_after_upgrade(&self, repository: u32) -> bool {
        self.backups(repository).next().is_none() && self.online_backups(repository).next().is_some()
    }

    /// The WAL of the newest database in a repository.
    pub fn wal(&self, repository: u32) -> Option<&Wal> {
        self.archive.iter().rfind(|wal| wal.database.repository == repository)
    }

    /// The backups since the last `stanza-upgrade`, oldest first.
    pub fn backups(&self, repository: u32) -> impl Iterator<Item = &Entry> {
        let wal = self.wal(repository);
        self.online_backups(repository).filter(move |backup| wal.is_none_or(|wal| wal.database == backup.database))
    }

    /// An operator's offline backups are left out, because they have no position in the WAL.
    fn online_backups(&self, repository: u32) -> impl Iterator<Item = &Entry> {
        self.all_backups(repository).filter(|backup| !backup.archive.start.is_empty())
    }

    /// Also the offline ones, to which later backups can refer.
    pub fn all_backups(&self, repository: u32) -> impl Iterator<Item = &Entry> {
        self.backup.iter().filter(move |backup| backup.database.repository == repository)
    }

    /// Whether a backup holds its lock on this host.
    pub fn is_backing_up(&self) -> bool {
        self.status.lock.as_ref().is_some_and(|lock| lock.backup.held)
    }

    /// The tablespaces of the backup that `--set` names.
    pub fn into_tablespaces(self) -> Vec<Tablespace> {
        self.backup.into_iter().filter_map(|backup| backup.tablespace).flatten().collect()
    }

    /// The databases in the backup that `--set` names.
    pub fn into_databases(self) -> Vec<DatabaseRef> {
        self.backup.into_iter().filter_map(|backup| backup.database_ref).flatten().collect()
    }

    /// The files with page checksum errors in the backup that `--set` names, relative to the data directory.
    pub fn into_damaged_files(self) -> Vec<String> {
        self.backup.into_iter().filter_map(|backup| backup.error_list).flatten().collect()
    }
}

/// A repository.
#[derive(Debug, Deserialize)]
pub struct Repo {
    /// The N of the `repoN` options.
    pub key: u32,
    status: InfoStatus,
}

impl Repo {
    /// Why it cannot be read.
    pub fn error(&self) -> Option<&str> {
        (self.status.code == UNREADABLE).then_some(&self.status.message)
    }
}

/// The archived WAL of one database in one repository.
#[derive(Debug, Deserialize)]
pub struct Wal {
    /// The name of its directory.
    pub id: String,
    /// What it belongs to.
    pub database: DatabaseKey,
    /// The oldest segment.
    pub min: Option<String>,
    /// The newest segment.
    pub max: Option<String>,
}

/// Identifies a database in a repository.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct DatabaseKey {
    id: u32,
    #[serde(rename = "repo-key")]
    repository: u32,
}

#[derive(Debug, Deserialize)]
struct DatabaseIdentity {
    #[serde(flatten)]
    key: DatabaseKey,
    version: String,
    #[serde(rename = "system-id")]
    system_id: u64,
}

/// A backup.
#[derive(Debug, Deserialize)]
pub struct Entry {
    /// Its name, which starts with the local date of its full backup.
    pub label: String,
    /// Full, differential or incremental.
    #[serde(rename = "type")]
    pub kind: BackupKind,
    /// What it belongs to.
    pub database: DatabaseKey,
    /// Segment names; empty for an offline backup.
    #[serde(deserialize_with = "segment_names")]
    pub archive: Range<String>,
    /// WAL positions.
    pub lsn: Option<Range<String>>,
    /// In Unix time.
    pub timestamp: Range<i64>,
    /// How large it is.
    pub info: Sizes,
    /// Unknown if PostgreSQL has no checksums.
    pub error: Option<bool>,
    /// The earlier backups that have some of its files.
    pub reference: Option<Vec<String>>,
    tablespace: Option<Vec<Tablespace>>,
    #[serde(rename = "database-ref")]
    database_ref: Option<Vec<DatabaseRef>>,
    #[serde(rename = "error-list")]
    error_list: Option<Vec<String>>,
}

fn segment_names<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Range<String>, D::Error> {
    let Range { start, stop } = Range::<Option<String>>::deserialize(deserializer)?;
    Ok(Range { start: start.unwrap_or_default(), stop: stop.unwrap_or_default() })
}

/// Where a backup starts and stops.
#[derive(Debug, Deserialize)]
pub struct Range<T> {
    /// Inclusive.
    pub start: T,
    /// Inclusive.
    pub stop: T,
}

/// The sizes of a backup, in bytes.
#[derive(Debug, Deserialize)]
pub struct Sizes {
    /// Of the restored data.
    pub size: u64,
    /// Of its files in the repository.
    pub repository: Stored,
}

/// Sizes after compression and encryption.
#[derive(Debug, Deserialize)]
pub struct Stored {
    /// Without the files of earlier backups.
    pub delta: u64,
}

/// A row of `pg_database` at the start of a backup.
#[derive(Debug, Deserialize)]
pub struct DatabaseRef {
    /// The name of its directories.
    pub oid: u32,
    /// Its `datname`.
    pub name: String,
}

/// A tablespace in a backup.
#[derive(Debug, Deserialize)]
pub struct Tablespace {
    /// The name of its link in `pg_tblspc`.
    pub oid: u32,
    /// The target of that link.
    pub destination: PathBuf,
}

#[derive(Debug, Default, Deserialize)]
struct InfoStatus {
    code: u32,
    message: String,
    lock: Option<Locks>,
}

#[derive(Debug, Deserialize)]
struct Locks {
    backup: Lock,
}

#[derive(Debug, Deserialize)]
struct Lock {
    held: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: SystemId = SystemId(7_724_709_939_946_567_188);
    const NEW: SystemId = SystemId(7_724_709_948_630_746_887);

    #[test]
    fn backups_from_before_a_stanza_upgrade_are_not_the_current_ones() {
        let stanza = Stanza::parse(include_bytes!("recorded/upgraded.json")).unwrap();
        assert_eq!(stanza.databases(), [NEW, OLD].map(|id| (id, Some(PgVersion::V15))));
        assert!(stanza.belongs_to(NEW) && !stanza.belongs_to(OLD) && stanza.awaits_backup_after_upgrade(1));
        assert_eq!((stanza.backups(1).count(), stanza.backups_of(1, OLD).count()), (0, 1));
    }

    #[test]
    fn a_revert_continues_the_old_database() {
        let stanza = Stanza::parse(include_bytes!("recorded/reverted.json")).unwrap();
        assert_eq!(stanza.databases(), [OLD, NEW].map(|id| (id, Some(PgVersion::V15))));
        assert!(stanza.belongs_to(OLD) && !stanza.awaits_backup_after_upgrade(1));
        assert_eq!(stanza.wal_of(1, OLD).iter().map(|wal| &wal.id).collect::<Vec<_>>(), ["15-1", "15-3"]);
        assert_eq!((stanza.backups(1).count(), stanza.backups_of(1, OLD).count()), (1, 2));
    }
}
