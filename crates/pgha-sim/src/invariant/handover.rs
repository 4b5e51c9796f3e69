//! The loss of a standby during a planned stop costs about what it costs at other times.
//!
//! Source: docs/internals/safety.md, A7.

use pgha_core::decide::action::Action;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{Dcs, JobKind};

use crate::event::Who;
use crate::violation::Violation;
use crate::world::World;

/// This agent has just made a decision.
pub fn check_decision(world: &mut World, agent: Who) {
    if let Some(what) = problem(world, agent) {
        world.violate(Violation::new("handover", format!("{} {what}", world.names[agent.host])));
    }
}

fn problem(world: &World, agent: Who) -> Option<&'static str> {
    let host = &world.hosts[agent.host];
    let member = &host.agent.as_deref()?.member;
    let turn = member.turn()?;
    let (obs, me) = (&turn.observation, &member.settings().me);
    let Dcs::Seen(cluster) = &obs.dcs else { return None };
    let has = |wanted: fn(&Action) -> bool| turn.actions.iter().any(wanted);
    match &turn.reason {
        Reason::Busy { job: JobKind::Stop } if !has(|it| matches!(it, Action::CallOffStop(_))) => {
            let primary = obs.postgres.primary()?;
            let leads = cluster.leader.as_ref()?.is_my_session && cluster.epoch.leader.as_ref() == Some(me);
            let is_gone = |name| cluster.members.get(name).is_none_or(|it| it.sender_in(primary).is_none());
            (leads && cluster.epoch.version.is_some() && cluster.sync.standbys.iter().any(is_gone))
                .then_some("lets commits wait for a failed standby while it prepares a stop")
        }
        Reason::HandedOver => {
            let (who, request) = world.lost_candidate?;
            (who == agent
                && obs.ended.as_ref().is_some_and(|it| it.kind == JobKind::Stop)
                && cluster.failover.version == Some(request))
            .then_some("releases the lock to a candidate that has not confirmed its last WAL")
        }
        Reason::OtherCandidate { candidate } => {
            let has_left = cluster.failover.leader.as_ref() == Some(me) && cluster.epoch.leader.as_ref() == Some(me);
            let vacant_since = member.memory().candidate.vacant_since?;
            let is_current = |asked| asked >= vacant_since && obs.now.since(asked) < world.timing.heartbeat;
            let is_silent = obs.peers.as_ref().is_some_and(|it| is_current(it.asked) && it.silent.contains(candidate));
            (has_left && is_silent).then_some("waits for a candidate that does not respond")
        }
        Reason::Promoting if has(|it| *it == Action::LeaveArchive) && !cluster.settings().is_synchronous() => {
            let at = host.pg.data.as_ref()?.at;
            (world.archive.end(&world.wal, at.branch) > at.lsn).then_some("skips an archive that has more WAL")
        }
        _ => None,
    }
}
