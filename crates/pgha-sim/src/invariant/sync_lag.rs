//! A standby that lags by more than `maximum_lag_on_failover` does not replace a healthy synchronous standby, whatever its priority.
//!
//! Source: docs/internals/safety.md, A4.

use pgha_core::decide::action::Action;
use pgha_core::observation::Dcs;
use pgha_core::types::name::NodeName;
use pgha_core::wire::SynchronousMode;

use crate::violation::Violation;
use crate::world::World;

/// The agent on `host` has just made a decision.
pub fn check(world: &mut World, host: usize) {
    if let Some((standby, lag)) = added_although_lagging(world, host) {
        let text = format!("{} makes commits wait for {standby}, which lags by {lag} bytes", world.names[host]);
        world.violate(Violation::new("sync lag", text));
    }
}

fn added_although_lagging(world: &World, host: usize) -> Option<(NodeName, u64)> {
    let member = &world.hosts[host].agent.as_deref()?.member;
    let turn = member.turn()?;
    let names =
        turn.actions.iter().find_map(|it| if let Action::SetSyncNames(names) = it { Some(names) } else { None })?;
    let (Dcs::Seen(cluster), primary) = (&turn.observation.dcs, turn.observation.postgres.primary()?) else {
        return None;
    };
    let lag = |name: &NodeName| {
        let sender = cluster.members.get(name)?.sender_in(primary)?;
        Some(primary.flushed.ahead_of(primary.commit_position(sender)))
    };
    let is_healthy = |name: &NodeName| {
        let is_eligible =
            cluster.members.get(name).is_some_and(|it| it.is_running && !it.nofailover && it.replicatefrom.is_none());
        is_eligible && lag(name) == Some(0)
    };
    let (settings, listed) = (cluster.settings(), &cluster.sync.standbys);
    let is_complete =
        settings.synchronous_mode == SynchronousMode::On && listed.len() >= settings.synchronous_node_count;
    // A switchover may replace a standby for other reasons.
    if !is_complete || !listed.iter().all(is_healthy) || member.memory().leading.catch_up.is_some() {
        return None;
    }
    cluster.members.iter().filter(|(name, _)| !listed.contains(*name)).find_map(|(name, member)| {
        let stream = member.stream.as_ref()?.as_str();
        let lag = lag(name).filter(|lag| *lag > world.scenario.settings.maximum_lag_on_failover)?;
        (names.contains(stream) && !primary.sync_names.contains(stream)).then(|| (name.clone(), lag))
    })
}
