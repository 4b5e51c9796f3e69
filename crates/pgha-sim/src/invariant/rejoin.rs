//! A rejoin never discards what the leader has, and never touches the data of whoever holds the leadership.
//!
//! Source: Patroni's incidents with wiped data directories (issues 2302, 2220, 1493), and docs/internals/safety.md, H2.

use pgha_core::decide::action::Action;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Dcs;
use pgha_core::types::upstream::Upstream;
use pgha_core::wire::Mode;

use crate::model::postgres::Data;
use crate::model::wal::Position;
use crate::violation::Violation;
use crate::world::World;

/// `host` removes the data directory that a clone has replaced. If the clone streams, it has all that the leader has published,
/// and so all of the cluster's history that the old data had.
pub fn check_old_data_removed(world: &mut World, host: usize) {
    let Some(turn) = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn()) else { return };
    let (Dcs::Seen(cluster), Some(standby)) = (&turn.observation.dcs, turn.observation.postgres.standby()) else {
        return;
    };
    if standby.streaming && standby.position() < cluster.status.optime {
        let text = format!("{} removes its old data before its clone has caught up", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
    }
}

/// `host` rewinds to, or copies from, `source`.
pub fn check(world: &mut World, host: usize, source: usize) {
    if world.is_standby_site() {
        return;
    }
    if world.zk.committed.leader.is_some_and(|(leader, _)| leader == host) {
        let text = format!("{} throws its data away and holds the leadership", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
        return;
    }
    if !world.scenario.settings.is_synchronous() {
        return;
    }
    // A copy may come from a standby, which has it from the leader, or will.
    let leader = world.zk.committed.leader.map_or(source, |(leader, _)| leader);
    let (Some(mine), Some(theirs)) = (&world.hosts[host].pg.data, &world.host_at(leader).pg.data) else { return };
    if mine.system != theirs.system {
        return;
    }
    // A promise that only this member keeps must not be thrown away. A member that may not lead may give it up, where one that
    // may lead has it.
    let record = &world.zk.committed.cluster.sync;
    let may_lead = |host: &usize| {
        let name = &world.names[*host];
        record.unreadable || record.leader.as_ref() == Some(name) || record.standbys.contains(name)
    };
    let has = |host: usize, promised: Position| {
        world.host_at(host).pg.data.as_ref().is_some_and(|data| world.wal.contains(data.at, promised))
    };
    let kept = |it: Position| {
        has(leader, it) || !may_lead(&host) && (0..world.scenario.members).filter(may_lead).any(|host| has(host, it))
    };
    let only_here = world
        .oracle
        .promised
        .iter()
        .map(|(branch, lsn)| Position { branch: *branch, lsn: *lsn })
        .find(|it| has(host, *it) && !mine.damaged && !kept(*it));
    if let Some(promised) = only_here {
        let text = format!(
            "{} gives up {} of timeline {}, which was acknowledged and which {} lacks",
            world.names[host],
            promised.lsn,
            world.wal.timeline(promised.branch),
            world.names.get(leader).map_or("the source", |name| name.as_str())
        );
        world.violate(Violation::new("safe rejoin", text));
    }
}

/// `host` gives up starting Postgres on what it has, and is about to rewind or copy. What is wrong with its host it takes
/// along. Source: `pg_auto_failover` issue 844, where a missing directory ended in copies without end.
pub fn check_given_up(world: &mut World, host: usize) {
    if world.hosts[host].pg.data.as_ref().is_some_and(|data| data.broken.is_none()) {
        let text = format!("{} gives up data with which nothing is wrong", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
    }
}

/// `host` is about to use its data directory.
pub fn check_whole(world: &mut World, host: usize, what: &str) {
    if world.hosts[host].pg.data.as_ref().is_some_and(|data| data.damaged) {
        let text = format!("{} {what} a data directory that an interrupted rewind has left", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
    }
}

/// `host` runs `pg_rewind`, whose crash recovery would make inconsistent data look consistent.
pub fn check_consistent(world: &mut World, host: usize) {
    if world.hosts[host].pg.data.as_ref().is_some_and(Data::is_newly_rewound) {
        let text = format!("{} rewinds data that is not consistent", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
    }
}

/// The agent on `host` has decided. It does not join with a clone whose base backup ends after the fork point: on the new timeline, that
/// would never be consistent.
pub fn check_backup_end(world: &mut World, host: usize) {
    let Some(turn) = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn()) else { return };
    let (Dcs::Seen(cluster), Reason::RejoinStart { .. }) = (&turn.observation.dcs, &turn.reason) else { return };
    let Some(data) = world.hosts[host].pg.data.as_ref().filter(|data| data.is_new_clone()) else { return };
    let timeline = world.wal.timeline(data.at.branch);
    let leader = cluster.leader.as_ref().and_then(|leader| cluster.members.get(&leader.name));
    if leader.is_some_and(|it| it.timeline > Some(timeline))
        && cluster.history.switches.end_of(timeline).is_some_and(|fork| fork.0 < data.at.lsn)
    {
        let text = format!("{} starts a clone whose base backup ends after the fork point", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
    }
}

/// `host` skips its rewind from `source`, because its WAL seems to end before the fork point.
pub fn check_behind(world: &mut World, host: usize, source: usize) {
    let (Some(mine), Some(theirs)) = (&world.hosts[host].pg.data, &world.host_at(source).pg.data) else { return };
    let is_current = world.wal.timeline(theirs.at.branch) == world.zk.committed.cluster.history.timeline();
    if is_current && !world.wal.contains(theirs.at, mine.at) {
        let text = format!("{} skips its rewind although it has diverged", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
    }
}

/// The agent on `host` has decided. It begins no rewind from a primary that it knows to be switching over.
pub fn check_source_stays(world: &mut World, host: usize) {
    let Some(turn) = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn()) else { return };
    let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
    let from = cluster.request(turn.observation.wall_clock).and_then(|(request, _)| request.leader.clone());
    let is_doomed = |action: &Action| {
        matches!(action, Action::Rewind(source)
            if cluster.mode() == Mode::Demoting || from.clone().is_some_and(|from| *source == Upstream::from(from)))
    };
    if turn.actions.iter().any(is_doomed) {
        let text = format!("{} begins a rewind although a switchover is about to stop its source", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
    }
}

/// The agent on `host` has decided. Unless forced, it does not stop for a switchover while it knows of a running rewind.
pub fn check_rewind_finishes(world: &mut World, host: usize) {
    let Some(turn) = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn()) else { return };
    let (Dcs::Seen(cluster), Reason::HandingOver { .. }) = (&turn.observation.dcs, &turn.reason) else { return };
    let request = cluster.request(turn.observation.wall_clock);
    let is_optional = request.is_some_and(|(request, _)| request.leader.is_some() && !request.force);
    if let Some((name, _)) = cluster.members.iter().find(|(_, member)| member.is_rewinding && is_optional) {
        let text = format!("{} stops for a switchover while {name} runs pg_rewind", world.names[host]);
        world.violate(Violation::new("safe rejoin", text));
    }
}
