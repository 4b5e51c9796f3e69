//! Without faults there is no failover.
//!
//! Source: users of Patroni on failovers under load (issues 3646, 3407). Delays below the declared margins are no fault.

use crate::violation::Violation;
use crate::world::World;

/// Something happened that needs a fault, and there was none.
pub fn violated(world: &mut World, what: &str) {
    world.violate(Violation::new("undisturbed", what.to_owned()));
}
