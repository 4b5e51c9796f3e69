//! A promotion that makes progress is never aborted for its duration, and one that hangs is aborted after a minute.
//!
//! Source: docs/internals/safety.md, A5.

use pgha_core::types::time::Millis;

use crate::scenario::Replay;
use crate::violation::Violation;
use crate::world::World;

/// The minute, and the time until the promotion is ordered.
const HUNG: Millis = Millis::from_secs(70);

/// The promotion on `host` has run for `elapsed`, and its agent has just decided whether to abort it.
pub fn check(world: &mut World, host: usize, elapsed: Millis, is_aborted: bool) {
    let problem = match world.slow_promotion {
        Some((Replay::Advances, _)) if is_aborted => "is aborted although it makes progress",
        Some((Replay::Hangs, _)) if !is_aborted && elapsed > HUNG => "hangs and is not aborted",
        _ => return,
    };
    let text = format!("after {elapsed} the promotion of {} {problem}", world.names[host]);
    world.violate(Violation::new("promotion timeout", text));
}
