//! Tests of switchovers, and of a leader that releases the lock because it cannot serve.

use super::*;

#[test]
fn a_switchover_stops_cleanly_then_releases() {
    let request = |candidate: &str| asks(Some("me"), Some(candidate), 4);
    let mut all = cluster(Some("me"));
    all.failover = request("peer");
    assert_eq!(said(&observe(all.clone(), primary())), ["handing_over", "Stop"]);
    assert_eq!(
        said(&observe(all.clone(), stopped(ControlState::ShutDown))),
        ["handed_over", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]
    );
    all.failover = request("nobody");
    let refused = decided(&observe(all.clone(), primary()));
    // The reason stays in the place of the request, for whichever member was asked.
    let why = Some("nobody is not alive".to_owned());
    assert_eq!(refused.actions, [Action::Write(Write::ClearFailover { version: 2, failover: 4, refused: why })]);
    // In a pause the others do not take over of themselves.
    let mut paused = cluster(Some("me"));
    paused.config = configured(ClusterSettings { pause: true, ..paused.settings().clone() });
    paused.failover = asks(Some("me"), None, 4);
    assert_eq!(said(&observe(paused.clone(), primary())), ["switchover_refused", "ClearFailover"]);
    paused.failover = request("peer");
    assert_eq!(said(&observe(paused, primary())), ["handing_over", "Stop"]);
    // The new leader clears the request.
    all.failover = asks(Some("peer"), Some("me"), 4);
    assert_eq!(said(&observe(all, primary())), ["switchover_done", "ClearFailover"]);
}

#[test]
fn a_former_leader_waits_a_moment_for_its_successor_before_it_starts_postgres() {
    let mut vacant = cluster(None);
    (vacant.epoch.leader, vacant.epoch.released) = (Some(name("me")), true);
    let obs = observe(vacant.clone(), stopped(ControlState::ShutDown));
    let first = decided(&obs);
    assert_eq!((first.reason.code(), &first.actions[..]), ("awaiting_successor", &[][..]));
    let later = Observation { now: NOW + first.wake, ..obs };
    assert_eq!(decide(&settings(), &first.memory, &later).reason.code(), "starting_unled", "nobody came");
    vacant.members.remove(&name("peer"));
    assert_eq!(said(&observe(vacant, stopped(ControlState::ShutDown)))[0], "starting_unled", "nobody can come");
}

#[test]
fn a_failing_disk_gives_the_leadership_away_and_does_not_take_it() {
    let mut obs = observe(cluster(Some("me")), primary());
    obs.disk = Disk::Full;
    let memory = broken(6000);
    let decision = decide(&settings(), &memory, &obs);
    assert_eq!((decision.reason.code(), decision.actions.last()), ("disk_failing", Some(&Action::Fence)));
    assert_eq!(said(&obs)[0], "leading", "a moment is no reason");
    let mut moves = broken(2999);
    moves.disk = moves.disk.map(|disk| DiskFault { flushed: Some(Lsn(900)), ..disk });
    assert_eq!(decide(&settings(), &moves, &obs).reason.code(), "leading", "WAL gets through");
    moves.disk = moves.disk.map(|disk| DiskFault { since: NOW - Millis(3000), ..disk });
    assert_eq!(decide(&settings(), &moves, &obs).reason.code(), "disk_failing", "it stays full");
    let read_only = Observation { disk: Disk::ReadOnly, ..obs.clone() };
    assert_eq!(said(&read_only)[0], "disk_failing", "nobody waits for what does not pass by itself");
    obs.postgres = stopped(ControlState::InProduction);
    let decision = decide(&settings(), &memory, &obs);
    assert!(matches!(decision.actions[..], [.., Action::Write(Write::ReleaseLeadership { .. })]), "{decision:?}");
    let mut vacant = observe(cluster(None), standby());
    vacant.disk = Disk::ReadOnly;
    assert_eq!(decide(&settings(), &memory, &vacant).reason.code(), "disk_failing");
}

#[test]
fn without_an_heir_a_failing_disk_is_better_than_nothing() {
    let mut alone = cluster(Some("me"));
    alone.members.remove(&name("peer"));
    let mut obs = observe(alone, primary());
    obs.disk = Disk::Full;
    let memory = broken(9000);
    assert!(!decide(&settings(), &memory, &obs).actions.contains(&Action::Fence));
}

#[test]
fn a_start_that_takes_too_long_lets_another_take_over() {
    let mut all = cluster(Some("me"));
    all.config =
        configured(ClusterSettings { primary_start_timeout: Millis::from_secs(60), ..ClusterSettings::default() });
    let mut obs = observe(all, Postgres::Starting { since: NOW, as_primary: true, awaits: None });
    obs.job = Some(RunningJob { kind: JobKind::Start, since: NOW - Millis(100), writes: true, abandoned: false });
    let down = |ago| Memory {
        leading: LeaderMemory {
            down_since: Some(NOW - Millis::from_secs(ago)),
            recent_candidates: [name("peer")].into(),
            ..LeaderMemory::default()
        },
        ..Memory::default()
    };
    let begun = decide(&settings(), &down(59), &obs);
    assert_eq!(begun.reason.code(), "busy");
    let over = decide(&settings(), &down(60), &obs);
    assert_eq!((over.reason.code(), &over.actions[..]), ("start_overdue", &[Action::CancelJob, Action::Fence][..]));
    obs.job = None;
    obs.postgres = stopped(ControlState::InProduction);
    assert_eq!(decide(&settings(), &down(59), &obs).reason.code(), "crashed_restarting");
    let over = decide(&settings(), &down(60), &obs);
    assert!(matches!(over.actions[..], [.., Action::Write(Write::ReleaseLeadership { .. })]), "{over:?}");
}

/// One whose thread waits for a disk when it is given up.
#[test]
fn a_leader_gives_way_when_a_job_that_was_given_up_does_not_end() {
    let mut obs = observe(cluster(Some("me")), Postgres::Starting { since: NOW, as_primary: true, awaits: None });
    let job = |writes| Some(RunningJob { kind: JobKind::Start, since: NOW, writes, abandoned: true });
    obs.job = job(true);
    assert_eq!(said(&obs), ["job_stuck", "Fence"], "it had ordered the start before");
    obs.job = job(false);
    obs.postgres = stopped(ControlState::InProduction);
    assert_eq!(said(&obs), ["job_stuck", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]);
    // Nothing of it can come any more: what guards against it may go.
    obs.lease = Some(Lease { counted_from: Instant(0), ..lease() });
    obs.dcs = Dcs::Silent { since: NOW };
    obs.watchdog = Watchdog::Armed;
    assert_eq!(said(&obs), ["standing_down", "DisarmWatchdog", "ForgetLease"]);
    obs.request = Some(Request::Shutdown);
    obs.watchdog = Watchdog::Off;
    obs.lease = None;
    assert_eq!(said(&obs), ["shut_down", "DisarmWatchdog", "ForgetLease", "Exit"]);
    obs.postgres = standby();
    assert_eq!(said(&obs), ["shutting_down", "Fence"]);
}

#[test]
fn beside_a_job_that_does_not_end_a_standby_begins_nothing() {
    let mut obs = observe(cluster(Some("peer")), Postgres::NoData);
    obs.lease = None;
    obs.job = Some(RunningJob { kind: JobKind::Clone, since: NOW, writes: false, abandoned: true });
    assert_eq!(said(&obs), ["job_stuck"]);
}

/// The end of a job is told; until then only a lease needs looking after.
#[test]
fn a_long_job_is_not_looked_at_all_the_time() {
    let mut obs = observe(cluster(Some("peer")), Postgres::NoData);
    obs.lease = None;
    obs.job = Some(RunningJob { kind: JobKind::Clone, since: NOW, writes: false, abandoned: false });
    let decision = decide(&settings(), &Memory::default(), &obs);
    assert_eq!((decision.reason.code(), decision.wake), ("busy", settings().timing.heartbeat));
}

#[test]
fn a_stop_that_takes_too_long_is_made_short_where_commits_wait() {
    let mut all = cluster(Some("me"));
    let timeout = Some(Millis::from_secs(10));
    all.config = configured(ClusterSettings { primary_stop_timeout: timeout, ..all.settings().clone() });
    let mut obs = observe(all, primary());
    for (ago, code) in [(9, "busy"), (10, "stop_overdue")] {
        obs.job = Some(RunningJob {
            kind: JobKind::Stop,
            since: NOW - Millis::from_secs(ago),
            writes: false,
            abandoned: false,
        });
        assert_eq!(said(&obs)[0], code);
    }
}

#[test]
fn a_switchover_that_nobody_took_is_not_tried_again() {
    let mut all = cluster(Some("me"));
    all.failover = asks(Some("me"), Some("peer"), 4);
    let obs = observe(all, primary());
    assert_eq!(said(&obs)[0], "handing_over");
    let memory =
        Memory { candidate: ElectionMemory { taken_with: Some(4), ..ElectionMemory::default() }, ..Memory::default() };
    let decision = decide(&settings(), &memory, &obs);
    assert_eq!(decision.reason.code(), "switchover_refused");
    let why = Some("peer did not take over in time".to_owned());
    assert_eq!(decision.actions, [Action::Write(Write::ClearFailover { version: 2, failover: 4, refused: why })]);
    // It was answered. A znode that is made anew has an old version, and another request.
    let answered = decide(&settings(), &memory, &observe(cluster(Some("me")), primary()));
    let decision = decide(&settings(), &answered.memory, &obs);
    assert_eq!(decision.reason.code(), "handing_over");
}

#[test]
fn a_standby_that_streams_is_an_heir_before_its_znode_says_that_it_runs() {
    let mut all = cluster(Some("me"));
    all.members.get_mut(&name("peer")).unwrap().is_running = false;
    let memory = decided(&observe(all.clone(), primary())).memory;
    let crashed = observe(all, stopped(ControlState::InProduction));
    assert_eq!(decide(&settings(), &memory, &crashed).reason.code(), "crashed_handing_over");
    assert_eq!(decided(&crashed).reason.code(), "crashed_restarting");
}
