//! Peers that are alive but do not read or write for a while. They stall at the same time, to save minutes.

use std::thread;

use anyhow::{Result, anyhow, ensure};

use super::{
    cdc,
    client::{Client, READ, WRITE},
    copy, dump, subscription,
};
use crate::site::Site;

type Case = fn(&Client) -> Result<()>;

const CASES: [(&str, Case); 6] = [
    ("pg_dump", dump::stalled),
    ("COPY TO on the write port", |client| copy::stalled_reader(client, WRITE)),
    ("COPY TO on the read port", |client| copy::stalled_reader(client, READ)),
    ("COPY FROM", copy::blocked_backend),
    ("pg_recvlogical", cdc::stalled),
    ("a publisher", subscription::silent_publisher),
];

pub(crate) fn all(site: &Site<'_>) -> Result<String> {
    let client = &Client::of(site)?;
    let failures: String = thread::scope(|scope| {
        let threads = CASES.map(|(name, case)| (name, scope.spawn(move || case(client))));
        let failures = threads.into_iter().filter_map(|(name, thread)| {
            let error = thread.join().unwrap_or_else(|_| Err(anyhow!("panicked"))).err()?;
            Some(format!("\n{name}: {error:#}"))
        });
        failures.collect()
    });
    ensure!(failures.is_empty(), "{failures}");
    Ok(CASES.map(|(name, _)| name).join(", "))
}
