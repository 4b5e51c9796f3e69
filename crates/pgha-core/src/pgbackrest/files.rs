//! The output of `pgbackrest repo-ls --output=json`.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::json::{self, OutputError};

/// A file, link or directory in a repository.
#[derive(Debug, Clone, Copy, Deserialize)]
pub struct RepoFile {
    /// In bytes; 0 unless it is a file.
    #[serde(default)]
    pub size: u64,
    /// When a file was written, in Unix time.
    pub time: Option<i64>,
}

impl RepoFile {
    /// The entries by their relative paths. A missing directory is empty.
    pub fn parse_all(output: &[u8]) -> Result<BTreeMap<String, Self>, OutputError> {
        let mut files: BTreeMap<String, Self> = json::parse(output)?;
        files.remove(".");
        Ok(files)
    }
}
