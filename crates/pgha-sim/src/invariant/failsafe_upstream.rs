//! A standby that was started during a ZooKeeper outage streams from the primary that has its failsafe promise.
//!
//! Source: docs/internals/safety.md, F2.

use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Dcs;

use crate::violation::Violation;
use crate::world::World;

/// The agent on `host` has decided.
pub fn check(world: &mut World, host: usize) {
    let Some(agent) = world.hosts[host].agent.as_deref_mut() else { return };
    let member = &agent.member;
    let Some(turn) = member.turn() else { return };
    let obs = &turn.observation;
    agent.started_in_outage |= turn.reason == Reason::SilentStarting;
    agent.started_in_outage &= matches!(obs.dcs, Dcs::Silent { .. });
    if !agent.started_in_outage || turn.reason != Reason::SilentWaiting {
        return;
    }
    let has_promised = obs.promise.as_ref().is_some_and(|promise| promise.holds(obs.now));
    let lacks_upstream = obs.postgres.standby().is_some_and(|standby| standby.upstream.is_none());
    let may_stream = !member.memory().candidate.has_left() && !member.settings().nostream;
    if has_promised && lacks_upstream && may_stream && obs.job.is_none() && obs.lease.is_none() {
        let text = format!("{} gives a failsafe promise, and does not stream from that primary", world.names[host]);
        world.violate(Violation::new("failsafe upstream", text));
    }
}
