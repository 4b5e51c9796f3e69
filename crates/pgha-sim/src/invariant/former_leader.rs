//! A former leader's writes to ZooKeeper have no effect, however late they arrive.
//!
//! Source: docs/internals/safety.md, L1: every write of a leader checks the epoch. (The client library sends a write
//! also after its caller has given up on it.)

use pgha_core::wire::Znode;
use pgha_member::transaction::Transaction;

use crate::model::zookeeper::SessionId;
use crate::violation::Violation;
use crate::world::World;
use crate::write::{taken, told};

/// `who` has just done a write.
pub fn check(
    world: &mut World,
    who: usize,
    session: SessionId,
    write: &Transaction,
    before: Option<(usize, SessionId)>,
) {
    let of_a_leader = write.steps.iter().any(|step| *step.znode() == Znode::Epoch) && taken(write).is_none();
    let Some((leader, _)) = before.filter(|(leader, owner)| *leader != who && *owner != session) else { return };
    if of_a_leader {
        let text = format!("{} of {} took effect while {} led", told(write), world.names[who], world.names[leader]);
        world.violate(Violation::new("former leaders are silent", text));
    }
}
