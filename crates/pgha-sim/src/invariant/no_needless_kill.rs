//! A live server is not killed for rejecting a connection.
//!
//! Source: "too many" is the answer of a server that serves the sessions that it has. A primary is fenced for its lease, for its
//! disk, or because somebody asked for that.

use pgha_core::diagnostics::reason::Reason;

use crate::violation::Violation;
use crate::world::World;

/// The agent on `host` is about to kill its Postgres.
pub fn check(world: &mut World, host: usize, reason: Option<&Reason>) {
    let refuses = world.hosts[host].pg.server.as_ref().is_some_and(|server| server.refuses_until > world.now);
    if refuses && matches!(reason, Some(Reason::PostgresUnresponsive { .. } | Reason::PostgresRefuses { .. })) {
        let text = format!("the Postgres of {} is killed, and it only refuses new sessions", world.names[host]);
        world.violate(Violation::new("spared", text));
    }
}
