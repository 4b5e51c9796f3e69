//! `POST /pgha/source`: whether a member's files can serve as the source of a rewind or a clone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::wire::codec::document;

/// The result of a scan that was made for this request.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct SourceReport {
    /// A file on which `pg_rewind` would fail, and why.
    pub rewind_obstacle: Option<String>,
    /// The same for `pg_basebackup`.
    pub clone_obstacle: Option<String>,
    /// The size of the data directory (`.`), of `pg_wal`, and of each tablespace by its directory.
    pub bytes: BTreeMap<String, u64>,
    /// The number of files and directories. Agents of 1.0.0 do not count them.
    pub files: Option<u64>,
}

document!(SourceReport, "the body of /pgha/source", "a JSON object with `bytes`");
