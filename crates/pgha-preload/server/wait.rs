//! Waits for a condition that no latch announces.

use std::time::{Duration, Instant};

use crate::postgres;

/// The process must exit, so what it was about to send is never sent.
pub(crate) struct Terminated;

/// Polls at an eighth of the time waited so far, so that a round trip ends promptly and an outage costs little CPU.
pub(crate) fn until(mut is_over: impl FnMut() -> bool) -> Result<(), Terminated> {
    let mut begun = None;
    while !is_over() {
        if postgres::must_exit() {
            return Err(Terminated);
        }
        let waited = begun.get_or_insert_with(Instant::now).elapsed();
        postgres::sleep((waited / 8).clamp(Duration::from_micros(50), Duration::from_millis(25)));
    }
    Ok(())
}
