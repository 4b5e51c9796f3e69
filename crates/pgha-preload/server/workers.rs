//! Keeps background workers from starting while the server is closed to clients. `pg_hba.conf` does not apply to them, so a job
//! could commit before a logical slot exists again, change a restored copy, or act on other systems.

use std::process::exit;

use crate::environment::{CLOSED, IS_COPY};
use crate::postgres::{self, Worker};

/// Returns when the worker may run.
pub(crate) fn admit(worker: &Worker) {
    // The first serves an admitted session. Recovery may wait for the second, as with OrioleDB.
    if worker.is_parallel() || worker.starts_before_recovery() {
        return;
    }
    // Neither a copy nor a server in a smart shutdown ever opens. After this status, PostgreSQL does not restart the worker.
    if std::env::var_os(IS_COPY).is_some() || ends_with("postmaster.pid", "\nstopping\n") {
        exit(0);
    }
    // The reload admits clients too, so a job can log in.
    let is_open = || !ends_with("pg_hba.conf", CLOSED);
    if !is_open() && !postgres::await_reload(is_open) {
        exit(1);
    }
}

/// A worker starts in the data directory.
fn ends_with(file: &str, end: &str) -> bool {
    std::fs::read(file).is_ok_and(|content| content.ends_with(end.as_bytes()))
}
