//! `pgha-guard`: a separate process that freezes or kills PostgreSQL when the leader lease expires.
//!
//! It depends only on the lease file and the clock, and makes no decisions. So PostgreSQL stops accepting writes in
//! time even if the agent hangs, crashes or is stopped.

mod fence;
mod strays;

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use pgha_core::config::Config;
use pgha_core::types::time::{Instant, Millis};
use pgha_host::lease_file::{GuardedLease, LeaseFile, is_of_another_boot};
use pgha_host::postmaster::Postmaster;
use pgha_host::{clock, heartbeat, program};

use crate::fence::Fence;
use crate::strays::{ScanRequest, StrayScanner};

/// Fences PostgreSQL if the leader lease expires and the agent has not stopped it.
///
/// Runs as the systemd service pgha-guard and reads the configuration of pgha-agent.
#[derive(Debug, Parser)]
#[command(version = env!("PGHA_VERSION"))]
struct Cli {
    /// Configuration file of the agent.
    #[arg(long, default_value = "/etc/pgha/agent.toml")]
    config: PathBuf,
}

/// The polling interval while an unrecorded server may appear: a start that was requested in time can happen late.
const ALERT: Millis = Millis(100);

/// The polling interval while PostgreSQL is frozen, and its clients wait.
const FROZEN: Millis = Millis(20);

/// The polling interval on a standby that has had no lease for [`LATE`].
const QUIET: Millis = Millis(500);

/// No start or promotion that was requested under a lease happens this long after it.
const LATE: Millis = Millis(60_000);

/// The state of the lease.
enum Verdict {
    NoLease,
    Valid(GuardedLease),
    /// It has expired for this cause, but the agent may still renew it for this postmaster.
    Resumable(String, Postmaster),
    /// The cause, and the recorded postmaster.
    Expired(String, Option<Postmaster>),
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    program::with_written_config(&cli.config, |config| watch(&config))
}

/// Runs until the process is terminated. It never waits for the data directory's disk.
fn watch(config: &Config) -> anyhow::Result<()> {
    program::log(&[]);
    program::lock_memory();
    let lease_file = LeaseFile::in_dir(&config.run_dir);
    let timeout = Duration::from_millis(config.timing().stop_budget.0 / 2);
    let fence = Fence { run_dir: config.run_dir.clone(), unit: config.postgres.unit.clone(), timeout };
    let strays = StrayScanner::begin(lease_file.clone(), config, fence.clone()).context("cannot start a thread")?;
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    tracing::info!(lease_file = %config.run_dir.display(), "pgha-guard started");
    let mut beat = Instant(0);
    let mut known = None;
    // A lease may have ended just before this guard started.
    let mut leased = clock::now();
    loop {
        let now = clock::now();
        let read = lease_file.read();
        let verdict = judge(&read, &mut known, now);
        if !matches!(verdict, Verdict::NoLease) {
            leased = now;
        }
        let next = match verdict {
            Verdict::Valid(lease) => {
                let interval = match lease.postmaster.filter(|postmaster| postmaster.is_alive()) {
                    Some(postmaster) if fence.is_frozen(postmaster) => {
                        if lease.thaw {
                            fence.thaw(postmaster, lease.fence_at);
                        }
                        FROZEN
                    }
                    Some(_) => heartbeat::INTERVAL,
                    None => ALERT,
                };
                lease.fence_at.min(now + interval)
            }
            // No other server can start in the data directory while this one exists.
            Verdict::Resumable(why, postmaster) => {
                if !fence.freeze(postmaster, &why) {
                    fence.kill(&[postmaster], &why);
                    strays.scan(ScanRequest { judged: read.map_err(drop), why });
                }
                now + FROZEN
            }
            Verdict::NoLease => {
                strays.scan(ScanRequest { judged: Ok(None), why: "it accepts writes without a lease".to_owned() });
                now + if strays.is_standby() && now.since(leased) > LATE { QUIET } else { ALERT }
            }
            Verdict::Expired(why, recorded) => {
                if let Some(postmaster) = recorded.filter(|postmaster| postmaster.is_alive()) {
                    fence.kill(&[postmaster], &why);
                }
                strays.scan(ScanRequest { judged: read.map_err(drop), why });
                now + ALERT
            }
        };
        // A guard whose scan hangs must not appear healthy.
        if now.since(beat) >= heartbeat::INTERVAL && !strays.hangs(now) {
            if let Err(error) = heartbeat::give(&config.run_dir, now) {
                tracing::error!(%error, "cannot write the heartbeat file for the agent; still watching the lease");
            }
            beat = now;
        }
        clock::sleep_until(next);
    }
}

/// If the file cannot be read, for example for lack of memory, the last lease that was read applies until it expires.
fn judge(file: &io::Result<Option<Vec<u8>>>, known: &mut Option<GuardedLease>, now: Instant) -> Verdict {
    let read = match file {
        Ok(None) => {
            *known = None;
            return Verdict::NoLease;
        }
        Ok(Some(bytes)) => GuardedLease::parse(bytes).inspect(|lease| *known = Some(*lease)),
        Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
    };
    match read.or_else(|error| known.filter(|lease| now < lease.fence_at).ok_or(error)) {
        Err(error) => Verdict::Expired(format!("the lease file cannot be read: {error}"), None),
        // `now` precedes the read, so that a stall does not age an old lease. The agent may have renewed it during that stall.
        Ok(lease) if is_of_another_boot(lease.sent, clock::now()) => {
            Verdict::Expired("the lease dates from before the last reboot".to_owned(), lease.postmaster)
        }
        Ok(lease) if now < lease.fence_at => Verdict::Valid(lease),
        Ok(lease) => {
            let epoch = lease.epoch.map_or_else(|| "?".to_owned(), |epoch| epoch.to_string());
            let why = format!("the lease of epoch {epoch} was not renewed in time");
            match lease.postmaster {
                Some(postmaster) if now < lease.kill_at && !postmaster.is_exiting() => {
                    Verdict::Resumable(why, postmaster)
                }
                recorded => Verdict::Expired(why, recorded),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn a_lease_that_was_renewed_while_the_guard_stalled_is_valid() {
        let Instant(sent) = clock::now();
        let file = format!(r#"{{"fence_at": {}, "lease": {{"sent": {sent}}}}}"#, sent + 5000);
        assert!(matches!(judge(&Ok(Some(file.into_bytes())), &mut None, Instant(sent - 100)), Verdict::Valid(_)));
    }

    #[test]
    fn released_command_line() {
        pgha_interface::check("pgha-guard-cli", pgha_interface::command_line(super::Cli::command()));
    }
}
