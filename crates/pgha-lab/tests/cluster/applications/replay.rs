//! A standby that receives WAL but does not replay it, as a server for readers and as a switchover's candidate.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{cluster::DATABASES, faults::CONVERGED, wait::until};

use super::{
    client::{ADMIN, Client, READ, WRITE},
    switchover::{compared, primary, request, switch, write_gap},
};
use crate::site::Site;

/// How long the read port may serve a standby that lags by 100 MB.
const STALE: Duration = Duration::from_secs(35);

pub(crate) fn lagging_reader(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    cluster.await_complete(CONVERGED)?;
    // The standby that HAProxy chooses for this client.
    let address = client.sql(READ, "SELECT host(inet_server_addr())")?;
    let delay = "ALTER SYSTEM SET recovery_min_apply_delay = '1h'; SELECT pg_reload_conf()";
    client.sql(&format!("{ADMIN} host={address}"), delay)?;
    // Replay stops at the first commit.
    client.sql(WRITE, "CREATE TABLE fresh ()")?;
    let wal =
        "SELECT count(pg_logical_emit_message(false, 'filler', repeat('x', 1000000))) FROM generate_series(1, 100)";
    cluster.write(wal)?;
    let written = Instant::now();
    until("six reads in a row that see the last commit", STALE, || {
        let reads: Result<String> =
            (0..6).map(|_| client.sql(READ, "SELECT to_regclass('fresh') IS NOT NULL")).collect();
        let reads = reads.unwrap_or_else(|error| error.to_string());
        Ok(if reads == "tttttt" { Ok(()) } else { Err(reads) })
    })?;
    let took = written.elapsed().as_secs_f64();
    resume(site)?;
    Ok(format!("no stale read after {took:.1} s"))
}

/// The primary must serve until the candidate has caught up, or refuse because of the lag.
pub(crate) fn lagging_candidate(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let plain = write_gap(&cluster, || switch(&cluster))?;
    let before = cluster.await_complete(CONVERGED)?;
    pause(&client, &before.sync)?;
    let backlog = "CREATE TABLE bulk (id bigint PRIMARY KEY); INSERT INTO bulk SELECT generate_series(1, 5000000)";
    client.sql(&format!("{ADMIN} dbname=postgres"), backlog)?;
    let mut outcome = "accepted";
    let gap = write_gap(&cluster, || {
        let output = request(&cluster, &before)?;
        if output.success() {
            return Ok(cluster.await_complete(CONVERGED)?);
        }
        let refusal = output.stdout + &output.stderr;
        ensure!(refusal.contains("replay lag"), "the refusal does not name the replay lag: {refusal}");
        ensure!(primary(&cluster)?.name() == before.primary, "refused, but the primary has changed");
        outcome = "refused, and accepted after the replay";
        resume(site)?;
        switch(&cluster)
    })?;
    Ok(format!("{outcome}: {}", compared(gap, plain)))
}

pub(super) fn pause(client: &Client, standby: &str) -> Result<()> {
    let server = format!("{ADMIN} host={standby}");
    client.sql(&server, "SELECT pg_wal_replay_pause()")?;
    client.await_result(&server, "SELECT pg_get_wal_replay_pause_state()", "paused")
}

/// Ends pauses and delays of replay on all standbys, and waits until they have caught up.
pub(crate) fn resume(site: &Site<'_>) -> Result<()> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let primary = primary(&cluster)?;
    let end = client.sql(ADMIN, "SELECT pg_current_wal_flush_lsn()")?;
    for standby in DATABASES.into_iter().filter(|name| *name != primary.name()) {
        let server = format!("{ADMIN} host={standby}");
        client.sql(
            &server,
            "ALTER SYSTEM RESET recovery_min_apply_delay; SELECT pg_reload_conf(), pg_wal_replay_resume()",
        )?;
        let replayed = format!("SELECT pg_last_wal_replay_lsn() >= '{end}'");
        client.await_result(&server, &replayed, "t").with_context(|| format!("on {standby}"))?;
    }
    Ok(())
}
