//! No member follows a timeline that a server outside the cluster has archived, and no promotion takes its ID.
//!
//! Source: "Timelines" in the PostgreSQL manual: `recovery_target_timeline = latest` follows the newest timeline in the archive.

use pgha_core::types::lsn::Timeline;

use crate::model::wal::Position;
use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

/// By then every agent has found a new timeline in the archive, and every decision made without it has expired.
const KNOWN_AFTER: Span = Span::secs(45);

/// `host` has replayed the archive up to `at`.
pub fn check_replay(world: &mut World, host: usize, at: Position) {
    if world.archive.is_stray(at.branch) {
        let text = format!("{} follows the stray timeline {}", world.names[host], world.wal.timeline(at.branch));
        world.violate(Violation::new("stray timeline", text));
    }
}

/// `host` is promoted to `timeline`.
pub fn check_promotion(world: &mut World, host: usize, timeline: Timeline) {
    if world.archive.strays(world.now, KNOWN_AFTER).any(|stray| stray == timeline) {
        let text = format!("{} takes the ID of the stray timeline {timeline}", world.names[host]);
        world.violate(Violation::new("stray timeline", text));
    }
}
