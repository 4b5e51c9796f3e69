//! Tests of the choice of synchronous standbys.

use super::switchover_readiness::{MB, at, last, with_third};
use super::*;

/// Found by seed 60006235: a record that was sent, not answered, and written when Postgres waited for another standby.
#[test]
fn an_unanswered_write_of_the_record_is_made_harmless_first() {
    let mut all = cluster(Some("me"));
    all.sync.standbys.clear();
    let obs = observe(all, primary());
    let ordered =
        Memory { leading: LeaderMemory { sync_ordered: Some(5), ..LeaderMemory::default() }, ..Memory::default() };
    assert_eq!(decide(&settings(), &ordered, &obs).reason, Reason::ConfirmingSync);
    let written =
        Memory { leading: LeaderMemory { sync_ordered: Some(4), ..LeaderMemory::default() }, ..Memory::default() };
    assert_ne!(decide(&settings(), &written, &obs).reason, Reason::ConfirmingSync);
}

#[test]
fn a_synchronous_standby_that_confirms_nothing_gives_way_to_another() {
    let mut all = cluster(Some("me"));
    all.members.insert(name("third"), Member { stream: Some(stream("third")), ..all.members[&name("peer")].clone() });
    let mut obs = observe(all, primary());
    let Postgres::Running(running) = &mut obs.postgres else { panic!("it runs") };
    let Role::Primary(primary) = &mut running.role else { panic!("a primary") };
    primary.flushed = Lsn(1200);
    primary.slots = slots(&[("peer", true), ("third", true)]);
    let third =
        Sender { name: stream("third").to_string(), named: None, flushed: Lsn(1200), ..primary.senders[0].clone() };
    primary.senders.push(third);
    let still = |ago, position| {
        let still = Stall { position: Lsn(position), since: NOW - Millis(ago) };
        Memory {
            leading: LeaderMemory { unconfirmed: [(name("peer"), still)].into(), ..LeaderMemory::default() },
            ..Memory::default()
        }
    };
    let decision = decide(&settings(), &still(999, 1000), &obs);
    assert_eq!((decision.reason.code(), decision.wake), ("leading", Millis(1)));
    assert_eq!(decide(&settings(), &still(9000, 900), &obs).reason.code(), "leading", "it gets on");
    // Commits wait for both for a moment, and nobody is without a successor.
    let awaited = "2 of peer, third".to_owned();
    assert_eq!(decide(&settings(), &still(1000, 1000), &obs).reason, Reason::ChangingSyncNames { awaited });
}

/// One cut link has cost the primary its standby and its ZooKeeper server.
#[test]
fn a_standby_that_confirms_nothing_is_noticed_while_zookeeper_is_silent() {
    let mut obs = observe(cluster(Some("me")), primary());
    let Postgres::Running(running) = &mut obs.postgres else { panic!("it runs") };
    let Role::Primary(primary) = &mut running.role else { panic!("a primary") };
    primary.flushed = Lsn(1200);
    let unconfirmed = |memory: &Memory| memory.leading.unconfirmed.get(&name("peer")).map(|still| still.since);
    let seen = obs.dcs.clone();
    let silent = decide(&settings(), &Memory::default(), &silent(obs.clone())).memory;
    assert_eq!(unconfirmed(&silent), Some(NOW));
    let later = Observation { dcs: seen, now: NOW + Millis(900), ..obs };
    assert_eq!(unconfirmed(&decide(&settings(), &silent, &later).memory), Some(NOW));
}

#[test]
fn a_primary_that_writes_looks_more_often_whether_its_standby_gets_on() {
    let obs = observe(cluster(Some("me")), primary());
    let wake = |written| {
        decide(
            &settings(),
            &Memory { leading: LeaderMemory { written, ..LeaderMemory::default() }, ..Memory::default() },
            &obs,
        )
        .wake
    };
    let usual = wake(None);
    assert_eq!(wake(Some((Lsn(1000), true))), usual, "it has written before, and not since");
    assert_eq!(wake(Some((Lsn(900), false))), Millis(500));
}

/// An operator has paused the replay of a standby that commits wait for until it has replayed them.
#[test]
fn a_synchronous_standby_that_does_not_replay_gives_way_where_commits_wait_for_that() {
    let mut all = cluster(Some("me"));
    let third = Member { stream: Some(stream("third")), ..all.members[&name("peer")].clone() };
    all.members.insert(name("third"), third);
    let after = |synchronous_commit, commits_wait| {
        let mut postgres = primary();
        if let Postgres::Running(running) = &mut postgres
            && let Role::Primary(primary) = &mut running.role
        {
            (primary.synchronous_commit, primary.commits_wait) = (synchronous_commit, commits_wait);
            primary.senders[0].replayed = Lsn(500);
            let third = Sender {
                name: stream("third").to_string(),
                named: None,
                replayed: Lsn(1000),
                ..primary.senders[0].clone()
            };
            primary.senders.push(third);
        }
        let mut obs = observe(all.clone(), postgres);
        let memory = decided(&obs).memory;
        obs.now = NOW + Millis(settings().timing.heartbeat.0 * 2);
        obs.lease = obs.lease.map(|lease| lease.renewed(obs.now, &settings().timing));
        decide(&settings(), &memory, &obs).reason.code()
    };
    assert_eq!(after(SynchronousCommit::RemoteApply, true), "changing_sync_names");
    // It tells what it has replayed when somebody waits for that.
    assert_eq!(after(SynchronousCommit::RemoteApply, false), "leading");
    assert_eq!(after(SynchronousCommit::On, true), "leading");
}

#[test]
fn a_primary_that_no_standby_protects_says_so() {
    let alone = |strict, stays_on_record: bool| {
        let mut all = cluster(Some("me"));
        all.members.remove(&name("peer"));
        if !stays_on_record {
            all.sync.standbys.clear();
        }
        all.config = configured(ClusterSettings {
            synchronous_mode: SynchronousMode::On,
            synchronous_mode_strict: strict,
            ..ClusterSettings::default()
        });
        let mut postgres = primary();
        if let Postgres::Running(running) = &mut postgres
            && let Role::Primary(primary) = &mut running.role
        {
            primary.senders.clear();
            if !stays_on_record {
                primary.sync_names = if strict { StandbyNames::Nobody } else { StandbyNames::Nothing }.render();
            }
            primary.slots = Slots::default();
        }
        said(&observe(all, postgres))
    };
    assert_eq!(alone(false, false), ["leading_alone"]);
    assert_eq!(alone(true, false), ["commits_wait"]);
    assert_eq!(alone(true, true), ["commits_wait"]);
}

#[test]
fn the_priority_of_a_lagging_standby_counts_only_after_it_has_kept_up_for_a_while() {
    let mut all = with_third(cluster(Some("me")));
    all.members.get_mut(&name("third")).unwrap().failover_priority = 2;
    let lag = |all: &Cluster, millis: u64, lag: u64| {
        let mut obs = at(all, millis, 1000 + millis, &[("peer", 0), ("third", 0)]);
        let mut server = obs.postgres.primary().unwrap().clone();
        (server.senders[1].flushed, server.senders[1].named) = (Lsn(server.flushed.0 - lag * MB), None);
        obs.postgres = running(Role::Primary(server));
        obs
    };
    let code = |lags: &[(u64, u64)]| {
        let observations: Vec<_> = lags.iter().map(|(millis, mb)| lag(&all, *millis, *mb)).collect();
        last(&observations).reason.code()
    };
    assert_eq!(code(&[(0, 1)]), "changing_sync_names");
    assert_eq!(code(&[(0, 2)]), "leading");
    assert_eq!(code(&[(0, 2), (1000, 0), (15_000, 0)]), "leading");
    assert_eq!(code(&[(0, 2), (1000, 0), (16_000, 0)]), "changing_sync_names");
    assert_eq!(code(&[(0, 2), (1000, 0), (10_000, 2), (16_000, 0)]), "leading");
}
