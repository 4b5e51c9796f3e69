//! The primary moves ZooKeeper's leader off its host, and only when neither the quorum nor its lease is at risk.
//!
//! Source: docs/internals/safety.md, A9.

use pgha_core::decide::zookeeper_leader::ELECTION_BUDGET;
use pgha_core::lease::Lease;

use crate::violation::Violation;
use crate::world::World;

/// The agent on `host`, which holds `lease`, is about to restart that host's server.
pub fn check_restart(world: &mut World, host: usize, lease: Option<Lease>) {
    let servers = world.zk.servers.len();
    let left = lease.map(|lease| lease.fence_at(&world.timing).since(world.clock(host)));
    let problem = if servers < 3 || !(0..servers).all(|server| world.serves(server)) {
        "although the ensemble cannot spare it"
    } else if left < Some(ELECTION_BUDGET) {
        "although its lease might not outlast the election"
    } else {
        return;
    };
    let text = format!("{} restarts its ZooKeeper server {problem}", world.names[host]);
    world.violate(Violation::new("zookeeper_leader", text));
}

/// What is wrong at the end of a history without faults.
pub fn problem(world: &World) -> Option<String> {
    let scenario = &world.scenario;
    let is_possible = scenario.servers >= 3 && world.timing.silence_tolerated() > ELECTION_BUDGET;
    let is_expected = scenario.moves_zookeeper_leader() && scenario.is_undisturbed() && is_possible;
    let shared = world.zk.leader.filter(|host| is_expected && world.accepts_writes(*host))?;
    Some(format!("{} still has both the primary and ZooKeeper's leader", world.names[shared]))
}
