//! Determines why PostgreSQL or one of its programs exited.

use super::cause::Failure;
use super::class::{Class, classify};
use super::message::{program_error, server_error, was_shut_down};

/// The message for an exit that left no error in the log.
pub const SILENT: &str = "it exited without logging an error";

/// Why PostgreSQL exited, according to its log since this start (`None` if that is unreadable). Returns `None` for a
/// requested shutdown.
///
/// `recovers` means that the server was seen in recovery. By then it has its parameters, memory and port, so an
/// unclassified error is attributed to its data. Without a readable log that cannot be assumed.
pub fn from_server_log(log: Option<&str>, recovers: bool) -> Option<Failure> {
    let unknown = if recovers { Class::Data } else { Class::Other };
    let Some(log) = log else { return Some(Failure::new(Class::Other, "")) };
    let Some(why) = server_error(log) else {
        return (!was_shut_down(log)).then(|| killed(log).unwrap_or_else(|| Failure::new(Class::Other, SILENT)));
    };
    // A crashed backend stops the whole server, but does not indicate damaged data.
    let own = why.starts_with("FATAL: ") || why.starts_with("PANIC: ");
    let class = classify(&why).unwrap_or(if own { unknown } else { Class::Other });
    Some(Failure { class, why })
}

/// systemd's report on a postmaster that was killed before it could log (`service_sigchld_event` in service.c and
/// `unit_check_oom` in unit.c, systemd 252).
fn killed(log: &str) -> Option<Failure> {
    let said = |sign: &str| log.lines().rev().find(|line| line.contains(sign)).map(str::trim);
    let by_kernel = said("killed by the OOM killer").map(|line| Failure::new(Class::Environment, line));
    by_kernel.or_else(|| said(": Main process exited, ").map(|line| Failure::new(Class::Other, line)))
}

/// Why a program such as `pg_rewind` failed, according to its output. The class is `unknown` if the output does not
/// determine it.
pub fn from_program_output(stderr: &str, unknown: Class) -> Failure {
    let why = program_error(stderr);
    let class = classify(&why).or_else(|| classify(stderr)).unwrap_or(unknown);
    Failure { class, why }
}
