//! A listener only reads, so it would wait forever on a connection that nothing closes.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::{
    client::{Client, READ, WRITE, java, psql},
    guide,
    job::Job,
    switchover::switch,
};
use crate::site::Site;

/// From the end of the switchover to the listener's exit.
const PROMPTLY: Duration = Duration::from_secs(5);

pub(crate) fn across_switchover(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let listener = notified_listener(&client)?;
    switch(&cluster)?;
    let output = listener.finish(PROMPTLY)?;
    ensure!(!output.success(), "the listener exited without an error");
    let error = guide::explained(&output.stderr)?;
    notified_listener(&client)?;
    guide::explained(&client.host.exec(&format!("{} --command='LISTEN events'", psql(READ)))?.stderr)?;
    Ok(error.to_owned())
}

/// Starts a listener, and checks that it receives a notification.
fn notified_listener(client: &Client) -> Result<Job> {
    let listener = Job::start(&client.host, "listener", &java("listen", 5432, "app")?)?;
    listener.await_output("listening")?;
    client.sql(WRITE, "NOTIFY events, 'order shipped'")?;
    listener.await_output("order shipped")?;
    Ok(listener)
}
