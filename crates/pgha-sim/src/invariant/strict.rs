//! In strict mode the primary never removes its last synchronous standby from `sync`.
//!
//! Source: docs/reference/cluster-settings.md, `synchronous_mode_strict`: commits wait also when there is no standby. A standby that has left has
//! every commit that was acknowledged, for as long as none is acknowledged without another on record.

use pgha_core::decide::action::{Action, Write};
use pgha_core::observation::{Postgres, Role};
use pgha_core::sync::StandbyNames;

use crate::event::Who;
use crate::violation::Violation;
use crate::world::World;

/// An agent has decided on this.
pub fn check(world: &mut World, who: Who, action: &Action) {
    let Action::Write(Write::WriteSync { record, .. }) = action else { return };
    let Some(agent) = world.hosts[who.host].agent.as_deref() else { return };
    // Where somebody else has changed the setting, commits do not wait, and the record has to say so.
    let waits = matches!(agent.postgres(), Some(Postgres::Running(running))
        if matches!(&running.role, Role::Primary(primary) if StandbyNames::parse(&primary.sync_names) != StandbyNames::Nothing));
    let Some(cluster) = agent.seen().map(|tree| &tree.cluster) else { return };
    let strict = cluster.settings().is_strict() && !cluster.sync.alone;
    let own = cluster.sync.leader == record.leader;
    if strict && waits && own && !cluster.sync.standbys.is_empty() && record.standbys.is_empty() {
        let name = &world.names[who.host];
        let text = format!("{name} strikes off {:?}, and nobody may take over", cluster.sync.standbys);
        world.violate(Violation::new("strict", text));
    }
}
