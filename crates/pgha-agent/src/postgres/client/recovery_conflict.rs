//! Recovery conflicts: the replay of a standby waits for a client session that reads what the WAL removes, or has locked what it
//! changes. Postgres lets the session go on for `max_standby_streaming_delay`, or for ever. A failover does not wait for that.

use super::heartbeat::{Connection, QueryError};

// Postgres does not tell which session it is (`pg_blocking_pids` knows nothing of the startup process): one in a transaction.
const END: &str = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_get_activity(NULL)
 WHERE xact_start IS NOT NULL AND application_name <> 'pgha'";

/// Ends every session that may be the one.
pub(crate) async fn end(connection: &mut Connection) -> Result<(), QueryError> {
    let sessions = connection.text(END).await?.unwrap_or_default();
    tracing::warn!(
        sessions,
        "a recovery conflict delays the failover; terminated all sessions with an open transaction"
    );
    Ok(())
}
