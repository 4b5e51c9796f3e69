//! A switchover does not stop the primary for a candidate that has a backlog of WAL to replay.
//!
//! Source: docs/internals/safety.md, A2.

use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Dcs;

use crate::violation::Violation;
use crate::world::World;

/// Clients write less than this in the half second by which a standby may lag and still count as caught up.
const RECENT: u64 = 1000;

/// The agent on `host` has decided for this reason.
pub fn check(world: &mut World, host: usize, reason: &Reason) {
    let Reason::HandingOver { to } = reason else { return };
    let pg = &world.hosts[host].pg;
    let seen = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn()).map(|it| &it.observation.dcs);
    let is_planned = matches!(seen, Some(Dcs::Seen(cluster)) if cluster.failover.leader.is_some());
    let candidate = world.names.iter().position(|name| name.as_str() == to);
    let sender = pg.server.as_ref().zip(candidate).and_then(|(server, it)| server.senders.get(it)?.as_ref());
    let lag = pg.data.as_ref().zip(sender).map_or(0, |(data, sender)| data.at.lsn.saturating_sub(sender.replayed));
    if is_planned && lag > world.scenario.handover_lag_bytes().saturating_add(RECENT) {
        let text = format!("{} hands over to {to}, which has {lag} bytes to replay", world.names[host]);
        world.violate(Violation::new("caught up", text));
    }
}
