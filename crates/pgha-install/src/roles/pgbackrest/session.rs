//! The settings of pgBackRest's database sessions.

use pgha_core::postgres::version::PgVersion;

/// A line of a systemd environment file. A backup waits for a checkpoint and then leaves its session idle for hours, so timeouts
/// that are meant for applications would cancel it. That wait would also lead the list of the costliest statements.
pub(super) fn environment(version: PgVersion) -> String {
    let transaction = if version.has_transaction_timeout() { " -c transaction_timeout=0" } else { "" };
    format!(
        "PGOPTIONS=\"-c statement_timeout=0 -c idle_session_timeout=0 -c pg_stat_statements.track=none{transaction}\""
    )
}
