//! A conflicting file does not block WAL archiving permanently, and no WAL that a recovery may need is discarded.
//!
//! Source: docs/internals/safety.md, H5 and H6.

use pgha_core::observation::Dcs;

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

/// The server on `host`, whose WAL began at `kept`, has finished a checkpoint or restartpoint. It has recycled nothing of the archive
/// backlog that its agent knows of.
pub fn check_retained(world: &mut World, host: usize, kept: u64) {
    let Some(turn) = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn()) else { return };
    let (Dcs::Seen(cluster), Some(data)) = (&turn.observation.dcs, &world.hosts[host].pg.data) else { return };
    let archived = world.archive.end(&world.wal, data.at.branch);
    if cluster.status.unarchived.is_some() && data.kept > kept.max(archived) {
        let text =
            format!("{} recycles WAL up to {}, but the archive ends at {archived}", world.names[host], data.kept);
        world.violate(Violation::new("archiving", text));
    }
}

/// What is wrong at the end of a history.
pub fn problem(world: &World) -> Option<String> {
    world.archive.obstacle.map(|obstacle| format!("WAL archiving is still blocked: {obstacle:?}"))
}
