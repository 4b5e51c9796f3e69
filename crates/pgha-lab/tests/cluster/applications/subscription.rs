//! Logical replication between the cluster and a plain server, in both directions.

use anyhow::{Result, ensure};
use pgha_lab::faults::CONVERGED;

use super::{
    client::{ADMIN, Client, FOREIGN, WRITE, checksum},
    guide,
    switchover::{await_slots, switch},
    writer::{self, Writer},
};
use crate::site::Site;

const OUTGOING: &str = "Publish from the cluster";
const INCOMING: &str = "Subscribe to another server";
/// Longer than the members' own replication timeout, and shorter than PostgreSQL's default.
const SILENCE: u32 = 15;

pub(crate) fn across_switchover(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    client.sql(FOREIGN, &writer::table("orders"))?;
    client.sql(WRITE, &(writer::table("orders") + guide::block(OUTGOING, "sql", 0)?))?;
    subscribe(&client, "imports")?;
    let writers = [Writer::start(&client, "orders", WRITE)?, Writer::start(&client, "imports", FOREIGN)?];
    client.sql(FOREIGN, guide::block(OUTGOING, "sql", 1)?)?;
    await_initial_copy(&client, FOREIGN, "orders")?;
    await_slots(&cluster, 2)?;

    switch(&cluster)?;
    for writer in writers {
        writer.finish()?;
    }
    let outgoing = await_equal(&client, "orders", WRITE, FOREIGN)?;
    let incoming = await_equal(&client, "imports", FOREIGN, ADMIN)?;
    remove(site)?;
    Ok(format!("{outgoing} rows out and {incoming} rows in, with equal checksums"))
}

/// Removes both subscriptions, as far as they exist, and waits until the standbys have dropped their copies of the slot.
pub(crate) fn remove(site: &Site<'_>) -> Result<()> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    cluster.await_complete(CONVERGED)?;
    client.sql(ADMIN, "DROP SUBSCRIPTION IF EXISTS imports")?;
    client.sql(FOREIGN, "DROP SUBSCRIPTION IF EXISTS reports")?;
    await_slots(&cluster, 1).map(drop)
}

/// The apply worker must outlast the silence: one that starts over never gets past a transaction that takes the
/// publisher that long to decode.
pub(super) fn silent_publisher(client: &Client) -> Result<()> {
    subscribe(client, "quiet")?;
    let worker = "SELECT pid FROM pg_stat_subscription WHERE subname = 'quiet' AND relid IS NULL";
    let before = client.sql(ADMIN, worker)?;
    let sender = client.sql(FOREIGN, "SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'quiet'")?;
    client.host.run(&format!("kill -STOP {sender} && sleep {SILENCE} && kill -CONT {sender}"))?;
    client.sql(FOREIGN, "INSERT INTO quiet DEFAULT VALUES")?;
    await_equal(client, "quiet", FOREIGN, ADMIN)?;
    let after = client.sql(ADMIN, worker)?;
    client.sql(ADMIN, "DROP SUBSCRIPTION quiet")?;
    ensure!(before == after, "the apply worker was restarted: process {before}, then {after}");
    Ok(())
}

/// Subscribes the cluster to a new table of the plain server. Table, publication and subscription have the same name.
fn subscribe(client: &Client, name: &str) -> Result<()> {
    client.sql(FOREIGN, &format!("{} CREATE PUBLICATION {name} FOR TABLE {name}", writer::table(name)))?;
    client.sql(ADMIN, &(writer::table(name) + &guide::block(INCOMING, "sql", 0)?.replace("imports", name)))?;
    await_initial_copy(client, ADMIN, name)
}

fn await_initial_copy(client: &Client, subscriber: &str, table: &str) -> Result<()> {
    let state = format!("SELECT srsubstate FROM pg_subscription_rel WHERE srrelid = '{table}'::regclass");
    client.await_result(subscriber, &state, "r")
}

/// Waits until the subscriber has the publisher's rows, and returns their number.
fn await_equal(client: &Client, table: &str, publisher: &str, subscriber: &str) -> Result<String> {
    client.await_result(subscriber, &checksum(table), &client.sql(publisher, &checksum(table))?)?;
    client.sql(subscriber, &format!("SELECT count(*) FROM {table}"))
}
