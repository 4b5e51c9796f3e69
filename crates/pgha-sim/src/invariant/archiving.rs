//! A conflicting file does not block WAL archiving permanently, and no WAL that a recovery may need is discarded.
//!
//! Source: docs/internals/safety.md, H5.

use crate::model::archive::Obstacle;
use crate::violation::Violation;
use crate::world::World;

/// The agent on `host` has marked the file that the archiver failed on as archived.
pub fn check_skipped(world: &mut World, host: usize, obstacle: Obstacle, is_saved: bool) {
    let problem = match obstacle {
        Obstacle::Outage => "skips a segment that the archive lacks",
        Obstacle::OtherSegment if !is_saved => "discards a segment that differs from the archived one",
        Obstacle::OtherSegment | Obstacle::OtherPartial => return,
    };
    world.violate(Violation::new("archiving", format!("{} {problem}", world.names[host])));
}

/// What is wrong at the end of a history.
pub fn problem(world: &World) -> Option<String> {
    world.archive.obstacle.map(|obstacle| format!("WAL archiving is still blocked: {obstacle:?}"))
}
