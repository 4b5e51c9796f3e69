//! Checks the licenses, sources and duplicates of the dependencies with cargo-deny, as `.cargo/deny.toml` configures it.

use std::path::PathBuf;

use anyhow::Result;

use super::conda;
use crate::shell;

const PROGRAM: &str = "cargo-deny";

/// Advisories are left out: they need the network, and would fail a commit that has not changed.
pub(super) fn run() -> Result<()> {
    shell::run(shell::command(program()?).args(["--locked", "check", "licenses", "sources", "bans"]))
}

/// Building it takes minutes, so that is the last choice.
fn program() -> Result<PathBuf> {
    if shell::read(shell::command(PROGRAM).arg("--version")).is_ok() {
        return Ok(PROGRAM.into());
    }
    if conda::micromamba().is_some() {
        return Ok(conda::ensure(PROGRAM, PROGRAM)?.join(PROGRAM));
    }
    let root = shell::target_directory()?.join("tools");
    let built = root.join("bin").join(PROGRAM);
    if !built.exists() {
        shell::run(shell::cargo().args(["install", "--locked", "--debug", PROGRAM, "--root"]).arg(&root))?;
    }
    Ok(built)
}
