//! `pg_recvlogical` on a slot with the plugin `test_decoding`.

use std::{convert::Infallible, process::Stdio};

use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::Command,
};

use super::{client::Client, history::Row};
use crate::{Error, Result};

/// The Debian package that this machine needs for the consumer.
pub const PACKAGE: &str = "postgresql-client-15";
const PROGRAM: &str = "/usr/lib/postgresql/15/bin/pg_recvlogical";

/// Records the rows that one connection receives. The program's own loop would pause for 5 s before the next.
pub(super) async fn consume(client: &Client, slot: &str) -> Result<Infallible> {
    let failed = |source| Error::Io { what: format!("running {PROGRAM} of package {PACKAGE}"), source };
    let mut command = Command::from(client.settings.server.program(PROGRAM));
    command.args(["--start", "--no-loop", "--file=-", "--fsync-interval=1", "--status-interval=1"]);
    command.args(["--option=skip-empty-xacts", "--slot", slot, "--dbname", &client.settings.server.database]);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(failed)?;
    if let Some(changes) = child.stdout.take() {
        let mut changes = BufReader::new(changes).lines();
        while let Some(change) = changes.next_line().await.map_err(failed)? {
            client.history().received.extend(inserted(&change, &client.run));
        }
    }
    let output = child.wait_with_output().await.map_err(failed)?;
    let (status, output) = (output.status.to_string(), String::from_utf8_lossy(&output.stderr).into_owned());
    Err(Error::Command { command: PROGRAM.to_owned(), status, output })
}

/// The row of this run that a line of `test_decoding` inserts.
fn inserted(change: &str, run: &str) -> Option<Row> {
    let (its_run, rest) = change.strip_prefix("table public.pgha_workload: INSERT: run[text]:'")?.split_once('\'')?;
    let (row, _) = rest.split_once(" seq[bigint]:")?.1.split_once(' ')?;
    row.parse().ok().filter(|_| its_run == run)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_inserts_of_this_run_count() {
        let change = "table public.pgha_workload: INSERT: run[text]:'a1' writer[integer]:0 seq[bigint]:42 \
                      written[timestamp with time zone]:'2027-01-08 14:00:00+00'";
        assert_eq!((inserted(change, "a1"), inserted(change, "a")), (Some(42), None));
        assert_eq!(inserted("COMMIT 731", "a1"), None);
    }
}
