//! Detects programs and data of another major version of PostgreSQL than `agent.toml` names.

use std::path::Path;
use std::process::{Command, Stdio};

use pgha_core::config::Postgres;
use pgha_core::postgres::version::{PgVersion, major_of_program};

use crate::data_dir;

/// Programs or data of another major version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mismatch(String);

impl std::fmt::Display for Mismatch {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Mismatch {}

/// Checks the programs and the data directory. What is missing or unreadable passes, and is reported where it is needed.
pub fn check(postgres: &Postgres) -> Result<(), Mismatch> {
    check_data(&data_dir::effective(&postgres.data_dir), postgres.version)?;
    check_programs(&postgres.bin_dir, postgres.version)
}

/// Checks the data directory with this real path.
pub fn check_data(data_dir: &Path, expected: PgVersion) -> Result<(), Mismatch> {
    let Some(found) = other_in(data_dir, expected) else { return Ok(()) };
    Err(Mismatch(format!(
        "the data in {} is of PostgreSQL {found}, but postgres.version in agent.toml is {expected}, and pgha does not \
         upgrade or replace it; correct the version (`postgres` in [cluster] of the inventory), or move the data away",
        data_dir.display()
    )))
}

/// The version in the directory's `PG_VERSION`, if it is not the expected one. A damaged file names no version.
pub fn other_in(data_dir: &Path, expected: PgVersion) -> Option<String> {
    let text = std::fs::read_to_string(data_dir.join("PG_VERSION")).ok()?;
    let found = text.trim();
    // Before version 10 it had two numbers.
    let is_version = found.split('.').all(|number| number.parse::<u16>().is_ok());
    (is_version && found.parse() != Ok(expected)).then(|| found.to_owned())
}

/// Checks the programs in this directory.
pub fn check_programs(bin_dir: &Path, expected: PgVersion) -> Result<(), Mismatch> {
    let program = bin_dir.join("postgres");
    let output = Command::new(&program).arg("--version").stdin(Stdio::null()).output();
    match output.ok().and_then(|output| major_of_program(&String::from_utf8_lossy(&output.stdout))) {
        Some(found) if found != expected.major() => Err(Mismatch(format!(
            "{} is PostgreSQL {found}, but postgres.version in agent.toml is {expected}; correct the version or \
             postgres.bin_dir",
            program.display()
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_readable_other_version_is_a_mismatch() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(other_in(dir.path(), PgVersion::V17), None);
        for (text, other) in [("17\n", None), ("15\n", Some("15")), ("9.6\n", Some("9.6")), ("", None), ("\0\0", None)]
        {
            std::fs::write(dir.path().join("PG_VERSION"), text).unwrap();
            assert_eq!(other_in(dir.path(), PgVersion::V17).as_deref(), other, "{text:?}");
        }
    }
}
