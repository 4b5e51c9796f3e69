//! A closed standby protects commits like any other, and its agent sends it no SQL.
//!
//! Source: docs/internals/safety.md, A13.

use pgha_core::decide::action::Action;

use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

/// A standby that has run for this long under an established primary has had time to become synchronous.
const SETTLED: Span = Span::secs(40);

/// Checks a member in a history without other faults.
pub fn check_synchronous(world: &mut World, member: usize) {
    let cluster = &world.zk.committed.cluster;
    if !world.scenario.has_only_closed_standbys || !cluster.is_synchronous() || !cluster.sync.standbys.is_empty() {
        return;
    }
    let servers = || world.hosts[..world.scenario.members].iter().map(|host| host.pg.server.as_ref());
    let is_settled = servers().all(|server| server.is_some_and(|it| world.now.since(it.since) >= SETTLED));
    if is_settled && world.hosts[member].pg.server.as_ref().is_some_and(|it| it.is_closed && it.receiver.is_some()) {
        let text = format!("{} streams, and no standby is synchronous", world.names[member]);
        world.violate(Violation::new("closed standby", text));
    }
}

/// The agent on `host` performs this action.
pub fn check_action(world: &mut World, host: usize, action: &Action) {
    let needs_connection = matches!(
        action,
        Action::Checkpoint
            | Action::CreateSlots(_)
            | Action::CreatePlaceholders(_)
            | Action::AdvanceSlots(_)
            | Action::DropSlots(_)
            | Action::CopySlots(..)
    );
    if needs_connection && world.hosts[host].pg.server.as_ref().is_some_and(|server| server.is_closed) {
        let text = format!("{} accepts no connections, and its agent orders {action:?}", world.names[host]);
        world.violate(Violation::new("closed standby", text));
    }
}
