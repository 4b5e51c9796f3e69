//! What the queries of this folder share.

use std::time::Duration;

use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use serde::de::DeserializeOwned;

/// For a connection that is not kept. The server ends a statement much sooner, but not a login that waits for a lock, as on the
/// template of `CREATE DATABASE`: each abandoned one would occupy a connection slot.
pub(super) const PATIENCE: Duration = Duration::from_hours(24);

/// The result of a query that returns one JSON value.
pub(super) async fn json<T: DeserializeOwned>(connection: &mut Connection, sql: &str) -> Result<T, QueryError> {
    let text = connection.text(sql).await?.unwrap_or_else(|| "null".to_owned());
    serde_json::from_str(&text).map_err(|_| QueryError::Unexpected("JSON"))
}

/// Text with names that users have chosen, for logs and terminals.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
