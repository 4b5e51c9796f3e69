//! A pause does not keep the standbys of a quorum from voting for the candidate of a switchover.
//!
//! Source: docs/guides/maintenance.md.

use pgha_core::decide::action::Action;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{Attachment, Dcs};

use crate::violation::Violation;
use crate::world::World;

/// The agent on `host` has decided.
pub fn check(world: &mut World, host: usize) {
    let Some(turn) = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn()) else { return };
    let (Dcs::Seen(cluster), Reason::Paused | Reason::Detaching) = (&turn.observation.dcs, &turn.reason) else {
        return;
    };
    let name = &world.names[host];
    let has_candidate = cluster.request(turn.observation.wall_clock).is_some_and(|(it, _)| it.member.is_some());
    let is_election = has_candidate && cluster.leader.is_none() && cluster.epoch.released;
    let is_voter =
        cluster.settings().is_synchronous() && cluster.sync.quorum > 0 && cluster.sync.standbys.contains(name);
    let is_attached = turn.observation.postgres.standby().is_some_and(|it| it.attachment == Attachment::Attached);
    let abstains = is_voter && is_attached && !turn.actions.contains(&Action::Follow(None));
    if world.scenario.is_maintenance() && is_election && abstains {
        let text = format!("{name} stays connected to the former primary, so its vote does not count");
        world.violate(Violation::new("paused votes", text));
    }
}
