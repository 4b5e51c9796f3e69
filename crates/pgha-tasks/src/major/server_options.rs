//! The settings of the two servers that `pg_upgrade` starts.
//!
//! Options pass through two shells, so they have only fixed words and numbers. All else is in files in the working directory.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use pgha_core::config::Postgres;
use pgha_core::postgres::version::PgVersion;
use pgha_postgres::config::files::BASE;
use pgha_postgres::datadir::auto_conf;
use pgha_postgres::datadir::control::ControlData;
use pgha_postgres::datadir::line;
use pgha_postgres::process::scratch;
use pgha_postgres::system::file::{at, found};

use super::manifest::Listing;

/// They override `ALTER SYSTEM`. A background worker could change tables that the standbys have in their final state.
/// `archive_mode` stays, so that the old cluster's WAL is archived after a cancellation.
const ISOLATED: &str = "-c hba_file=hba.conf -c ident_file=ident.conf -c ssl=off -c archive_command= -c archive_library= \
    -c synchronous_standby_names= -c max_worker_processes=0 -c max_logical_replication_workers=0 -c shared_buffers=128MB \
    -c huge_pages=off -c logging_collector=off -c log_destination=stderr -c log_statement=none -c lc_messages=C";

/// They spare work whose result is discarded: the entries of `pg_stat_statements`, a log of all statements, and the statistics of
/// the empty cluster.
const FAST: &str = "-c compute_query_id=off -c log_min_duration_statement=-1 -c default_statistics_target=1";

/// Both servers keep these values of the old control file, because a standby cannot replay WAL with higher limits.
const RECORDED: [(&str, &str); 7] = [
    ("wal_level setting", "wal_level"),
    ("wal_log_hints setting", "wal_log_hints"),
    ("track_commit_timestamp setting", "track_commit_timestamp"),
    ("max_connections setting", "max_connections"),
    ("max_wal_senders setting", "max_wal_senders"),
    ("max_prepared_xacts setting", "max_prepared_transactions"),
    ("max_locks_per_xact setting", "max_locks_per_transaction"),
];

/// What the new server needs to restore the schema and the slots, besides the parameters of extensions.
const INHERITED: [&str; 5] = [
    "shared_preload_libraries",
    "dynamic_library_path",
    "output_plugin_libraries",
    "max_replication_slots",
    "max_stack_depth",
];

/// Writes the files into `work`, and returns the arguments for `pg_upgrade`.
pub(super) async fn prepare(
    member: &Postgres,
    old_data: &Path,
    to: PgVersion,
    new_data: &Path,
    work: &Path,
) -> anyhow::Result<[String; 2]> {
    write_files(&member.data_dir, to, new_data, work)?;
    let control = ControlData::read(&member.bin_dir, old_data).await?;
    let mut common = format!("{ISOLATED} {FAST}");
    for (label, name) in RECORDED {
        common.push_str(&format!(" -c {name}={}", control.field::<String>(label)?));
    }
    // `pg_dump` locks all tables. Unused autovacuum workers enlarge the lock table, and are not in the control file.
    let files = Listing::of_databases(old_data, member.version)?.files.len();
    let workers = (files / control.field::<usize>("max_locks_per_xact setting")?.max(1)).clamp(64, 10_000);
    Ok([("old", member.version), ("new", to)].map(|(side, version)| {
        // A login trigger would write to the linked tables on the primary only.
        let triggers = if version.has_login_triggers() { " -c event_triggers=off" } else { "" };
        format!(
            "--{side}-options=-c config_file={side}.conf {common}{triggers} -c {}={workers}",
            version.autovacuum_slots_parameter()
        )
    }))
}

fn write_files(member_data: &Path, to: PgVersion, new_data: &Path, work: &Path) -> io::Result<()> {
    let mut settings = BTreeMap::new();
    for path in [BASE, "postgresql.conf", auto_conf::FILE].map(|name| member_data.join(name)) {
        let text = found(fs::read(&path)).map_err(at(&path))?.unwrap_or_default();
        settings.extend(auto_conf::settings(&String::from_utf8_lossy(&text)));
    }
    // PostgreSQL 17.0 to 17.5 refuse to start for an upgrade if any file sets `max_slot_wal_keep_size`.
    let omitted = ["max_slot_wal_keep_size", "data_directory", "external_pid_file"];
    settings.retain(|name, _| !name.starts_with("include") && !omitted.contains(&name.as_str()));
    fs::write(work.join("old.conf"), line::lines(&settings))?;
    settings.retain(|name, _| name.contains('.') || INHERITED.contains(&name.as_str()));
    if let Some(slots) = settings.get("max_replication_slots").filter(|_| to.has_replication_origin_limit()) {
        settings.insert("max_active_replication_origins".to_owned(), slots.clone());
    }
    let from_initdb = fs::read_to_string(new_data.join("postgresql.conf")).map_err(at(new_data))?;
    fs::write(work.join("new.conf"), from_initdb + &line::lines(&settings))?;
    fs::write(work.join("hba.conf"), scratch::HBA)?;
    fs::write(work.join("ident.conf"), "")
}
