//! A standby that was started during a ZooKeeper outage streams from the primary that has its failsafe promise, under
//! the `application_name` that commits wait for.
//!
//! Source: docs/internals/safety.md, F2.

use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Dcs;

use crate::violation::Violation;
use crate::world::World;

/// The agent on `host` has decided.
pub fn check(world: &mut World, host: usize) {
    check_name(world, host);
    check_upstream(world, host);
}

fn check_name(world: &mut World, host: usize) {
    let at = &mut world.hosts[host];
    let Some(agent) = at.agent.as_deref_mut() else { return };
    let Some(obs) = agent.member.turn().map(|turn| &turn.observation) else { return };
    let has_promised = obs.promise.as_ref().is_some_and(|promise| promise.holds(obs.now));
    let before = std::mem::replace(&mut agent.promised_as, at.pg.stream.clone().filter(|_| has_promised));
    if before.is_some() && agent.promised_as.is_some() && before != agent.promised_as {
        let text = format!("{} gives a failsafe promise, and has changed its application_name", world.names[host]);
        world.violate(Violation::new("failsafe upstream", text));
    }
}

fn check_upstream(world: &mut World, host: usize) {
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
