//! A conflicting file does not block WAL archiving permanently, and no WAL that a recovery may need is discarded.
//!
//! Source: docs/internals/safety.md, H5 and H6.

use crate::model::archive::Obstacle;
use crate::model::postgres::{COVERED_BACKLOG, KEEP};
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

/// The server on `host`, whose WAL began at `kept`, has finished a checkpoint or restartpoint. It has recycled nothing that the
/// archive lacks, with or without ZooKeeper, provided that its agent has ever seen where the archive ends and keeps up with its WAL.
pub fn check_retained(world: &mut World, host: usize, kept: u64) {
    let (Some(agent), Some(data)) = (world.hosts[host].agent.as_deref(), &world.hosts[host].pg.data) else { return };
    let seen = agent.member.turn().and_then(|turn| turn.observation.postgres.position());
    let keeps_up = seen.is_some_and(|seen| data.at.lsn <= seen.0 + KEEP - COVERED_BACKLOG);
    let archived = world.archive.end(&world.wal, data.at.branch);
    // A later position is one of another timeline.
    let knows = agent.wal_retention.unarchived().is_some_and(|start| start.0 <= archived);
    if knows && keeps_up && data.kept > kept.max(archived) {
        let text =
            format!("{} recycles WAL up to {}, but the archive ends at {archived}", world.names[host], data.kept);
        world.violate(Violation::new("archiving", text));
    }
}

/// What is wrong at the end of a history.
pub fn problem(world: &World) -> Option<String> {
    world.archive.obstacle.map(|obstacle| format!("WAL archiving is still blocked: {obstacle:?}"))
}
