//! Proves that logical consumers have confirmed the last write, which `pg_upgrade` does only from PostgreSQL 17 on.
//!
//! Earlier versions do not save a slot's confirmed position at a shutdown, and a walsender exits in the same way whether its
//! consumer has finished or disconnected. So writes end first, under a smart shutdown, while the positions can still be queried.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use pgha_core::config::Config;
use pgha_core::types::lsn::Lsn;
use pgha_core::types::name::SlotName;
use pgha_host::postmaster::Postmaster;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::connector::TEMPLATE;
use pgha_postgres::datadir::slots;
use pgha_postgres::system::wait::Wait;
use serde::Deserialize;

use super::job;

/// For the sessions to exit, and for each statement.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A subscriber confirms within this time. Other consumers do so only when the shutdown requests it.
const UNREQUESTED: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Terminates the sessions that could write, including background workers. The library lets no new worker start.
const SAMPLE: &str = "
SELECT json_build_object(
    'sessions', (SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
                  WHERE datid IS NOT NULL AND backend_type <> 'walsender'
                    AND (application_name, usename) IS DISTINCT FROM ('pgha', session_user)),
    'next_xid', pg_snapshot_xmax(pg_current_snapshot())::text::numeric,
    'inserted', pg_current_wal_insert_lsn() - '0/0',
    'confirmed', (SELECT coalesce(json_object_agg(slot_name, confirmed_flush_lsn - '0/0'), '{}')
                    FROM pg_replication_slots WHERE confirmed_flush_lsn IS NOT NULL))";

#[derive(Debug, Deserialize)]
struct Sample {
    sessions: u64,
    next_xid: u64,
    inserted: Lsn,
    confirmed: BTreeMap<SlotName, Lsn>,
}

/// A smart shutdown. It becomes a fast one when dropped, because the server would refuse connections forever.
#[derive(Debug)]
struct Shutdown {
    postmaster: Postmaster,
    /// It keeps the server running.
    session: Connection,
}

impl Drop for Shutdown {
    fn drop(&mut self) {
        if self.postmaster.is_alive() {
            // It may have exited meanwhile.
            let _ = self.postmaster.stop_fast();
        }
    }
}

#[derive(Debug)]
pub struct LastWrite {
    end: Lsn,
    next_xid: u64,
    unconfirmed: BTreeSet<SlotName>,
    _shutdown: Shutdown,
}

impl LastWrite {
    /// The caller must complete the shutdown, also after an error.
    pub(super) async fn find(
        config: &Config,
        postmaster: Postmaster,
        mut unconfirmed: BTreeSet<SlotName>,
    ) -> anyhow::Result<Self> {
        let mut shutdown = Shutdown { postmaster, session: Connection::to(config, TEMPLATE, TIMEOUT) };
        let session = &mut shutdown.session;
        session.ready().await.context("cannot connect to check the logical slots")?;
        postmaster.stop_smart().context("cannot signal PostgreSQL")?;
        let (begun, mut quiet) = (Instant::now(), None::<Sample>);
        let wait = Wait::until(begun + TIMEOUT, POLL_INTERVAL);
        let (first, last) = loop {
            let text = session.text(SAMPLE).await.context("cannot query the logical slots")?;
            let sample: Sample = serde_json::from_str(&text.unwrap_or_default())?;
            // The first of the samples that show no session and no new transaction.
            quiet = match quiet {
                _ if sample.sessions > 0 => None,
                Some(first) if first.next_xid == sample.next_xid => {
                    let is_confirmed = unconfirmed.iter().all(|slot| sample.has_confirmed(slot, first.inserted));
                    if is_confirmed || begun.elapsed() >= UNREQUESTED {
                        break (first, sample);
                    }
                    Some(first)
                }
                _ => Some(sample),
            };
            ensure!(wait.again().await, "the sessions have not exited within {TIMEOUT:?}");
        };
        unconfirmed.retain(|slot| !last.has_confirmed(slot, first.inserted));
        if !unconfirmed.is_empty() {
            // It logs the running transactions. A slot is saved when its consumer confirms that record, because `restart_lsn`
            // advances (`LogicalConfirmReceivedLocation`).
            session.execute("SET statement_timeout = 0; CHECKPOINT", TIMEOUT).await.context("CHECKPOINT failed")?;
        }
        Ok(Self { end: first.inserted, next_xid: first.next_xid, unconfirmed, _shutdown: shutdown })
    }

    /// Runs after the shutdown.
    pub async fn ensure_confirmed(&self, config: &Config) -> anyhow::Result<()> {
        let postgres = &config.postgres;
        let saved = slots::confirmed(&postgres.data_dir);
        if let Some(slot) = self.unconfirmed.iter().find(|slot| saved.get(*slot).is_none_or(|lsn| *lsn < self.end)) {
            bail!(
                "the consumer of the logical slot {slot} has not confirmed the last changes; check that it stays connected, and \
                 upgrade again"
            );
        }
        let next = job::control_field(&postgres.bin_dir, &postgres.data_dir, "Latest checkpoint's NextXID").await?;
        ensure!(
            next == format!("{}:{}", self.next_xid >> 32, self.next_xid & u64::from(u32::MAX)),
            "a background worker began a transaction during the shutdown, which logical consumers may have missed; upgrade again"
        );
        Ok(())
    }
}

impl Sample {
    fn has_confirmed(&self, slot: &SlotName, end: Lsn) -> bool {
        self.confirmed.get(slot).is_some_and(|lsn| *lsn >= end)
    }
}
