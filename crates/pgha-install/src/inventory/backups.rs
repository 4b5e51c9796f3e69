//! The repositories, backup schedule and restore test of a pgBackRest archive, with all defaults filled in.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::backup_schema::UriStyle;
use super::schedule::{TimeOfDay, Weekday};

/// Where and when backups are taken. There is at least one repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backups {
    /// The repository on the archive host.
    pub local: Option<Repository>,
    /// The repository in an object store.
    pub s3: Option<S3>,
    /// The daily start times; `None` for the default, a random time from 02:30 to 03:00.
    pub schedule: Option<BTreeSet<TimeOfDay>>,
    /// The days of full backups.
    pub full_on: BTreeSet<Weekday>,
    /// The number of processes that archive WAL.
    pub processes: u8,
    /// The restore test.
    pub restore_test: RestoreTest,
}

/// The settings that every repository has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Repository {
    /// When full backups expire.
    pub retention: Retention,
    /// The number of differential backups to retain; all of the retained full backups' if `None`.
    pub keep_diff: Option<u32>,
    /// Whether WAL and backups are encrypted.
    pub encrypt: bool,
}

/// When a full backup expires, with its differential backups and WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retention {
    /// Once there are this many newer ones.
    Count(u32),
    /// Once a newer one is this many days old.
    Days(u32),
}

/// A repository in an S3-compatible object store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3 {
    /// Its retention and encryption.
    pub repository: Repository,
    /// DNS name of the server.
    pub endpoint: String,
    /// Its HTTPS port.
    pub port: u16,
    /// The bucket's region.
    pub region: String,
    /// The bucket.
    pub bucket: String,
    /// The absolute path in the bucket.
    pub path: String,
    /// Whether the bucket is part of the host name or of the path.
    pub uri_style: UriStyle,
    /// The server's CA, if the hosts do not trust it yet.
    pub ca: Option<CaFile>,
    /// How pgBackRest authenticates.
    pub credentials: S3Credentials,
}

/// The source of the credentials for S3.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum S3Credentials {
    /// The secrets file.
    AccessKey,
    /// The host's instance profile, with the name of its role if the inventory has it.
    InstanceProfile(Option<String>),
    /// A token that is exchanged for those of a role.
    WebIdentity {
        /// The role's ARN.
        role: String,
        /// An absolute path on each host.
        token_file: String,
    },
}

/// A file with CA certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaFile {
    /// Its path, relative to the inventory.
    pub path: PathBuf,
    /// Its content, which is read when the inventory is loaded from a file.
    pub pem: String,
}

/// The restore test. It can run on demand even if it has no schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreTest {
    /// The days and the time at which it starts.
    pub schedule: Option<(BTreeSet<Weekday>, TimeOfDay)>,
    /// A query that must succeed on the restored copy.
    pub query: Option<String>,
    /// The database of `query`.
    pub database: Option<String>,
}

impl Backups {
    /// Whether any repository needs the passphrase.
    pub fn is_encrypted(&self) -> bool {
        self.local.iter().chain(self.s3.as_ref().map(|s3| &s3.repository)).any(|repository| repository.encrypt)
    }
}

impl S3 {
    /// Where the repository is, as in `s3.example.com:443/bucket/pgha`.
    pub fn location(&self) -> String {
        format!("{}:{}/{}{}", self.endpoint, self.port, self.bucket, self.path)
    }
}
