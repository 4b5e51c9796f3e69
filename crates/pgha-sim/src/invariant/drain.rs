//! A switchover or restart that is not forced interrupts no transaction through the pooler, and nothing stays drained.
//!
//! Source: docs/guides/maintenance.md.

use pgha_core::decide::action::Action;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{Dcs, Request};
use pgha_core::wire::UpgradePhase;

use crate::event::Who;
use crate::model::pooler::{DRAIN_TIMEOUT, PlannedStop, UnforcedRequest};
use crate::violation::Violation;
use crate::world::World;

/// Records the request behind a stop. A request whose stop was canceled must be refused: each further drain would hold up all
/// clients again. And `primary_stop_timeout` must leave a drain its time, unless the checkpoint alone has exceeded it.
pub fn check_decision(world: &mut World, agent: Who) {
    let host = agent.host;
    let turn = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn());
    let Some(turn) = turn.filter(|_| world.scenario.has_pooler) else { return };
    let obs = &turn.observation;
    let last = world.pooler.stops.get(&host).copied().filter(|stop| stop.agent == agent);
    if let (Reason::StopOverdue, Dcs::Seen(cluster)) = (&turn.reason, &obs.dcs)
        && let Some(drain) = last.and_then(|stop| stop.drain)
        && cluster.settings().primary_stop_timeout.is_some_and(|limit| drain.checkpoint < limit)
        && obs.now.since(drain.held_since.unwrap_or(drain.since)) < DRAIN_TIMEOUT
    {
        return violated(world, host, "kills its PostgreSQL during the drain");
    }
    if !turn.actions.iter().any(|action| matches!(action, Action::Stop { .. } | Action::StopForUpgrade { .. })) {
        return;
    }
    let unforced = match (&turn.reason, &obs.dcs) {
        (Reason::HandingOver { .. }, Dcs::Seen(cluster)) => {
            let request = &cluster.failover;
            request.version.filter(|_| request.leader.is_some() && !request.force).map(UnforcedRequest::Switchover)
        }
        (Reason::DemotingSite { .. }, Dcs::Seen(cluster)) => cluster.site.version.map(UnforcedRequest::Demotion),
        (Reason::Upgrading { phase: UpgradePhase::Requested }, Dcs::Seen(cluster)) => {
            let plan = cluster.upgrade.as_ref().map(|record| &record.plan);
            plan.filter(|plan| !plan.force).map(|plan| UnforcedRequest::Upgrade(plan.to.system_id))
        }
        (Reason::Restarting, _) if obs.request == Some(Request::Restart) => {
            world.pooler.requests.get(&host).copied().map(UnforcedRequest::Restart)
        }
        _ => None,
    };
    world.pooler.stops.insert(host, PlannedStop { agent, unforced, drain: None, is_canceled: false });
    match last.filter(|stop| stop.is_canceled) {
        Some(stop) if stop.unforced.is_none() => violated(world, host, "let a transaction cancel a forced stop"),
        Some(stop) if stop.unforced == unforced => violated(world, host, "drains again for a canceled request"),
        _ => {}
    }
}

/// The agent on `host` is about to hold pooled logins. Clients must not wait for a transaction that began before the drain.
pub fn check_hold(world: &mut World, host: usize) {
    if world.pooler.drain(host).is_some_and(|drain| drain.earlier_end > world.now) && world.has_open_transaction(host) {
        violated(world, host, "holds logins while a transaction from before the drain is open");
    }
}

/// The agent on `host` is about to end its pooled sessions, or to signal its PostgreSQL to stop.
pub fn check_stop(world: &mut World, host: usize) {
    let is_unforced = world.pooler.stops.get(&host).is_some_and(|stop| stop.unforced.is_some());
    if is_unforced && world.has_open_transaction(host) {
        violated(world, host, "interrupts a transaction through the pooler, although the request is not forced");
    }
}

/// What is wrong with the pooler when the faults are over.
pub fn problem(world: &World) -> Option<String> {
    world.pooler.is_drained.then(|| "the pooler is still drained".to_owned())
}

fn violated(world: &mut World, host: usize, what: &str) {
    world.violate(Violation::new("drain", format!("{} {what}", world.names[host])));
}
