//! What the queries of this folder share.

use std::time::Duration;

use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use serde::de::DeserializeOwned;

/// For a connection that is not kept. The server ends a statement much sooner, but not a login that waits for a lock, as on the
/// template of `CREATE DATABASE`: each abandoned one would occupy a connection slot.
pub(super) const PATIENCE: Duration = Duration::from_hours(24);

/// A promotion changes the timeline, and a crash the time of the reset. It fails on a standby, whose counters mean nothing.
pub(super) const ERA: &str = "json_build_object(
    'id', left(pg_walfile_name(pg_current_wal_lsn()), 8) || ' ' || pg_stat_get_bgwriter_stat_reset_time(),
    'since', floor(extract(epoch FROM now()))::bigint)";

/// The result of a query that returns one JSON value.
pub(super) async fn json<T: DeserializeOwned>(connection: &mut Connection, sql: &str) -> Result<T, QueryError> {
    let text = connection.text(sql).await?.unwrap_or_else(|| "null".to_owned());
    serde_json::from_str(&text).map_err(|_| QueryError::Unexpected("JSON"))
}

/// Text with names that users have chosen, for logs and terminals.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
