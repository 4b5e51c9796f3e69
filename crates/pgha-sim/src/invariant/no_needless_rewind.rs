//! In strict mode a failover does not leave behind WAL that a healthy standby has: commits would wait for its rewind.
//!
//! Source: docs/internals/safety.md, S12.

use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{Dcs, Postgres};

use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

/// A later promotion may have waited in vain.
const PROMPT: Span = Span::millis(250);

/// The agent on `host` has just made a decision.
pub fn check(world: &mut World, host: usize) {
    if let Some(ahead) = left_ahead(world, host) {
        let text = format!("{} is promoted without the WAL that {} has", world.names[host], world.names[ahead]);
        world.violate(Violation::new("no needless rewind", text));
    }
}

fn left_ahead(world: &World, host: usize) -> Option<usize> {
    let member = &world.hosts[host].agent.as_deref()?.member;
    let turn = member.turn().filter(|turn| turn.reason == Reason::Promoting)?;
    let (Dcs::Seen(cluster), Postgres::Running(mine)) = (&turn.observation.dcs, &turn.observation.postgres) else {
        return None;
    };
    let is_failover = member.memory().candidate.taken_with.is_none()
        && cluster.failover.is_empty()
        && cluster.site.is_none()
        && cluster.sync.standbys.contains(&world.names[host]);
    let is_prompt = world.now.since(*world.oracle.bids.get(&host)?) < PROMPT;
    if !is_failover || !is_prompt || !world.scenario.is_always_strict() || mine.timeline != cluster.history.timeline() {
        return None;
    }
    let position = turn.observation.postgres.standby()?.position();
    (0..world.scenario.members).filter(|other| *other != host).find(|other| {
        let (at, steady) = (&world.hosts[*other], Span::secs(1));
        let Some((agent, server)) = at.agent.as_deref().zip(at.pg.server.as_ref()) else { return false };
        let is_known =
            cluster.members.get(&world.names[*other]).is_some_and(|it| it.is_running && !it.is_primary && !it.delayed);
        let last_change = server.heard.max(server.restored).max(server.ready).max(server.replays_until);
        let reports_more = agent.postgres().is_some_and(|postgres| {
            matches!(postgres, Postgres::Running(it) if it.timeline == mine.timeline)
                && postgres.standby().is_some_and(|it| it.position() > position)
        });
        is_known
            && reports_more
            && world.announced_by(*other) == Some(*other)
            && world.network.talks(host, *other)
            && world.now.since(last_change.max(at.frozen_until).max(at.agent_frozen_until)) > steady
            && agent.is_settled(world.now, steady)
    })
}
