//! Tests of planned stops: the drain of the pooler, and the refusal if a transaction outlasts it or a standby fails.

use super::*;

const TRANSACTION: &str = "pid 4711 is still in a transaction";
const REFUSAL: &str = "the pooler was not drained in time: pid 4711 is still in a transaction";

fn with_pooler(memory: &Memory, obs: &Observation) -> Decision {
    decide(&Settings { drain_timeout: Some(Millis::from_secs(3)), ..settings() }, memory, obs)
}

fn drain_of(decision: &Decision) -> Option<Drain> {
    decision.actions.iter().find_map(|action| match action {
        Action::Stop { drain, .. } => Some(*drain),
        _ => None,
    })
}

/// The primary, with a request in this version of `failover`.
fn switchover(version: i32, force: bool) -> Observation {
    let mut cluster = cluster(Some("me"));
    cluster.failover = asks(Some("me"), Some("peer"), version);
    cluster.failover.force = force;
    observe(cluster, primary())
}

fn requested(request: Request, leader: &str, postgres: Postgres) -> Observation {
    Observation { request: Some(request), ..observe(cluster(Some(leader)), postgres) }
}

fn canceled(obs: Observation) -> Observation {
    let ended = EndedJob { kind: JobKind::Stop, outcome: Outcome::Canceled(TRANSACTION.to_owned()) };
    Observation { ended: Some(ended), ..obs }
}

#[test]
fn only_an_unforced_switchover_or_restart_requires_the_drain() {
    let mut failover = cluster(Some("me"));
    failover.failover = asks(None, Some("peer"), 4);
    for (what, obs, drain) in [
        ("switchover", switchover(4, false), Drain::Required),
        ("primary's restart", requested(Request::Restart, "me", primary()), Drain::Required),
        ("standby's restart", requested(Request::Restart, "peer", standby()), Drain::Required),
        ("restart without a connection", requested(Request::Restart, "me", refusing(true)), Drain::Required),
        ("forced switchover", switchover(4, true), Drain::BestEffort),
        ("forced restart", requested(Request::ForcedRestart, "me", primary()), Drain::BestEffort),
        ("failover", observe(failover, primary()), Drain::BestEffort),
        ("primary's shutdown", requested(Request::Shutdown, "me", primary()), Drain::BestEffort),
        ("standby's shutdown", requested(Request::Shutdown, "peer", standby()), Drain::BestEffort),
        ("reinitialization", requested(Request::Reinitialize, "peer", standby()), Drain::BestEffort),
    ] {
        assert_eq!(drain_of(&with_pooler(&Memory::default(), &obs)), Some(drain), "{what}");
        assert_eq!(drain_of(&decided(&obs)), Some(Drain::Skip), "{what} without a pooler");
    }
}

#[test]
fn a_stop_for_a_failing_disk_does_not_wait() {
    let mut asynchronous = cluster(Some("me"));
    let mode = SynchronousMode::Off;
    asynchronous.config = configured(ClusterSettings { synchronous_mode: mode, ..ClusterSettings::default() });
    let obs = Observation { disk: Disk::Full, ..observe(asynchronous, primary()) };
    let decision = with_pooler(&broken(6000), &obs);
    assert_eq!((decision.reason.code(), drain_of(&decision)), ("disk_failing", Some(Drain::Skip)));
}

#[test]
fn a_canceled_stop_refuses_the_switchover_and_the_next_one_starts_at_once() {
    let stopping = with_pooler(&Memory::default(), &switchover(4, false));
    let refused = with_pooler(&stopping.memory, &canceled(switchover(4, false)));
    assert_eq!(refused.reason, Reason::SwitchoverRefused { why: REFUSAL.to_owned() });
    let clear = Write::ClearFailover { version: 2, failover: 4, refused: Some(REFUSAL.to_owned()) };
    assert_eq!(refused.actions, [Action::Write(clear)]);
    for (force, drain) in [(false, Drain::Required), (true, Drain::BestEffort)] {
        assert_eq!(drain_of(&with_pooler(&refused.memory, &switchover(6, force))), Some(drain));
    }
}

#[test]
fn the_refusal_is_written_when_zookeeper_returns() {
    let stopping = with_pooler(&Memory::default(), &switchover(4, false));
    let outage = with_pooler(&stopping.memory, &silent(canceled(switchover(4, false))));
    assert_eq!(with_pooler(&outage.memory, &switchover(4, false)).reason.code(), "switchover_refused");
}

#[test]
fn a_request_that_arrives_during_the_drain_is_not_refused() {
    let stopping = with_pooler(&Memory::default(), &switchover(4, false));
    let next = with_pooler(&stopping.memory, &canceled(switchover(5, true)));
    assert_eq!(drain_of(&next), Some(Drain::BestEffort));
}

#[test]
fn a_canceled_restart_is_reported_and_the_next_one_starts_at_once() {
    for (leader, postgres) in [("me", primary()), ("peer", standby())] {
        let restart = requested(Request::Restart, leader, postgres);
        let stopping = with_pooler(&Memory::default(), &restart);
        let refused = with_pooler(&stopping.memory, &canceled(Observation { request: None, ..restart.clone() }));
        assert_eq!((&refused.reason, drain_of(&refused)), (&Reason::RestartRefused { why: REFUSAL.to_owned() }, None));
        assert_eq!(drain_of(&with_pooler(&refused.memory, &restart)), Some(Drain::Required));
    }
}

#[test]
fn the_drain_extends_primary_stop_timeout_and_the_lease_is_renewed() {
    let mut cluster = cluster(Some("me"));
    let timeout = Some(Millis::from_secs(2));
    cluster.config = configured(ClusterSettings { primary_stop_timeout: timeout, ..cluster.settings().clone() });
    let mut obs = observe(cluster, primary());
    obs.lease = Some(Lease { sent: NOW - settings().timing.heartbeat, ..lease() });
    for (seconds, code) in [(4, "busy"), (5, "stop_overdue")] {
        let since = NOW - Millis::from_secs(seconds);
        obs.job = Some(RunningJob { kind: JobKind::Stop, since, writes: false, abandoned: false });
        let decision = with_pooler(&Memory::default(), &obs);
        assert_eq!(decision.reason.code(), code);
        assert!(matches!(decision.actions[..], [Action::Write(Write::Renew { .. }), ..]), "{decision:?}");
    }
}

/// The same observation during a stop, after the synchronous standby has disconnected.
fn without_standby(mut obs: Observation) -> Observation {
    obs.job = Some(RunningJob { kind: JobKind::Stop, since: NOW, writes: false, abandoned: false });
    if let Postgres::Running(running) = &mut obs.postgres
        && let Role::Primary(primary) = &mut running.role
    {
        primary.senders.clear();
    }
    obs
}

#[test]
fn a_failed_standby_calls_a_switchover_off_and_is_named() {
    let stopping = with_pooler(&Memory::default(), &switchover(4, true));
    let calling_off = with_pooler(&stopping.memory, &without_standby(switchover(4, true)));
    assert_eq!(calling_off.actions, [Action::CallOffStop("peer has stopped streaming".to_owned())]);
    // The stop may have signaled PostgreSQL by then.
    let ended = Some(EndedJob { kind: JobKind::Stop, outcome: Outcome::Done });
    let too_late = Observation { postgres: stopped(ControlState::ShutDown), ended, ..switchover(4, true) };
    for (obs, restarts) in [(canceled(switchover(4, true)), false), (too_late, true)] {
        let refused = with_pooler(&calling_off.memory, &obs);
        assert!(refused.reason.to_string().contains("peer has stopped streaming; try again"), "{refused:?}");
        assert_eq!(refused.actions.iter().any(|action| matches!(action, Action::Start(_))), restarts);
    }
}

#[test]
fn a_failed_standby_is_replaced_during_any_other_stop() {
    for request in [Request::Restart, Request::Shutdown] {
        let decision = with_pooler(&Memory::default(), &without_standby(requested(request, "me", primary())));
        assert_eq!(decision.reason.code(), "removing_sync_standby", "{request:?}");
    }
}

#[test]
fn a_former_primary_does_not_wait_for_a_candidate_that_does_not_respond() {
    let mut cluster = cluster(Some("me"));
    (cluster.leader, cluster.failover) = (None, asks(Some("me"), Some("peer"), 4));
    cluster.epoch.released = true;
    let mut obs = observe(cluster, standby());
    let asking = decided(&obs);
    assert_eq!(words(&asking), ["other_candidate", "AskPeers"]);
    let (positions, silent) = (BTreeMap::new(), [name("peer")].into());
    obs.peers = Some(PeerAnswers { asked: NOW, positions, silent, mute: BTreeSet::new(), contact: None });
    assert_eq!(decide(&settings(), &asking.memory, &obs).reason.code(), "taking_leadership");
}

#[test]
fn only_the_last_primary_with_all_its_wal_skips_the_archive() {
    for (epoch, published, skips) in
        [(Some(2), 1000, true), (Some(2), 1001, false), (Some(1), 1000, false), (None, 1000, false)]
    {
        let mut cluster = cluster(Some("me"));
        cluster.status.optime = Lsn(published);
        let mut obs = observe(cluster, standby());
        obs.data_dir_history.last_leader_epoch = epoch.map(Epoch);
        let decision = decided(&obs);
        assert_eq!((decision.reason.code(), decision.actions.contains(&Action::LeaveArchive)), ("promoting", skips));
    }
}
