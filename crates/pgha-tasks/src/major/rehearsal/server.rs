//! Configures, starts and stops the rehearsal's servers. Each is described like a member's, by a [`Config`].

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use pgha_core::config::Config;
use pgha_core::postgres::parameters::owned;
use pgha_core::postgres::version::PgVersion;
use pgha_host::files;
use pgha_host::postmaster::Postmaster;
use pgha_postgres::config::files::{BASE, HEADER};
use pgha_postgres::datadir::auto_conf;
use pgha_postgres::process::scratch;
use tokio::process::Child;

use super::copy;
use crate::major::concerns::settings::{Setting, Source};

/// Besides those of every scratch server.
const SETTINGS: [(&str, &str); 11] = [
    // The unit's sandbox forbids executable memory.
    ("jit", "off"),
    ("log_destination", "stderr"),
    ("logging_collector", "off"),
    ("maintenance_work_mem", "128MB"),
    // The library is beside the copy, whose file system may be mounted `noexec`.
    ("max_worker_processes", "0"),
    ("min_dynamic_shared_memory", "0"),
    ("restart_after_crash", "off"),
    ("ssl", "off"),
    ("wal_buffers", "-1"),
    ("wal_keep_size", "0"),
    ("wal_log_hints", "on"),
];

/// The member's configuration, with no directory that the member uses.
pub(super) fn describe(member: &Config, version: PgVersion, bin_dir: &Path, data_dir: PathBuf) -> Config {
    let (mut server, root) = (member.clone(), copy::root(member));
    (server.state_dir, server.run_dir, server.archive) = (root.clone(), root.clone(), None);
    let postgres = &mut server.postgres;
    (postgres.version, postgres.bin_dir, postgres.data_dir) = (version, bin_dir.to_owned(), data_dir);
    (postgres.socket_dir, postgres.wal_dir, postgres.tablespaces) = (root, None, Vec::new());
    server
}

/// Replaces the files in the data directory, so that the servers of `pg_upgrade` are isolated too. The parameters that
/// pgha owns are left out: they name the member's directories, archive and upstream.
pub(super) fn configure(server: &Config, settings: &[Setting]) -> anyhow::Result<()> {
    let own = settings.iter().filter(|it| matches!(it.source, Source::File(_)) && owned(&it.name).is_none());
    let lines = scratch::configuration(server, own.map(|it| (&*it.name, &*it.value)).chain(SETTINGS));
    let main = format!("{HEADER}{lines}");
    for (name, text) in [("postgresql.conf", &*main), (BASE, ""), (auto_conf::FILE, ""), ("pg_hba.conf", scratch::HBA)]
    {
        let path = server.postgres.data_dir.join(name);
        files::replace(&path, text.as_bytes()).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Returns when it accepts connections.
pub(super) async fn start(server: &Config) -> anyhow::Result<Child> {
    let mut child = scratch::spawn(server, None, &log(server))?;
    ensure!(scratch::opens(&server.postgres.data_dir, &mut child).await?, why_stopped(server));
    Ok(child)
}

pub(super) async fn stop(server: &Config, mut child: Child) -> anyhow::Result<()> {
    Postmaster::find(&server.postgres.data_dir).with_context(|| why_stopped(server))?.stop_fast()?;
    ensure!(child.wait().await?.success(), why_stopped(server));
    Ok(())
}

fn log(server: &Config) -> PathBuf {
    server.postgres.data_dir.with_added_extension("log")
}

/// The line before the error may name an invalid parameter, and the one after it has a hint or the WAL record.
fn why_stopped(server: &Config) -> String {
    let log = scratch::tail(&log(server), 1 << 16);
    if log.contains("for Tablespace/CREATE") {
        return copy::NEW_TABLESPACE.to_owned();
    }
    let lines: Vec<&str> = log.lines().map(str::trim).collect();
    let error = lines.iter().rposition(|line| line.contains("FATAL:  ") || line.contains("PANIC:  "));
    let around: Vec<_> = lines.iter().copied().skip(error.unwrap_or(lines.len()).saturating_sub(1)).take(3).collect();
    format!("the copy's PostgreSQL {} on {} has stopped: {}", server.postgres.version, server.name, around.join(" "))
}
