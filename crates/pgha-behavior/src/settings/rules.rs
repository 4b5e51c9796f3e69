//! Which change of a parameter is a difference. Any change is one, unless this file gives a reason.

use pgha_core::postgres::parameters::start::libraries;
use pgha_core::postgres::parameters::{owned, preload};

/// A lower value refuses clients or statements, or weakens a commit.
const AT_LEAST: [&str; 15] = [
    "fsync",
    "full_page_writes",
    "max_active_replication_origins",
    "max_connections",
    "max_locks_per_transaction",
    "max_logical_replication_workers",
    "max_notify_queue_pages",
    "max_pred_locks_per_transaction",
    "max_prepared_transactions",
    "max_replication_slots",
    "max_stack_depth",
    "max_wal_senders",
    "max_worker_processes",
    "synchronous_commit",
    "wal_level",
];

/// The words that those take, in ascending order.
const LEVELS: [&str; 8] = ["off", "local", "remote_write", "on", "remote_apply", "minimal", "replica", "logical"];

/// Clients notice them, unlike the rest of their categories.
const VISIBLE: [&str; 5] = [
    "output_plugin_libraries",
    "ssl_max_protocol_version",
    "ssl_min_protocol_version",
    "temp_file_limit",
    "track_commit_timestamp",
];

/// How the categories of `pg_settings` begin.
const EXEMPT_CATEGORIES: [&str; 11] = [
    // Sizing and planner costs change the speed, not the result.
    "Autovacuum",
    "Query Tuning",
    "Resource Usage",
    "Vacuuming",
    "Write-Ahead Log",
    // Only operators read these.
    "Reporting and Logging",
    "Statistics",
    // pgha manages them.
    "Connections and Authentication / SSL",
    "File Locations",
    "Replication",
    // They belong to the build or to the data.
    "Preset Options",
];

/// How the names of parameters begin.
const EXEMPT_NAMES: [&str; 11] = [
    // They concern only clients that are gone.
    "client_connection_check_interval",
    "tcp_keepalives_",
    // They change the speed, not the result.
    "default_toast_compression",
    "pg_prewarm.",
    "recovery_init_sync_method",
    // Only operators read these.
    "auto_explain.",
    "pg_stat_statements.",
    // They are state, not settings.
    "pgha.",
    "transaction_deferrable",
    "transaction_isolation",
    "transaction_read_only",
];

/// Whether a parameter of this category is compared at all.
pub(super) fn is_compared(name: &str, category: &str) -> bool {
    let is_exempt = owned(name).is_some()
        || EXEMPT_NAMES.iter().any(|start| name.starts_with(start))
        || EXEMPT_CATEGORIES.iter().any(|start| category.starts_with(start));
    !is_exempt || AT_LEAST.contains(&name) || VISIBLE.contains(&name)
}

/// Whether clients keep what they had. Both values are as PostgreSQL shows them.
pub(super) fn is_kept(name: &str, before: &str, after: &str) -> bool {
    match name {
        _ if before == after => true,
        "lc_messages" => is_english(before) && is_english(after),
        // A build that has its own directory has the default in there.
        "krb_server_keyfile" => {
            [before, after].iter().all(|it| it.starts_with("FILE:") && it.ends_with("/etc/krb5.keytab"))
        }
        "timezone" => before.eq_ignore_ascii_case(after),
        _ if AT_LEAST.contains(&name) => rank(before).zip(rank(after)).is_some_and(|(before, after)| before <= after),
        _ if preload::PARAMETERS.contains(&name) => {
            let files = |list| libraries(list).iter().map(|it| preload::file(name, it)).collect::<Vec<_>>();
            // pgha adds that one to every cluster, and its source may lack it.
            files(before).iter().all(|file| file == "pg_stat_statements" || files(after).contains(file))
        }
        _ => false,
    }
}

fn rank(value: &str) -> Option<usize> {
    value.parse().ok().or_else(|| LEVELS.iter().position(|level| *level == value))
}

/// Whether this value of `lc_messages` leaves PostgreSQL's messages untranslated.
pub fn is_english(locale: &str) -> bool {
    let language = locale.split(['_', '.', '-']).next().unwrap_or_default();
    ["", "c", "posix", "en"].iter().any(|it| it.eq_ignore_ascii_case(language))
}
