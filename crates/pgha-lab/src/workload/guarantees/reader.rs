//! Clients that commit nothing, so that no standby has to confirm their answers: readers, and contenders for a lock.

use std::{convert::Infallible, time::Instant};

use super::{
    client::Client,
    history::{Grant, Read, Row, TIMELINE, Timeline},
};
use crate::Result;

/// A read begins so many rows before the newest acknowledged one. Reading all would cost more with every row.
const WINDOW: Row = 16;

/// Reads the newest rows again and again.
pub(super) async fn read(client: &Client) -> Result<Infallible> {
    let session = client.connect().await?;
    loop {
        let newest = client.history().commits.last_key_value().map_or(0, |(row, _)| *row);
        let (began, first) = (Instant::now(), newest - WINDOW);
        let statement =
            format!("select seq from pgha_workload where run = '{}' and writer = 0 and seq >= {first}", client.run);
        let rows = client.ask(&session, &statement).await?;
        client.history().reads.push(Read { route: client.route_name().to_owned(), began, first, newest, rows });
        client.pause().await;
    }
}

/// Takes the advisory lock again and again. It ends with the statement, so that no abandoned session keeps it.
pub(super) async fn contend(client: &Client) -> Result<Infallible> {
    let session = client.connect().await?;
    let statement = format!("select {TIMELINE} where pg_try_advisory_xact_lock(1)");
    loop {
        let requested = Instant::now();
        if let Some(timeline) = client.ask(&session, &statement).await?.pop() {
            let grant = Grant { timeline: Timeline(timeline), requested, answered: Instant::now() };
            client.history().grants.push(grant);
        }
        client.pause().await;
    }
}
