//! Consumers of the permanent logical slot `cdc`: they miss nothing, and they do not delay a switchover.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use super::{
    client::{ADMIN, Client, WRITE, java},
    guide::{self, CDC},
    job::Job,
    stall::{self, ROWS},
    switchover::{self, compared, switch, write_gap},
    writer::{self, Writer},
};
use crate::site::Site;

/// How `test_decoding` prints a new row, up to its key.
const INSERT: &str = "table public.captured: INSERT: id[bigint]:";

pub(super) fn stalled(client: &Client) -> Result<()> {
    let end = client.sql(WRITE, &format!("CREATE TABLE backlog AS {}; SELECT pg_current_wal_lsn()", stall::rows()))?;
    let count = "grep --count '^table public.backlog: INSERT'";
    let script = format!("timeout 120 {} --no-loop --endpos={end} | {} | {count}", consumer()?, stall::reader());
    let output = client.host.exec(&script)?;
    let rows = output.stdout.trim();
    ensure!(rows == ROWS.to_string(), "{rows} of {ROWS} rows: {}", output.stderr);
    Ok(())
}

/// `pg_recvlogical` reconnects by itself, while a client writes before, during and after the switchover.
pub(crate) fn across_switchover(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    skip_backlog(&client)?;
    switchover::await_slots(&cluster, 1)?;
    client.sql(WRITE, &writer::table("captured"))?;
    let consumer = consume(&client)?;
    let writer = Writer::start(&client, "captured", WRITE)?;
    consumer.await_output(INSERT)?;
    switch(&cluster)?;
    writer.finish()?;
    client.sql(WRITE, "INSERT INTO captured VALUES (0)")?;
    let changes = consumer.await_output(&format!("{INSERT}0\n"))?;
    let received: Vec<_> = changes.lines().filter_map(|line| line.strip_prefix(INSERT)).collect();
    let distinct: BTreeSet<_> = received.iter().copied().collect();
    let rows = client.sql(WRITE, "SELECT id FROM captured")?;
    let rows: BTreeSet<_> = rows.lines().collect();
    ensure!(distinct == rows, "only in the table or the stream: {:?}", rows.symmetric_difference(&distinct));
    Ok(format!("all {} rows received, {} of them twice", rows.len(), received.len() - distinct.len()))
}

/// A WAL sender that shuts down waits for its consumer to confirm everything.
pub(crate) fn unconfirmed(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let plain = write_gap(&cluster, || switch(&cluster))?;
    skip_backlog(&client)?;
    switchover::await_slots(&cluster, 1)?;
    let consumer = Job::start(&client.host, "unconfirmed", &java("unconfirmed", 5432, "cdc")?)?;
    consumer.await_output("streaming")?;
    client.sql(WRITE, "CREATE TABLE unconfirmed AS SELECT 1")?;
    consumer.await_output("confirmed")?;
    Ok(compared(write_gap(&cluster, || switch(&cluster))?, plain))
}

/// Starts a consumer that confirms its position every second.
pub(super) fn consume(client: &Client) -> Result<Job> {
    Job::start(&client.host, "consumer", &format!("{} --fsync-interval=1 --status-interval=1", consumer()?))
}

/// The guide's command, with the changes on standard output.
fn consumer() -> Result<String> {
    Ok(guide::block(CDC, "sh", 0)?.replace("--file=changes", "--file=-"))
}

/// Skips what other sections have written.
fn skip_backlog(client: &Client) -> Result<()> {
    let advance = "SELECT count(*) FROM pg_replication_slot_advance('cdc', pg_current_wal_lsn())";
    client.await_result(ADMIN, advance, "1")
}
