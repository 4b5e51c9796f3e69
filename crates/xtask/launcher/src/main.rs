//! Builds xtask with the dependencies' features that the workspace's tests use, and runs it.
//!
//! `cargo run --package xtask` would select other features, and the gate would compile those dependencies twice.

use std::{
    env, io,
    os::unix::process::CommandExt as _,
    process::{Command, ExitCode},
};

/// Cargo resolves the features of dev-dependencies only if a test is selected. `manual` is a small one of xtask.
const BUILD: [&str; 5] = ["build", "--quiet", "--workspace", "--bin=xtask", "--test=manual"];

fn main() -> ExitCode {
    if let Err(error) = launch() {
        eprintln!("xtask: cannot start cargo or xtask: {error}");
    }
    ExitCode::FAILURE
}

/// Returns only on failure. Cargo explains a failed build itself.
fn launch() -> io::Result<()> {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // As xtask builds the tests. The other tasks must work without clippy.
    if env::args_os().any(|argument| argument == "test") {
        cargo.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver");
    }
    if !cargo.args(BUILD).status()?.success() {
        return Ok(());
    }
    Err(Command::new(env::current_exe()?.with_file_name("xtask")).args(env::args_os().skip(1)).exec())
}
