//! Writes the rows that a restore must bring back, and compares them on all members.

use std::time::Duration;

use anyhow::{Context as _, Result};
use pgha_lab::cluster::{Cluster, DATABASES};
use pgha_lab::sql::Rows;
use pgha_lab::wait::until;

/// Long enough for a rewind or a backup of 2 GB on a busy machine.
pub(super) const LIMIT: Duration = Duration::from_secs(300);

/// A point in time, and what a query returned then.
pub(super) struct Moment {
    pub(super) time: String,
    query: String,
    rows: Rows,
}

impl Moment {
    /// Records the contents of `table`, which has the columns of [`create`].
    pub(super) fn of(cluster: &Cluster<'_>, table: &str) -> Result<Self> {
        Self::of_query(cluster, contents(table))
    }

    pub(super) fn of_query(cluster: &Cluster<'_>, query: String) -> Result<Self> {
        let rows = cluster.balancer.query(&query, LIMIT)?;
        Ok(Self { time: now(cluster)?, query, rows })
    }

    /// The options of a restore to this moment.
    pub(super) fn target(&self) -> [&str; 2] {
        ["--time", &self.time]
    }

    /// Waits until the cluster is healthy and every member has exactly the rows of this moment.
    pub(super) fn await_on_all_members(&self, cluster: &Cluster<'_>) -> Result<()> {
        cluster.await_complete(LIMIT)?;
        for name in DATABASES {
            let server = cluster.balancer.at((cluster.host(name)?.address(), cluster.balancer.address.port()).into());
            until(&format!("the rows of {} on {name}", self.time), LIMIT, || {
                Ok(match server.query(&self.query, LIMIT) {
                    Ok(rows) if rows == self.rows => Ok(()),
                    Ok(rows) => Err(format!("{rows:?} instead of {:?}", self.rows)),
                    Err(error) => Err(error.to_string()),
                })
            })?;
        }
        Ok(())
    }
}

/// Creates a table of 1000 random rows.
pub(super) fn create(cluster: &Cluster<'_>, table: &str) -> Result<()> {
    cluster.write(&format!("CREATE TABLE {table} (value float8); {}", insert(table)))?;
    Ok(())
}

/// A statement that adds 1000 random rows.
pub(super) fn insert(table: &str) -> String {
    format!("INSERT INTO {table} SELECT random() FROM generate_series(1, 1000)")
}

/// A query for the number and the checksum of the rows of `table`.
pub(super) fn contents(table: &str) -> String {
    format!("SELECT count(*)::text, md5(string_agg(value::text, ',' ORDER BY value)) FROM {table}")
}

/// The current time, as psql prints it.
pub(super) fn now(cluster: &Cluster<'_>) -> Result<String> {
    value(cluster, "SELECT clock_timestamp()::text")
}

/// The first value that the primary returns.
pub(super) fn value(cluster: &Cluster<'_>, query: &str) -> Result<String> {
    let rows = cluster.write(query)?;
    rows.into_iter().flatten().next().flatten().with_context(|| format!("`{query}` returned no value"))
}

/// Waits until HAProxy leads to a primary again.
pub(super) fn await_writable(cluster: &Cluster<'_>) -> Result<()> {
    Ok(until("a primary behind HAProxy", LIMIT, || {
        Ok(cluster.write("SELECT pg_current_wal_lsn()").map(drop).map_err(|error| error.to_string()))
    })?)
}
