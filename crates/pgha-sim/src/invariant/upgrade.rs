//! Through a major upgrade the cluster has one version at a time, and loses no commit that an operator has not given up.
//!
//! Source: docs/internals/safety.md, U1 to U6.

use pgha_core::observation::UpgradeStage;
use pgha_core::types::name::SystemId;

use crate::model::wal::Position;
use crate::violation::Violation;
use crate::world::World;

fn violated(world: &mut World, host: usize, what: &str) {
    world.violate(Violation::new("upgrade", format!("{} {what}", world.names[host])));
}

fn has_other_version(world: &World, host: usize) -> bool {
    let own = world.hosts[host].pg.data.as_ref().map(|data| data.system);
    let differs = own.zip(world.zk.committed.documents.system_id).is_some_and(|(own, current)| own != current);
    differs && !world.upgrades.attempts.is_empty()
}

fn lacks(world: &World, host: usize, origin: Option<Position>) -> bool {
    let data = world.hosts[host].pg.data.as_ref();
    data.zip(origin).is_none_or(|(data, origin)| !world.wal.contains(data.at, origin))
}

/// `host` has just changed the cluster's system identifier. Within one version, [`super::durability`] applies.
pub fn check_change(world: &mut World, host: usize, last: SystemId, next: SystemId) {
    let (wal, attempts) = (&world.wal, &world.upgrades.attempts);
    let promised = world.oracle.promised.iter().map(|(&branch, &lsn)| Position { branch, lsn });
    let mut promised = promised.filter(|it| wal.branch(it.branch).system == last);
    let loses = match attempts.get(&last) {
        Some(left) => !left.is_given_up && promised.next().is_some(),
        None => attempts.get(&next).and_then(|it| it.origin).is_none_or(|origin| {
            // An earlier asynchronous failover may have lost commits of other timelines.
            let counts = |it: Position| world.scenario.settings.is_synchronous() || it.branch == origin.branch;
            promised.any(|it| counts(it) && !wal.contains(origin, it))
        }),
    };
    if loses {
        violated(world, host, "changes to a version that lacks acknowledged commits");
    }
    if let Some(writer) =
        (0..world.scenario.members).find(|it| has_other_version(world, *it) && world.acknowledges(*it))
    {
        violated(world, writer, "still acknowledges writes when the version changes");
    }
}

/// `host` has just taken the leader lock. The reserve standby does so before it records the old version.
pub fn check_leader(world: &mut World, host: usize) {
    let record = world.zk.committed.cluster.upgrade.as_ref();
    if has_other_version(world, host) && record.is_some_and(|it| it.plan.reserve.as_ref() != Some(&world.names[host])) {
        violated(world, host, "leads with the other version");
    }
}

/// `host` is about to start PostgreSQL.
pub fn check_start(world: &mut World, host: usize) {
    let problem = match &world.hosts[host].pg.upgrade {
        Some(it) if it.stage.is_between() => "starts between the versions",
        Some(it) if it.is_void && !it.stage.runs_new() => "starts old data whose files the new version has used",
        Some(it) if it.differs => "starts linked data that differs from the primary's",
        _ => return,
    };
    violated(world, host, problem);
}

/// A client writes on `host`.
pub fn check_write(world: &mut World, host: usize) {
    let own = world.hosts[host].pg.data.as_ref().map(|data| data.system);
    if world.zk.committed.cluster.upgrade.as_ref().is_some_and(|it| Some(it.plan.to.system_id) == own && !it.released) {
        violated(world, host, "takes a client's write before the release");
    } else if has_other_version(world, host) && world.acknowledges(host) {
        violated(world, host, "takes a client's write on the other version");
    }
}

/// The agent on `host` has just made a decision.
pub fn check_reserve(world: &mut World, host: usize) {
    let Some(record) = world.zk.committed.cluster.upgrade.as_ref() else { return };
    let is_needed = !record.phase.is_cancelable() && !record.phase.is_over();
    let origin = world.upgrades.attempts.get(&record.plan.to.system_id).and_then(|it| it.origin);
    if is_needed && record.plan.reserve.as_ref() == Some(&world.names[host]) && lacks(world, host, origin) {
        violated(world, host, "is the reserve standby, and lacks data of the old version");
    }
}

/// What is wrong at the end of a history in which every member streams.
pub fn problem(world: &World) -> Option<String> {
    if let Some(record) = world.zk.committed.cluster.upgrade.as_ref().filter(|it| !it.phase.is_over()) {
        return Some(format!("the upgrade has not ended: {}", record.phase));
    }
    let closed = world.hosts.iter().position(|host| host.pg.stage() == Some(UpgradeStage::Closed))?;
    Some(format!("{} admits no clients", world.names[closed]))
}
