//! Polls a condition until it holds or a timeout expires.

use std::{
    thread,
    time::{Duration, Instant},
};

use crate::error::{Error, Result};

/// Between two looks at what is awaited.
const PAUSE: Duration = Duration::from_millis(50);

/// Waits until `look` finds what it looks for; otherwise tells what it saw last. Its error ends the wait.
pub fn until<T>(what: &str, limit: Duration, mut look: impl FnMut() -> Result<Result<T, String>>) -> Result<T> {
    let started = Instant::now();
    loop {
        match look()? {
            Ok(found) => return Ok(found),
            Err(seen) if started.elapsed() > limit => {
                return Err(Error::Timeout {
                    what: what.to_owned(),
                    waited: limit,
                    hint: format!("last seen: {seen}"),
                });
            }
            Err(_) => thread::sleep(PAUSE),
        }
    }
}
