//! In strict mode no commit is acknowledged before a standby has confirmed it, unless an operator has allowed that.
//!
//! Source: docs/internals/safety.md, S11.

use crate::model::wal::Position;
use crate::oracle::Waiver;
use crate::violation::Violation;
use crate::world::World;

/// `host` has just acknowledged what ends at `at`.
pub fn check(world: &mut World, host: usize, at: Position) {
    let Some(server) = &world.hosts[host].pg.server else { return };
    let is_confirmed = server.senders.iter().flatten().chain(&server.foreign).any(|sender| sender.flushed >= at.lsn);
    let record = &world.zk.committed.cluster.sync;
    let is_protected = server.defined && record.is_led_by(&world.names[host]) && !record.standbys.is_empty();
    match (is_confirmed, world.oracle.waivers.get(&host).copied()) {
        (true, Some(Waiver::Used)) if is_protected => {
            world.oracle.waivers.remove(&host);
        }
        (false, Some(_)) => {
            world.oracle.waivers.insert(host, Waiver::Used);
        }
        (false, None) if world.scenario.is_always_strict() => {
            let text = format!("{} acknowledges {}, which no standby has confirmed", world.names[host], at.lsn);
            world.violate(Violation::new("two hosts", text));
        }
        _ => {}
    }
}
