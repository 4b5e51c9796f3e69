//! `pgha-install`: does what its command line says, and turns the end into an exit code.

#![forbid(unsafe_code)]

mod cli;
#[cfg(test)]
mod released;
mod session;
mod verbs;

use std::io::Write as _;
use std::process::ExitCode;

use clap::Parser as _;
use pgha_install::output::Reporter;
use pgha_install::output::event::{Event, Failure};

use cli::Cli;
use session::Early;

fn main() -> ExitCode {
    let cli = Cli::parse();
    let code = match verbs::play(&cli) {
        Ok(end) => session::code(&cli, end),
        Err(early) => refused(&cli, &early),
    };
    ExitCode::from(code)
}

/// Tells of an error before the first host was reached, and gives its exit code.
fn refused(cli: &Cli, early: &Early) -> u8 {
    if cli.json {
        let reporter = Reporter::new(true, &[]);
        reporter.say(&Event::started(cli.inventory()));
        let cause = early.message.trim_start_matches("error: ").to_owned();
        reporter.say(&Event::Failed(Failure { host: None, step: "begin".to_owned(), cause, hint: None }));
    }
    // Standard error is where it must go; if that is closed there is nobody to tell.
    let _closed = writeln!(std::io::stderr(), "{}", early.message);
    early.code
}
