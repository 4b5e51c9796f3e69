//! Ctrl-C: the first lets each host finish the step at hand, the second breaks off.

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The exit status of a program that a terminal has ended (128 and the number of SIGINT).
pub const BROKEN_OFF: i32 = 130;

/// Whether somebody wants the run to end; cheap to copy.
#[derive(Debug, Clone, Default)]
pub struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Listens for Ctrl-C from now on. Needs a runtime of tokio.
    pub fn listen() -> Self {
        let interrupt = Self::default();
        let asked = Arc::clone(&interrupt.0);
        tokio::spawn(async move {
            while tokio::signal::ctrl_c().await.is_ok() {
                if asked.swap(true, Ordering::Relaxed) {
                    // What runs on a host ends with the connection, or holds the host's lock until it has ended.
                    std::process::exit(BROKEN_OFF);
                }
                let text = "stopping after the current steps; interrupt again to abort them";
                // With nowhere to say it, the run ends all the same.
                let _closed = writeln!(std::io::stderr(), "\n{text}");
            }
        });
        interrupt
    }

    /// Whether Ctrl-C was pressed.
    pub fn is_asked(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
