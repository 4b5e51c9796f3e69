//! Checks this member's files in the background, within a CPU budget.

use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};
use nix::unistd::{AccessFlags, access};
use pgha_core::diagnostics::finding::Finding;
use tokio::sync::watch;

use super::obstacle::Obstacle;
use super::scan::{Depth, Scan};
use super::space;
use crate::context::Context;

/// The programs that recovery runs. A running server does not need them, so their absence goes unnoticed.
const PROGRAMS: [&str; 4] = ["postgres", "pg_basebackup", "pg_controldata", "pg_rewind"];

/// The pause after a check.
#[derive(Clone, Copy)]
struct Pause {
    shortest: Duration,
    /// In multiples of the CPU time that the check took.
    factor: u32,
}

/// At most 0.1 % of a core.
const AFTER_TOP_LEVEL: Pause = Pause { shortest: Duration::from_secs(5), factor: 1000 };

/// At most 0.17 %. A rewind or clone runs its own scan, so this one only warns early.
const AFTER_FULL_SCAN: Pause = Pause { shortest: Duration::from_secs(20), factor: 600 };

/// At most 0.67 %, while an operator may be waiting for a finding to be resolved.
const AFTER_FINDING: Pause = Pause { shortest: Duration::from_secs(5), factor: 150 };

/// Runs until the findings have no reader.
pub(super) fn watch(context: &Context, findings: &watch::Sender<Vec<Finding>>) {
    let (mut top, mut deep) = (Vec::new(), Vec::new());
    let (mut top_due, mut deep_due) = (Instant::now(), Instant::now());
    while !findings.is_closed() {
        if Instant::now() >= top_due {
            (top, top_due) = paced(AFTER_TOP_LEVEL, AFTER_TOP_LEVEL, || top_level(context));
            findings.send_replace([&top[..], &deep].concat());
        }
        if Instant::now() >= deep_due {
            (deep, deep_due) = paced(AFTER_FULL_SCAN, AFTER_FINDING, || below(context));
            findings.send_replace([&top[..], &deep].concat());
        }
        std::thread::sleep(top_due.min(deep_due).saturating_duration_since(Instant::now()));
    }
}

/// Runs a check, and returns when it may run again.
fn paced(usual: Pause, after_finding: Pause, check: impl FnOnce() -> Vec<Finding>) -> (Vec<Finding>, Instant) {
    let cpu_time = || clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from);
    let before = cpu_time();
    let found = check();
    let Pause { shortest, factor } = if found.is_empty() { usual } else { after_finding };
    (found, Instant::now() + shortest.max(cpu_time().saturating_sub(before) * factor))
}

fn top_level(context: &Context) -> Vec<Finding> {
    restore_passfile(context);
    let scan = Scan::of(&context.config.postgres.data_dir, Depth::TopLevel, context.config.postgres.version);
    let programs = PROGRAMS.into_iter().map(|name| context.program(name)).filter_map(|path| {
        let problem = format!("cannot be run ({})", access(&path, AccessFlags::X_OK).err()?.desc());
        Some(Finding::FileBlocksRecovery { path: path.display().to_string(), problem })
    });
    scan.obstacles.iter().map(Obstacle::finding).chain(programs).collect()
}

fn below(context: &Context) -> Vec<Finding> {
    let data_dir = &context.config.postgres.data_dir;
    let scan = Scan::of(data_dir, Depth::Full, context.config.postgres.version);
    let mut found: Vec<_> = scan.obstacles.iter().filter(|it| it.is_deep).map(Obstacle::finding).collect();
    // The next clone has to remove what the previous one replaced.
    found.extend(
        Scan::of(&context.old_data_dir(), Depth::Full, context.config.postgres.version)
            .blocking(|it| it.removal)
            .map(Obstacle::finding),
    );
    // A clone that is under way, or not cleaned up yet, occupies the space only for now.
    if !context.leftovers().iter().any(|directory| directory.exists()) {
        let shortage = space::for_clone(data_dir, &scan.bytes);
        found.extend(shortage.map(|it| Finding::NoSpaceForClone { directory: it.directory.display().to_string() }));
    }
    found
}

/// Without the password file, this member cannot reconnect to the primary, rewind or clone.
fn restore_passfile(context: &Context) {
    let path = context.conf.passfile();
    if !matches!(path.try_exists(), Ok(false)) {
        return;
    }
    match context.conf.write_passfile(&context.reloadable.current().secrets) {
        Ok(()) => tracing::warn!(path = %path.display(), "the password file was missing and has been restored"),
        Err(error) => tracing::warn!(path = %path.display(), %error, "cannot restore the missing password file"),
    }
}
