//! The tables below `[archive]`, exactly as the operator writes them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::schedule::{TimeOfDay, Weekday};

/// Section `[archive.s3]`: a repository in an S3-compatible object store.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct S3Section {
    /// DNS name of the server, without scheme, port or bucket.
    pub endpoint: String,
    /// Its HTTPS port. Default: `443`.
    pub port: Option<u16>,
    /// The bucket's region. Default: `"us-east-1"`.
    pub region: Option<String>,
    /// An existing bucket. A name with dots needs `uri_style = "path"` and pgBackRest 2.58.
    pub bucket: String,
    /// The repository's directory in the bucket. Default: `"/pgha"`.
    pub path: Option<String>,
    /// Whether the bucket is part of the URL's `"host"` or `"path"`.
    #[serde(default)]
    pub uri_style: UriStyle,
    /// `"shared"`: an access key from the secrets file. `"auto"`: the instance profile. `"web-id"`: a web identity
    /// token. Default: `"shared"`.
    #[serde(default)]
    pub key_type: S3KeyType,
    /// The IAM role: its name for `"auto"` (optional), or its ARN for `"web-id"`.
    pub role: Option<String>,
    /// The token on each host. Keep it current, and readable by `postgres`.
    pub token_file: Option<String>,
    /// PEM file with the server's CA. Default: the hosts' trusted CAs.
    pub ca_file: Option<PathBuf>,
    /// Encrypts this repository. Default: `archive.encrypt`, or `true` if it is new.
    pub encrypt: Option<bool>,
    /// Overrides `archive.keep_full`.
    pub keep_full: Option<u32>,
    /// Overrides `archive.keep_days`.
    pub keep_days: Option<u32>,
}

/// pgBackRest's `repo-s3-uri-style`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UriStyle {
    /// `https://BUCKET.ENDPOINT/`
    #[default]
    Host,
    /// `https://ENDPOINT/BUCKET/`
    Path,
}

/// pgBackRest's `repo-s3-key-type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum S3KeyType {
    /// An access key from the secrets file.
    #[default]
    Shared,
    /// Temporary credentials of the host's instance profile.
    Auto,
    /// Temporary credentials for a web identity token.
    #[serde(rename = "web-id")]
    WebId,
}

/// Section `[archive.restore_test]`.
#[derive(Debug, Clone, Default, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreTestSection {
    /// The test runs on a schedule. Default: `true`.
    pub enabled: Option<bool>,
    /// Its days. Default: `["Sun"]`.
    pub days: Option<BTreeSet<Weekday>>,
    /// Its start, in the members' time zone. Default: `"05:00"`.
    pub time: Option<TimeOfDay>,
    /// Runs on the copy as the superuser. An error, no rows, false or null fail the test.
    pub query: Option<String>,
    /// The database of `query`. Default: `"postgres"`.
    pub database: Option<String>,
}
