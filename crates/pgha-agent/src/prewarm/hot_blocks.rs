//! Lists the blocks in the primary's shared buffers.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use pgha_core::config::Config;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use serde::Deserialize;

/// Of more shared buffers than these 16 GB, a list has a sample.
const MOST_BLOCKS: u64 = 1 << 21;

/// A scan writes a little WAL, so it is repeated only after the server has read these 16 MB.
const FEW_READS: u64 = 2048;

/// The pause after a scan is this multiple of its duration.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_AFTER_FAILURE: Duration = Duration::from_mins(5);

/// The server ends a statement much sooner, but not a login that waits for a lock. An abandoned one would keep its slot.
const TIMEOUT: Duration = Duration::from_hours(24);

/// A request waits this long for a scan, and then gets the previous list.
const WAIT: Duration = Duration::from_secs(1);

const COUNTERS: &str = "SELECT (SELECT sum(blks_read)::int8 FROM pg_stat_database) AS reads,
                               pg_size_bytes(current_setting('shared_buffers')) / 8192 AS buffers";

// No event trigger fires, and `pg_stat_statements` gets no entry for each new OID of the function. A major upgrade
// ends all sessions that could write, except those named pgha.
const SESSION: &str = "SET statement_timeout = '2min'; SET work_mem = '128MB'; SET session_replication_role = replica;
                       SET compute_query_id = off; SET log_statement = none; SET log_min_duration_statement = -1;
                       SET application_name = 'pgha prewarm'";

/// The body of `POST /pgha/hot-blocks`.
#[derive(Debug, Deserialize)]
pub(crate) struct HotBlocks {
    /// One of this many buffers is listed.
    pub(super) step: u32,
    pub(super) forks: Vec<Fork>,
}

/// The listed blocks of one fork of a relation, in any order.
#[derive(Debug, Deserialize)]
pub(super) struct Fork {
    pub(super) tablespace: u32,
    pub(super) database: u32,
    pub(super) filenode: u32,
    pub(super) number: usize,
    pub(super) blocks: Vec<u32>,
}

/// Makes the lists, and keeps the last one for all standbys.
#[derive(Debug, Default)]
pub(crate) struct Lister {
    last_scan: tokio::sync::Mutex<LastScan>,
    list: Mutex<Bytes>,
}

#[derive(Debug, Default)]
struct LastScan {
    reads: u64,
    pause_ends: Option<Instant>,
}

impl Lister {
    /// [`HotBlocks`] as JSON; empty if there has been no scan.
    pub(crate) async fn list(self: &Arc<Self>, config: &Config) -> Bytes {
        let (lister, connection) = (self.clone(), Connection::to(config, "postgres", TIMEOUT));
        let refresh = tokio::spawn(async move {
            if let Err(error) = lister.refresh(connection).await {
                tracing::debug!(%error, "cannot check whether the shared buffers have changed");
            }
        });
        let _ = tokio::time::timeout(WAIT, refresh).await;
        self.list.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn refresh(&self, mut connection: Connection) -> Result<(), QueryError> {
        let Ok(mut last) = tokio::time::timeout(WAIT, self.last_scan.lock()).await else { return Ok(()) };
        if last.pause_ends.is_some_and(|end| Instant::now() < end) {
            return Ok(());
        }
        let row = connection.rows(COUNTERS).await?.pop().ok_or(QueryError::Unexpected("counters"))?;
        let number = |name: &str| row.try_get::<_, i64>(name).map(i64::unsigned_abs);
        let (reads, step) = (number("reads")?, number("buffers")?.div_ceil(MOST_BLOCKS));
        if reads.abs_diff(last.reads) < FEW_READS {
            return Ok(());
        }
        connection.execute(SESSION, TIMEOUT).await?;
        let begun = Instant::now();
        let listed = connection.text(&scan(step, reads)).await;
        let mut pause = begun.elapsed() * PAUSE_FACTOR;
        match listed {
            Ok(list) => {
                *self.list.lock().unwrap_or_else(PoisonError::into_inner) = list.unwrap_or_default().into();
                last.reads = reads;
            }
            Err(error) => {
                tracing::warn!(%error, "cannot list the shared buffers with pg_buffercache, so standbys are not prewarmed");
                pause = pause.max(PAUSE_AFTER_FAILURE);
            }
        }
        last.pause_ends = Some(Instant::now() + pause);
        Ok(())
    }
}

/// Uses the library of `pg_buffercache` without its extension. A call in `FROM` would spill all rows to a temporary file.
/// `seed` selects the sample.
fn scan(step: u64, seed: u64) -> String {
    format!(
        "BEGIN;
         CREATE FUNCTION pg_temp.buffers(OUT id int, OUT filenode oid, OUT tablespace oid, OUT database oid, OUT fork int2,
                                         OUT block int8, OUT dirty bool, OUT usage int2, OUT pins int)
           RETURNS SETOF record AS '$libdir/pg_buffercache', 'pg_buffercache_pages' LANGUAGE c;
         SELECT json_build_object('step', {step}, 'forks', json_agg(forks))
           FROM (SELECT (it).tablespace::int8, (it).database::int8, (it).filenode::int8, (it).fork AS number,
                        array_agg((it).block) AS blocks
                   FROM (SELECT pg_temp.buffers() AS it) AS buffers
                  WHERE (it).block IS NOT NULL AND (it).id % {step} = {seed} % {step}
                  GROUP BY 1, 2, 3, 4) AS forks;
         ROLLBACK"
    )
}
