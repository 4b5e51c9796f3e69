//! `pg_dump`: complete, or an error.

use anyhow::{Result, ensure};
use pgha_lab::cluster::DATABASES;

use super::{
    client::{ADMIN, Client, READ, WRITE, checksum},
    guide,
    job::{Job, LIMIT},
    stall::{self, ROWS},
    switchover,
};
use crate::site::Site;

/// Reads up to the first row, and counts the rows when the file `resume` exists.
const GATED: &str = "(sed --unbuffered '/^COPY/q' > /dev/null; echo copying; \
                     until [ -e resume ]; do sleep 0.1; done; grep --count xxxx)";

pub(super) fn stalled(client: &Client) -> Result<()> {
    client.sql(ADMIN, "CREATE DATABASE restored OWNER app")?;
    client.sql(WRITE, &format!("CREATE TABLE dumped AS {}", stall::rows()))?;
    // Uncompressed, so that the rows fill the pipe.
    let stalled = format!(" --table=dumped --compress=0 | {} | ", stall::reader());
    client.host.run(&format!("set -o pipefail; {}", guide::block("Dumps", "sh", 0)?.replace(" | ", &stalled)))?;
    let original = client.sql(WRITE, &checksum("dumped"))?;
    let restored = client.sql(&format!("{WRITE} dbname=restored"), &checksum("dumped"))?;
    ensure!(restored == original, "restored {restored} of {original}");
    Ok(())
}

/// The dump on the read port survives unless its standby is the one that is promoted.
pub(crate) fn across_switchover(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    client.sql(WRITE, &format!("CREATE TABLE interrupted AS {}", stall::rows()))?;
    for member in DATABASES {
        client.await_result(&format!("{WRITE} host={member}"), "SELECT count(*) > 0 FROM interrupted", "t")?;
    }
    let start = |name, server| {
        let job = Job::start(&client.host, name, &format!("pg_dump --table=interrupted '{server}' | {GATED}"))?;
        job.await_output("copying").map(|_| job)
    };
    let (write, read) = (start("dump-write", WRITE)?, start("dump-read", READ)?);
    switchover::switch(&cluster)?;
    client.host.run("touch ~/resume")?;
    let (write, read) = (write.finish(LIMIT)?, read.finish(LIMIT)?);
    ensure!(!write.success(), "pg_dump on the write port exited with 0: {}", write.stdout);
    let on_read_port = if read.success() {
        ensure!(read.stdout == format!("copying\n{ROWS}\n"), "pg_dump exited with 0 and too few rows: {}", read.stdout);
        "complete"
    } else {
        guide::explained(&read.stderr)?
    };
    Ok(format!("write port: {}; read port: {on_read_port}", guide::explained(&write.stderr)?))
}
