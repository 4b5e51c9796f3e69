//! Tests of ZooKeeper outages and failsafe mode.

use super::*;

#[test]
fn without_zookeeper_a_primary_that_died_is_restarted_under_its_lease() {
    let seen = observe(cluster(Some("me")), stopped(ControlState::InProduction));
    let mut obs = silent(seen.clone());
    assert_eq!(said(&obs), ["silent_restarting", "Start"]);
    assert!(matches!(decided(&obs).actions[..], [Action::Start(StartAs::Primary { epoch: Epoch(3), .. })]));
    let released = Memory {
        leading: LeaderMemory { release_ordered: Some(2), ..LeaderMemory::default() },
        epoch_version: Some(2),
        ..Memory::default()
    };
    assert_eq!(decide(&settings(), &released, &obs).actions, [], "another may lead by now");
    obs.data_dir_history.last_leader_epoch = Some(Epoch(2));
    assert_eq!(said(&obs), ["silent_waiting"], "it has not served under this lease");
}

#[test]
fn without_zookeeper_and_lease_postgres_runs_to_be_read() {
    let mut obs = silent(observe(cluster(Some("me")), stopped(ControlState::InProduction)));
    obs.lease = None;
    obs.data_dir_history.cluster = Some(SystemId(7));
    assert_eq!(decided(&obs).reason, Reason::SilentStarting);
    assert_eq!(decided(&obs).actions, [Action::Start(StartAs::Standby(None))]);
    obs.promise = Some(Promise { to: name("peer"), epoch: Epoch(3), until: NOW + Millis(1) });
    assert_eq!(decided(&obs).actions, [Action::Start(StartAs::Standby(Some(name("peer").into())))]);
    let mut paused = cluster(Some("peer"));
    paused.config = configured(ClusterSettings { pause: true, ..ClusterSettings::default() });
    let held = decided(&observe(paused, stopped(ControlState::InArchiveRecovery))).memory;
    assert_eq!(decide(&settings(), &held, &obs).reason, Reason::SilentWaiting);
    obs.data_dir_history.cluster = Some(SystemId(8));
    assert_eq!(decided(&obs).reason, Reason::SilentWaiting, "it is here by mistake");
}

#[test]
fn a_standby_that_started_before_its_first_promise_then_follows_the_primary() {
    let mut crashed = silent(observe(cluster(Some("peer")), stopped(ControlState::InArchiveRecovery)));
    crashed.lease = None;
    crashed.data_dir_history.cluster = Some(SystemId(7));
    let started = decided(&crashed);
    assert_eq!(started.actions, [Action::Start(StartAs::Standby(None))]);

    let detached = Standby { upstream: None, streaming: false, ..standby().standby().unwrap().clone() };
    let mut obs = Observation { postgres: running(Role::Standby(detached)), ..crashed };
    let follow = Action::Follow(Some(name("peer").into()));
    let follows = |settings: &Settings, memory: &Memory, obs: &Observation| {
        decide(settings, memory, obs).actions.contains(&follow)
    };
    assert!(!follows(&settings(), &started.memory, &obs), "it knows no primary");
    obs.promise = Some(Promise { to: name("peer"), epoch: Epoch(3), until: NOW + Millis(1) });
    assert!(follows(&settings(), &started.memory, &obs));
    assert!(!follows(&Settings { nostream: true, ..settings() }, &started.memory, &obs));

    let election = Observation { lease: None, ..observe(cluster(None), obs.postgres.clone()) };
    let voted = decide(&settings(), &started.memory, &election).memory;
    assert!(!follows(&settings(), &voted, &obs), "its vote may be in use");
}

fn overdue(obs: Observation) -> Observation {
    silent(Observation { now: lease().sent + Millis(1750), ..obs })
}

pub(super) fn failsafe_cluster(leader: Option<&str>) -> Cluster {
    let mut cluster = cluster(leader);
    cluster.config = configured(ClusterSettings { failsafe_mode: true, ..cluster.settings().clone() });
    cluster.failsafe = may_lead_in_failsafe([name("me"), name("peer")]);
    cluster
}

#[test]
fn a_primary_without_zookeeper_asks_everybody_who_might_lead() {
    let seen = observe(failsafe_cluster(Some("me")), primary());
    let memory = decided(&seen).memory;
    assert_eq!(decide(&settings(), &memory, &silent(seen.clone())).actions, [], "ZooKeeper may be electing a leader");
    let decision = decide(&settings(), &memory, &overdue(seen));
    assert_eq!(decision.reason, Reason::Failsafe);
    assert_eq!(decision.actions, [Action::RenewByPromise { epoch: Epoch(3), members: [name("peer")].into() }]);
}

/// Promises would keep it the primary for ever.
#[test]
fn a_primary_that_hangs_without_zookeeper_is_ended() {
    let memory = decided(&observe(failsafe_cluster(Some("me")), primary())).memory;
    let failure = Failure::new(Class::Other, "no answer");
    let mute = Postgres::Unresponsive { since: NOW, was_primary: true, failure, works: false };
    let mut obs = silent(observe(failsafe_cluster(Some("me")), mute));
    let first = decide(&settings(), &memory, &obs);
    assert_eq!(first.reason, Reason::Failsafe);
    obs.now = NOW + Millis(999);
    assert_ne!(decide(&settings(), &first.memory, &obs).actions, [Action::Fence], "it may be busy");
    obs.now = NOW + Millis(1000);
    assert_eq!(decide(&settings(), &first.memory, &obs).actions, [Action::Fence]);
}

#[test]
fn a_member_that_may_be_on_record_by_now_is_asked_too() {
    let mut cluster = failsafe_cluster(Some("me"));
    cluster.members.insert(name("third"), Member::default());
    let seen = observe(cluster, primary());
    let decision = decided(&seen);
    assert_eq!(decision.reason, Reason::RecordingFailsafe);
    let silent = decide(&settings(), &decision.memory, &overdue(seen));
    let members = [name("peer"), name("third")].into();
    assert_eq!(silent.actions, [Action::RenewByPromise { epoch: Epoch(3), members }]);
}

#[test]
fn who_has_been_ordered_off_the_record_altogether_makes_failsafe_mode_useless() {
    let mut cluster = failsafe_cluster(Some("me"));
    cluster.config = configured(ClusterSettings { failsafe_mode: false, ..cluster.settings().clone() });
    let seen = observe(cluster, primary());
    let decision = decided(&seen);
    assert!(
        matches!(&decision.actions[..], [Action::Write(Write::WriteFailsafe { members, .. })] if members.is_empty())
    );
    assert_eq!(decide(&settings(), &decision.memory, &silent(seen)).reason, Reason::SilentLeading);
}

/// A standby whose leader has lost its ZooKeeper session.
fn after_expiry() -> Observation {
    let mut cluster = failsafe_cluster(None);
    cluster.epoch.released = false;
    let last_renewal = Some(LastRenewal { version: Some(7), seen: NOW - Millis(12_000) });
    Observation { last_renewal, ..observe(cluster, standby()) }
}

#[test]
fn a_promise_binds_until_it_ends_or_another_has_led() {
    let mut obs = after_expiry();
    obs.promise = Some(Promise { to: name("peer"), epoch: Epoch(3), until: NOW + Millis(1) });
    assert_eq!(said(&obs), ["promised"]);
    obs.promise = Some(Promise { to: name("peer"), epoch: Epoch(3), until: NOW });
    assert_eq!(said(&obs), ["taking_leadership", "LeaveArchive", "TakeLeadership"]);
    obs.promise = Some(Promise { to: name("peer"), epoch: Epoch(2), until: NOW + Millis(1) });
    assert_eq!(said(&obs), ["taking_leadership", "LeaveArchive", "TakeLeadership"]);
}

#[test]
fn whom_a_primary_in_failsafe_mode_does_not_count_on_does_not_lead() {
    let mut cluster = failsafe_cluster(None);
    cluster.failsafe.members.remove(&name("me"));
    assert_eq!(said(&observe(cluster, standby())), ["not_in_failsafe"]);
    let mut obs = after_expiry();
    obs.up_since = NOW - Millis(5999);
    assert_eq!(said(&obs), ["just_booted"]);
}
