//! Checks the command line and the exit codes against the released interface.

use std::path::Path;
use std::process::ExitCode;

use clap::CommandFactory as _;
use pgha_host::program;
use pgha_interface::{check, command_line};

use crate::Cli;

#[test]
fn released_command_line() {
    check("pgha-agent-cli", command_line(Cli::command()));
}

/// `pgha-guard` exits through the same functions.
#[test]
fn released_exit_codes() {
    let invalid = Path::new("/dev/null");
    let cases = [
        ("success", program::outcome(Ok(()))),
        ("failure", program::outcome(Err(anyhow::anyhow!("expected by a test")))),
        ("invalid configuration", program::with_config(invalid, |_| Ok(()))),
        ("check-config: invalid configuration", program::check_config(invalid)),
    ];
    let number = |code| (0..=u8::MAX).find(|number| ExitCode::from(*number) == code).unwrap();
    check("pgha-agent-exit-codes", cases.map(|(case, code)| format!("{} {case}", number(code))));
}
