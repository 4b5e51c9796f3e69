//! `pgha-guard`, the dead-man's switch: a process of its own that kills Postgres when the lease is over.
//!
//! It depends on nothing but the lease file and the clock. An agent that hangs, crashes or is stopped leaves Postgres
//! running only until the lease ends; this is what ends it. It decides nothing: it compares two numbers.

mod strays;

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use pgha_core::config::Config;
use pgha_core::types::time::{Instant, Millis};
use pgha_host::lease_file::{Guarded, LeaseFile, is_of_another_boot};
use pgha_host::postmaster::Postmaster;
use pgha_host::{clock, heartbeat, program};

use crate::strays::{Look, Strays};

/// Fences PostgreSQL if the leader lease expires and the agent has not stopped it.
///
/// Runs as the systemd service pgha-guard and reads the configuration of pgha-agent.
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    /// Configuration file of the agent.
    #[arg(long, default_value = "/etc/pgha/agent.toml")]
    config: PathBuf,
}

/// How often where a Postgres may appear that nobody has told of: a start that was ordered in time may come late.
const ALERT: Millis = Millis(100);

/// How often where there has been no lease for [`LATE`], and what runs is marked as a standby.
const QUIET: Millis = Millis(500);

/// No order that was given under a lease is carried out so long after it.
const LATE: Millis = Millis(60_000);

/// What the lease file says.
enum Verdict {
    NoLease,
    /// Until then at least; of the Postgres that the agent knows, if it runs.
    Holds(Instant, bool),
    /// Why, and the Postgres that it names.
    Over(String, Option<Postmaster>),
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    program::with_config(&cli.config, |config| watch(&config))
}

/// Watches until the process is ended. Nothing here waits for a disk.
fn watch(config: &Config) -> anyhow::Result<()> {
    program::log(&[]);
    program::lock_memory();
    let lease_file = LeaseFile::in_dir(&config.run_dir);
    let patience = Duration::from_millis(config.timing().stop_budget.0 / 2);
    let strays = Strays::begin(lease_file.clone(), config.postgres.data_dir.clone(), patience)
        .context("cannot start a thread")?;
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    tracing::info!(lease_file = %config.run_dir.display(), "pgha-guard started");
    let mut beat = Instant(0);
    let mut known = None;
    // One may have ended just before.
    let mut leased = clock::now();
    loop {
        let now = clock::now();
        let read = lease_file.read();
        let verdict = judge(&read, &mut known, now);
        if !matches!(verdict, Verdict::NoLease) {
            leased = now;
        }
        let next = match verdict {
            Verdict::Holds(end, true) => end.min(now + heartbeat::INTERVAL),
            Verdict::Holds(end, false) => end.min(now + ALERT),
            Verdict::NoLease => {
                strays.look(Look { judged: Ok(None), why: "it accepts writes without a lease".to_owned() });
                now + if strays.is_standby() && now.since(leased) > LATE { QUIET } else { ALERT }
            }
            Verdict::Over(why, recorded) => {
                if let Some(postmaster) = recorded.filter(|postmaster| postmaster.is_alive()) {
                    tracing::error!(%why, "killing PostgreSQL");
                    postmaster.kill_for_certain(patience);
                }
                strays.look(Look { judged: read.map_err(drop), why });
                now + ALERT
            }
        };
        // A look that hangs is none.
        if now.since(beat) >= heartbeat::INTERVAL && !strays.hangs(now) {
            if let Err(error) = heartbeat::give(&config.run_dir, now) {
                tracing::error!(%error, "cannot write the heartbeat file for the agent; still watching the lease");
            }
            beat = now;
        }
        clock::sleep_until(next);
    }
}

/// Where the file cannot be read, for want of memory say, the lease that was last read counts until it ends.
fn judge(file: &io::Result<Option<Vec<u8>>>, known: &mut Option<Guarded>, now: Instant) -> Verdict {
    let read = match file {
        Ok(None) => {
            *known = None;
            return Verdict::NoLease;
        }
        Ok(Some(bytes)) => Guarded::parse(bytes).inspect(|lease| *known = Some(*lease)),
        Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
    };
    match read.or_else(|error| known.filter(|lease| now < lease.fence_at).ok_or(error)) {
        Err(error) => Verdict::Over(format!("the lease file cannot be read: {error}"), None),
        Ok(lease) if is_of_another_boot(lease.sent, now) => {
            Verdict::Over("the lease dates from before the last reboot".to_owned(), lease.postmaster)
        }
        Ok(lease) if now < lease.fence_at => {
            Verdict::Holds(lease.fence_at, lease.postmaster.is_some_and(Postmaster::is_alive))
        }
        Ok(lease) => {
            let epoch = lease.epoch.map_or_else(|| "?".to_owned(), |epoch| epoch.to_string());
            Verdict::Over(format!("the lease of epoch {epoch} was not renewed in time"), lease.postmaster)
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn released_command_line() {
        pgha_interface::check("pgha-guard-cli", pgha_interface::command_line(super::Cli::command()));
    }
}
