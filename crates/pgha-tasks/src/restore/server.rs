//! Configures, starts and stops the copy's PostgreSQL.
//!
//! Its configuration is outside its data directory, so nothing of it remains when the copy becomes the member's data.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use pgha_core::config::Config;
use pgha_core::restore::{Purpose, Target, format_time};
use pgha_core::types::lsn::{Segment, Timeline};
use pgha_host::postmaster::Postmaster;
use pgha_host::{files, version};
use pgha_postgres::archive::info::Pgbackrest;
use pgha_postgres::archive::usable::{self, Usable};
use pgha_postgres::client::connection::Connection;
use pgha_postgres::datadir::{auto_conf, control};
use pgha_postgres::process::scratch;
use serde::de::DeserializeOwned;
use tokio::process::Child;

use super::layout;
use super::store::Record;

/// How often the server is looked at.
pub(super) const POLL: Duration = Duration::from_millis(50);

/// Timeout of a query.
pub(super) const ANSWER: Duration = Duration::from_secs(30);

/// The file in which `restore_command` notes each request with its exit status, or with [`CLOSED`].
pub(super) const FETCHED: &str = "fetched";

/// While this file exists, `restore_command` fetches nothing. A restart then ends at the same record.
pub(super) const CLOSED: &str = "closed";

/// Besides those of every scratch server.
const SETTINGS: [(&str, &str); 9] = [
    // For a copy that has left recovery.
    ("default_transaction_read_only", "on"),
    ("hot_standby", "on"),
    // Paused recovery never releases its locks.
    ("lock_timeout", "10s"),
    // The default syncs each file at every start.
    ("recovery_init_sync_method", "syncfs"),
    ("recovery_target_action", "pause"),
    ("restore_command", "sh ../fetch.sh %f \"%p\""),
    // For a server that has started without the library.
    ("timescaledb.max_background_workers", "0"),
    // The first segment of a new timeline is archived only when the copy is the primary.
    ("wal_keep_size", "64MB"),
    ("wal_retrieve_retry_interval", "100ms"),
];

/// Settings that a promotion writes to the WAL, so they must be the cluster's.
const INHERITED: [&str; 3] = ["track_commit_timestamp", "wal_level", "wal_log_hints"];

/// Preloaded libraries without which tables cannot be read. Others, such as `pg_cron`, may start jobs.
const STORAGE_LIBRARIES: [&str; 4] = ["citus_columnar", "orioledb", "pg_tde", "timescaledb"];

/// The member's configuration, as if the copy were its PostgreSQL.
pub(super) fn as_member(config: &Config) -> Config {
    let mut copy = config.clone();
    copy.postgres.data_dir = layout::data(config);
    copy.postgres.socket_dir = layout::root(config);
    copy
}

pub(super) fn connect(config: &Config) -> Connection {
    Connection::new(&as_member(config), ANSWER)
}

pub(super) fn connect_to(config: &Config, database: &str) -> Connection {
    Connection::to(&as_member(config), database, ANSWER)
}

/// Runs a query that returns one JSON value.
pub(super) async fn json<T: DeserializeOwned>(connection: &mut Connection, query: &str) -> anyhow::Result<T> {
    Ok(serde_json::from_str(&connection.text(query).await?.unwrap_or_default())?)
}

/// Starts it. If it has a `standby.signal`, it recovers along `timeline` to the record's target, or to the end of its WAL.
pub(super) async fn start(
    config: &Config,
    record: &Record,
    timeline: Timeline,
    has_target: bool,
) -> anyhow::Result<Child> {
    let (root, data, server) = (layout::root(config), layout::data(config), as_member(config));
    let mut settings = inherited(config);
    settings.extend(SETTINGS.map(|(name, value)| (name, value.to_owned())));
    settings.extend(floors(config).await?.into_iter().map(|(name, value)| (name, value.to_string())));
    settings.extend([
        ("fsync", (record.state.purpose == Purpose::Restore).to_string()),
        ("hba_file", root.join("pg_hba.conf").display().to_string()),
        ("ident_file", root.join("pg_ident.conf").display().to_string()),
        (
            "recovery_target_inclusive",
            (!record.state.plan.request.exclusive && record.stop_before.is_none()).to_string(),
        ),
        ("recovery_target_timeline", timeline.to_string()),
    ]);
    settings.extend(target(record).filter(|_| has_target));
    let settings = scratch::configuration(&server, settings.iter().map(|(name, value)| (*name, value.as_str())));
    let fetch = [stop_at_gap(config, record).await?, Box::pin(fetch_script(config, record)).await?].concat();
    let files = [("postgresql.conf", &*settings), ("pg_hba.conf", scratch::HBA), ("fetch.sh", &fetch)];
    for (name, text) in files.into_iter().chain([("pg_ident.conf", ""), (FETCHED, "")]) {
        fs::write(root.join(name), text).with_context(|| format!("cannot write {name} in {}", root.display()))?;
    }
    scratch::lock_tablespaces(&data, !record.state.plan.request.in_place)?;
    // After a crash, another process may have the number that these files name.
    files::remove(&data.join("postmaster.pid"))?;
    files::remove(&root.join(format!(".s.PGSQL.{}.lock", config.postgres.port)))?;
    scratch::spawn(&server, Some(&root.join("postgresql.conf")), &log_file(config))
}

fn target(record: &Record) -> Option<(&'static str, String)> {
    if let Some(lsn) = record.stop_before {
        return Some(("recovery_target_lsn", lsn.to_string()));
    }
    Some(match &record.state.plan.request.target {
        Target::Time(at) => ("recovery_target_time", format_time(*at)),
        Target::Lsn(lsn) => ("recovery_target_lsn", lsn.to_string()),
        Target::Xid(xid) => ("recovery_target_xid", xid.to_string()),
        Target::Name(name) => ("recovery_target_name", name.clone()),
        Target::Latest => ("recovery_target_name", record.point.as_ref()?.name.clone()),
    })
}

/// From the member's configuration, or from that in the backup if the member has no data of that version.
fn inherited(config: &Config) -> BTreeMap<&'static str, String> {
    let (own, copy) = (config.postgres.data_dir.clone(), layout::data(config));
    let directory = if own.join("postgresql.conf").exists() && !has_other_version(config) { own } else { copy };
    let texts = ["postgresql.base.conf", "postgresql.conf", auto_conf::FILE]
        .map(|name| fs::read_to_string(directory.join(name)));
    let mut all: BTreeMap<_, _> = texts.iter().flatten().flat_map(|text| auto_conf::settings(text)).collect();
    let preloaded = all.remove("shared_preload_libraries").unwrap_or_default();
    let libraries: Vec<_> = STORAGE_LIBRARIES.into_iter().filter(|library| preloaded.contains(library)).collect();
    let inherited = INHERITED.into_iter().filter_map(|name| Some((name, all.remove(name)?)));
    inherited.chain([("shared_preload_libraries", libraries.join(","))]).collect()
}

/// Whether the member's data has another major version than the copy.
fn has_other_version(config: &Config) -> bool {
    version::other_in(&config.postgres.data_dir, config.postgres.version).is_some()
}

/// The values of `max_connections` and the like that recovery demands. The member's save a restart if they were raised.
pub(super) async fn floors(config: &Config) -> anyhow::Result<BTreeMap<&'static str, u64>> {
    let mut floors = control::floors(&config.postgres.bin_dir, &layout::data(config)).await?;
    if has_other_version(config) {
        return Ok(floors);
    }
    for (name, own) in control::floors(&config.postgres.bin_dir, &config.postgres.data_dir).await.unwrap_or_default() {
        floors.entry(name).and_modify(|floor| *floor = own.max(*floor));
    }
    Ok(floors)
}

/// The start of the script. If the other site was promoted at the gap, recovery would continue with this site's diverged WAL.
async fn stop_at_gap(config: &Config, record: &Record) -> anyhow::Result<String> {
    let route = &record.state.plan.route;
    if config.site.is_none() || !route.ends_at_gap {
        return Ok(String::new());
    }
    let (_, size) = control::read(&config.postgres.bin_dir, &layout::data(config), ANSWER).await?;
    let first = Segment::of(Timeline(0), route.wal_end, size);
    Ok(format!(
        "[ -e ../{CLOSED} ] || [ ${{#1}} != 24 ] || [ $((0x${{1#????????}})) -lt $((0x{first})) ] || \
         {{ echo \"$1 1\" >> ../{FETCHED}; exit 1; }}\n"
    ))
}

/// Runs in the copy's data directory, with the name of a WAL file and the path to put it at.
async fn fetch_script(config: &Config, record: &Record) -> anyhow::Result<String> {
    let repository = record.state.tested_repository();
    let repo = repository.map(|number| format!(" --repo={number}")).unwrap_or_default();
    let (pgbackrest, root) = (Pgbackrest::of(config)?, layout::root(config));
    // The member's agent may be stopped, so the copy finds out itself which repositories are down.
    let mut choices = usable::configured(pgbackrest.config);
    if repository.is_some() || choices.len() == 1 {
        choices.clear();
    }
    // However slow it is, it may be the only one that reaches back far enough.
    choices.remove(&record.state.plan.route.backup.repository);
    let usable = Usable { config: pgbackrest.config, directory: &root };
    usable.skip(&usable::find_unusable(pgbackrest, choices, None).await)?;
    let (stanza, file) = (pgbackrest.stanza, usable.current());
    let word = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    let (file, data) = (word(&file.to_string_lossy()), word(&layout::data(config).to_string_lossy()));
    Ok(format!(
        "[ ! -e ../{CLOSED} ] || {{ echo \"$1 {CLOSED}\" >> ../{FETCHED}; exit 1; }}\n\
         pgbackrest --config={file} --stanza={} --pg1-path={data}{repo} --no-archive-async archive-get \"$1\" \"$2\" >&2\n\
         status=$?\n\
         echo \"$1 $status\" >> ../{FETCHED}\n\
         [ $status = 0 ]\n",
        word(stanza)
    ))
}

pub(super) fn is_open(config: &Config) -> bool {
    scratch::is_open(&layout::data(config))
}

pub(super) fn is_running(config: &Config) -> bool {
    Postmaster::find(&layout::data(config)).is_some()
}

/// Waits until a server that has just been started accepts connections.
pub(super) async fn await_open(config: &Config, child: &mut Child) -> anyhow::Result<()> {
    ensure!(scratch::opens(&layout::data(config), child).await?, why_stopped(config));
    Ok(())
}

/// Ends recovery. It first replays what is left up to the target.
pub(super) async fn promote(config: &Config) -> anyhow::Result<()> {
    let mut connection = connect(config);
    connection.execute("SELECT pg_promote(wait => false) WHERE pg_is_in_recovery()", ANSWER).await?;
    while connection.text("SELECT pg_is_in_recovery()").await.ok().flatten().as_deref() != Some("f") {
        if !is_running(config) {
            bail!(why_stopped(config));
        }
        tokio::time::sleep(POLL / 5).await;
    }
    Ok(())
}

/// A fast shutdown, if it runs.
pub(super) async fn stop(config: &Config) -> anyhow::Result<()> {
    let Some(postmaster) = Postmaster::find(&layout::data(config)) else { return Ok(()) };
    postmaster.stop_fast()?;
    while postmaster.is_alive() {
        tokio::time::sleep(POLL / 5).await;
    }
    Ok(())
}

/// Ends all processes that work on the copy's files, also those that a killed worker has left.
pub(super) async fn kill(config: &Config) -> anyhow::Result<()> {
    let data = layout::data(config);
    let kill = move || Postmaster::kill_all(&Postmaster::working_in(&data), scratch::EXIT, || false);
    ensure!(tokio::task::spawn_blocking(kill).await?, "the processes of the copy on {} do not exit", config.name);
    // Its helper processes continue until they have restored a whole file or bundle.
    scratch::end_processes(config, &layout::root(config), &["pgbackrest"]).await
}

fn log_file(config: &Config) -> PathBuf {
    layout::root(config).join("postgres.log")
}

/// The end of the log since the last start.
pub(super) fn log(config: &Config) -> String {
    scratch::tail(&log_file(config), 1 << 16)
}

/// The last error in the log.
pub(super) fn why_stopped(config: &Config) -> String {
    let log = log(config);
    let mut errors = log.lines().rev().filter_map(|line| line.split_once("FATAL:  ").or(line.split_once("PANIC:  ")));
    let is_of_client =
        |text: &str| text.starts_with("the database system") || text.starts_with("terminating connection");
    let why = errors.find(|(_, text)| !is_of_client(text)).map(|(_, text)| text).or(log.lines().last());
    format!("the copy's PostgreSQL on {} has stopped: {}", config.name, why.unwrap_or("it logged nothing"))
}
