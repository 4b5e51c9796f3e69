//! Ctrl-C: the first lets each host finish its current step, the second aborts the run.

use std::io::Write as _;

use super::exit::ExitStatus;
use crate::engine::interrupt::Interrupt;

/// Handles Ctrl-C from now on. Must be called inside the tokio runtime.
pub(super) fn listen() -> Interrupt {
    let interrupt = Interrupt::default();
    let shared = interrupt.clone();
    tokio::spawn(async move {
        while tokio::signal::ctrl_c().await.is_ok() {
            if shared.is_requested() {
                // A command on a host either exits with the connection or blocks the next run until it has finished.
                std::process::exit(ExitStatus::Aborted as i32);
            }
            shared.request();
            let _closed =
                writeln!(std::io::stderr(), "\nstopping after the current steps; interrupt again to abort them");
        }
    });
    interrupt
}
