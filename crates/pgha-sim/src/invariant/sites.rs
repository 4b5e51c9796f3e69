//! Of two sites only one accepts writes, a site switchover loses nothing, and no site discards its commits without consent.
//!
//! Source: docs/internals/safety.md, T1 to T6. `timeline` and `durability` span both sites.

use pgha_core::{
    decide::action::{Action, StartAs},
    observation::{Cluster, Dcs},
    wire::{Generation, Mode, site},
};

use crate::{
    model::site::REMOTE,
    scenario::{EPISODES, Moment, Sites},
    violation::Violation,
    world::World,
};

fn violated(world: &mut World, host: usize, what: &str) {
    world.violate(Violation::new("sites", format!("{} {what}", world.names[host])));
}

/// The generation of this site's last promotion. The first site begins with 1.
fn own(world: &World) -> Generation {
    world.site.promoted.map_or(Generation(1), |(generation, _)| generation)
}

/// `host` has acknowledged a commit.
pub fn check_acknowledged(world: &mut World, host: usize) {
    let theirs = world.other.as_ref().and_then(|other| other.site.promoted);
    let is_current = world.zk.committed.cluster.epoch.leader.as_ref() == Some(&world.names[host]);
    // In asynchronous mode, a former primary whose host was paused can commit until its guard runs.
    if (is_current || world.acknowledges(host))
        && theirs.is_some_and(|(generation, by_token)| by_token && generation > own(world))
    {
        violated(world, host, "acknowledges a commit after its site has handed over");
    }
}

/// The agent on `host` has decided.
pub fn check_decision(world: &mut World, host: usize) {
    let (Some(other), Some(agent)) = (&world.other, world.hosts[host].agent.as_deref()) else { return };
    let Some(turn) = agent.member.turn() else { return };
    let recorded = match &turn.observation.dcs {
        Dcs::Seen(cluster) => cluster.site.as_ref(),
        Dcs::Silent { .. } => agent.report.record.as_ref(),
    };
    let begins =
        turn.actions.iter().any(|it| matches!(it, Action::Promote { .. } | Action::Start(StartAs::Primary { .. })));
    let continues = turn.observation.may_accept_writes() && !turn.actions.contains(&Action::Fence);
    let is_newer = |generation| recorded.is_some_and(|it| generation > it.generation && !it.parity.owns(generation));
    let is_told = agent.other_site().and_then(|it| it.report.record).is_some_and(|it| is_newer(it.generation));
    let has_asked = agent.watches.iter().all(|watch| watch.checked.is_some());
    let is_promoted =
        turn.actions.iter().any(|it| matches!(it, Action::Promote { .. })) && !turn.observation.may_accept_writes();
    if is_told && (begins || continues) {
        violated(world, host, "serves writes although the other site has reported a newer generation");
    } else if is_promoted && !has_asked && other.site.promoted.is_some_and(|(generation, _)| is_newer(generation)) {
        violated(world, host, "is promoted before it has asked the other site, which is the primary site");
    } else if begins && world.site.promoted.is_none() && world.site.is_second {
        violated(world, host, "becomes the primary of a standby cluster");
    }
}

/// `host` has written to ZooKeeper, which had this state `before`.
pub fn check_write(world: &mut World, host: usize, before: &Cluster) {
    let after = world.zk.committed.cluster.clone();
    let (Some(other), Some(old), Some(new), Some(data)) =
        (&world.other, before.site.as_ref(), after.site.as_ref(), &world.hosts[host].pg.data)
    else {
        return;
    };
    let at = data.at;
    if new.token.is_some() && old.token.is_none() {
        world.site.demoted_at = Some(at);
        let is_replicated = other
            .hosts
            .iter()
            .flat_map(|it| it.pg.data.iter().chain(&it.pg.old))
            .any(|it| world.wal.contains(it.at, at));
        if !is_replicated && other.site.promoted.is_none() {
            violated(world, host, "issues a token that the other site cannot reach");
        }
        world.spring(Moment::ModeChange, host);
    } else if old.mode.is_standby()
        && !new.mode.is_standby()
        && before.site.version.or(after.status.version.filter(|it| Some(*it) != before.status.version)).is_some()
    {
        let by_token = old.mode == Mode::Standby;
        let is_whole = other.site.demoted_at.is_some_and(|end| world.wal.contains(at, end));
        let is_stale = old.generation >= new.generation;
        // Its primaries now owe what the other site has acknowledged; an operator's promotion gives that up.
        let inherits = by_token && own(other) < new.generation;
        world.oracle.promised =
            other.oracle.promised.iter().filter(|_| inherits).map(|(branch, end)| (*branch, *end)).collect();
        (world.site.promoted, world.oracle.newest) = (Some((new.generation, by_token)), None);
        for (consumer, theirs) in world.consumers.iter_mut().zip(&other.consumers) {
            consumer.has.extend(&theirs.has);
            consumer.made.extend(&theirs.made);
            consumer.settled = 0;
            consumer.is_unheard_of = !after.status.recorded_slots().contains_key(&consumer.slot);
        }
        world.reached.mark(if by_token { "site switchover" } else { "site promotion" });
        if by_token && is_stale {
            violated(world, host, "promotes its site by an outdated token");
        } else if by_token && !is_whole {
            violated(world, host, "promotes its site without all WAL of the demoted primary");
        }
        world.spring(Moment::ModeChange, host);
    } else if old.mode.is_standby()
        && !old.rejoin
        && after.history.timeline() != before.history.timeline()
        && after.site.version != before.site.version
    {
        let is_restored = other
            .oracle
            .restored
            .is_some_and(|it| world.is_abandoned(at, it) && world.wal.timeline(it.branch) > before.history.timeline());
        if old.mode != Mode::Standby || is_restored {
            violated(world, host, "decides to rewind its site without an operator's consent");
        }
    }
}

/// What is wrong with the roles, or with this standby cluster, at the end of a history.
pub(super) fn problem(world: &World) -> Option<String> {
    let (cluster, other) = (&world.zk.committed.cluster, world.other.as_ref()?);
    let modes = (cluster.mode(), other.zk.committed.cluster.mode());
    let is_calm = matches!(world.scenario.sites, Some((Sites::Switchovers, _)));
    match modes {
        (Mode::Primary, Mode::Standby) if is_calm && world.site.promoted != Some((Generation(1 + EPISODES), true)) => {
            Some("a site switchover has failed without a fault".to_owned())
        }
        (Mode::Primary, Mode::Standby) => None,
        (Mode::Standby, Mode::Primary) => {
            let (Some((leader, _)), Some((primary, _))) = (world.zk.committed.leader, other.zk.committed.leader) else {
                return Some("a site has no leader".to_owned());
            };
            (0..world.scenario.members).find_map(|member| {
                let (pg, name) = (&world.hosts[member].pg, &world.names[member]);
                let upstream = pg.server.as_ref().and_then(|server| server.receiver).map(|(from, _)| from);
                if upstream != Some(if member == leader { REMOTE + primary } else { leader }) {
                    return Some(format!("{name} does not follow the primary site"));
                }
                let slots = &pg.data.as_ref()?.slots;
                if let Some(consumer) = world.consumers.iter().find(|it| slots.is_synced(&it.slot)) {
                    return Some(format!("nothing can advance or drop the slot {} of {name}", consumer.slot));
                }
                slots.usable(&site::slot()).map(|_| format!("{name} still retains WAL for the other site"))
            })
        }
        (own, theirs) => Some(format!("the sites are {own} and {theirs}")),
    }
}
