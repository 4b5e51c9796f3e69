//! A server that no new client can log in to is repaired within seconds, and a fault that every member has causes no failover.
//!
//! Source: docs/internals/safety.md, A1.

use pgha_core::diagnostics::reason::Reason;

use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

/// No server stays without its shared memory: for seconds if nothing else is wrong, and otherwise not after the faults are over.
pub fn check_repaired(world: &mut World) {
    let (limit, from) = if world.scenario.calm {
        (Span::millis(world.timing.heartbeat.0 * 6 + 1000), None)
    } else if world.faults_over {
        (Span::secs(40), Some(world.scenario.faults_over()))
    } else {
        return;
    };
    let is_overdue = |host: &usize| {
        let lost = world.hosts[*host].pg.server.as_ref().and_then(|server| server.lost_shared_memory);
        lost.is_some_and(|since| world.now.since(from.map_or(since, |from| from.max(since))) > limit)
    };
    if let Some(host) = (0..world.scenario.members).find(is_overdue) {
        let text = format!("no client can log in to {}, and its Postgres is left as it is", world.names[host]);
        world.violate(Violation::new("logins", text));
    }
}

/// The agent on `host` has decided for this reason.
pub fn check_decision(world: &mut World, host: usize, reason: &Reason) {
    if !matches!(reason, Reason::FailingOverForLogins { .. }) || !world.scenario.calm {
        return;
    }
    if world.hosts.iter().all(|host| host.library_missing.contains(&world.now)) {
        let text = format!("{} fails over, although every member has the same fault", world.names[host]);
        world.violate(Violation::new("logins", text));
    }
}
