//! Waits until a standby has replayed what its primary has written so far.

use std::time::Duration;

use pgha_core::types::lsn::Lsn;

use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::output::event::Failure;

const LIMIT: Duration = Duration::from_secs(120);

/// The primary's WAL flush location.
pub(crate) async fn flushed(psql: &Psql, primary: &Remote<'_>, step: &str) -> Result<Lsn, Failure> {
    let text = psql.run(primary, step, "SELECT pg_current_wal_flush_lsn();").await?;
    text.trim().parse().map_err(|_| primary.failure(step, format!("unexpected output of psql: {text}")))
}

/// Returns at once on a primary.
pub(crate) async fn wait(psql: Psql, standby: &Remote<'_>, step: &str, lsn: Lsn) -> Result<(), Failure> {
    let sql = format!(
        "SET statement_timeout = '{}s'; DO $$ BEGIN \
         WHILE pg_is_in_recovery() AND pg_last_wal_replay_lsn() < '{lsn}' LOOP PERFORM pg_sleep(0.05); COMMIT; \
         END LOOP; END $$;",
        LIMIT.as_secs()
    );
    psql.timeout(2 * LIMIT).run(standby, step, &sql).await.map(drop)
}
