//! `pgha-agent task NAME`: serves one typed request of the installer.

use std::io::{self, Write as _};
use std::path::Path;
use std::process::ExitCode;

use nix::sys::stat::{Mode, umask};
use pgha_commands::adopt::survey::{DescribeHost, DescribePatroni, FindServer, LogIn};
use pgha_commands::adopt::{Change, Inspect, IsDetached};
use pgha_commands::behavior::outside::{Ask, Carry, Derive, Fetch};
use pgha_commands::behavior::settings::{
    FindPaths, ParseSettings, ReadEnvironment, ReadSettings, RecallSource, RecordSource,
};
use pgha_commands::drill::Isolate;
use pgha_commands::measure::Measure;
use pgha_commands::{Failure, Request};

use crate::behavior::{outside, settings};
use crate::{adopt, drill, measure};

const SAME_VERSION: &str = "use the programs of the same version as pgha-install";

/// Reads the request from standard input, and prints the answer.
pub fn execute(name: &str) -> ExitCode {
    umask(Mode::from_bits_truncate(0o022));
    match name {
        Change::NAME => serve(adopt::change),
        ReadSettings::NAME => serve(|ReadSettings(server)| settings::read(&server)),
        ReadEnvironment::NAME => serve(|ReadEnvironment(server)| settings::environment(&server)),
        FindPaths::NAME => serve(|FindPaths(paths)| settings::find_paths(paths)),
        ParseSettings::NAME => serve(settings::parse),
        RecordSource::NAME => serve(|RecordSource(server)| settings::record(Path::new("/"), &server)),
        RecallSource::NAME => serve(|RecallSource| settings::recall(Path::new("/"))),
        Inspect::NAME => serve(|Inspect(server)| adopt::inspect(server)),
        IsDetached::NAME => serve(|IsDetached| Ok(adopt::is_detached())),
        DescribeHost::NAME => serve(|request| adopt::survey::describe_host(&request)),
        DescribePatroni::NAME => serve(|request| adopt::patroni::describe(&request)),
        FindServer::NAME => serve(|request| adopt::survey::find_server(&request)),
        LogIn::NAME => serve(|request| adopt::survey::log_in(&request)),
        Isolate::NAME => serve(|request| drill::isolate(&request)),
        Derive::NAME => serve(|request| outside::derive(&request)),
        Ask::NAME => serve(|request| outside::ask(&request)),
        Fetch::NAME => serve(|request| outside::fetch(&request)),
        Carry::NAME => serve(|request| outside::carry(&request)),
        Measure::NAME => serve(|request| Ok(measure::run(&request))),
        _ => reply::<()>(&Err(Failure::new(format!("this pgha-agent has no task {name}")).with_remedy(SAME_VERSION))),
    }
}

/// Nothing happens before the whole request has arrived.
fn serve<R: Request>(work: impl FnOnce(R) -> Result<R::Answer, Failure>) -> ExitCode {
    // The message of a type error quotes the value, which may be a secret.
    let request = serde_json::from_reader(io::stdin().lock()).map_err(|error| {
        Failure::new(format!("cannot read the request {}", R::NAME))
            .because(format!("{:?} error at column {}", error.classify(), error.column()))
            .with_remedy(SAME_VERSION)
    });
    reply(&request.and_then(work))
}

/// The SSH session may be gone. Standard error is for the journal, if a unit has sent the request.
fn reply<A: serde::Serialize>(result: &Result<A, Failure>) -> ExitCode {
    let _closed = writeln!(io::stdout(), "{}", serde_json::to_string(result).unwrap_or_else(|error| error.to_string()));
    let Err(failure) = result else { return ExitCode::SUCCESS };
    let _closed = writeln!(io::stderr(), "{failure}");
    ExitCode::FAILURE
}
