//! Tests of the leader's rules.

use super::*;

#[test]
fn a_healthy_primary_renews_when_it_is_due_and_does_nothing_else() {
    let mut obs = observe(cluster(Some("me")), primary());
    assert_eq!(said(&obs), ["leading"]);
    assert_eq!(decided(&obs).wake, Millis(900), "until the renewal is due");
    obs.now = NOW + Millis(900);
    assert_eq!(said(&obs), ["leading", "Renew"]);
}

#[test]
fn promotion_claims_the_sync_record_before_anything_else() {
    let mut all = cluster(Some("me"));
    all.sync.leader = Some(name("peer"));
    all.sync.standbys = BTreeSet::from([name("me")]);
    let mut obs = observe(all, standby());
    obs.data_dir_history.last_leader_epoch = None;
    assert_eq!(said(&obs), ["promoting", "WriteSync", "SetSyncNames", "ReserveTimeline", "Promote", "CreateSlots"]);
}

/// An operator made me the leader although I lack what I had confirmed. That it is given up is on record before I am a primary.
#[test]
fn what_is_given_up_is_recorded_before_the_promotion() {
    let mut all = cluster(Some("me"));
    all.sync.leader = Some(name("me"));
    all.sync.standbys.clear();
    let mut obs = observe(all.clone(), standby());
    obs.data_dir_history.last_leader_epoch = None;
    assert_eq!(said(&obs)[..2], ["promoting", "SetSyncNames"]);
    all.status.slots = [(name("me").slot(), Lsn(1_000_000))].into();
    obs.dcs = Dcs::Seen(Arc::new(all));
    assert_eq!(said(&obs)[..3], ["promoting", "WriteSync", "SetSyncNames"]);
}

#[test]
fn nobody_is_promoted_without_a_guard_or_a_required_watchdog() {
    let mut obs = observe(cluster(Some("me")), standby());
    obs.guard_alive = false;
    // A promotion of this leadership may go on in Postgres.
    assert_eq!(said(&obs), ["guard_missing", "Fence", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]);
    obs.data_dir_history.last_leader_epoch = None;
    assert_eq!(said(&obs), ["guard_missing", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]);
    let strict = Settings { watchdog_required: true, ..settings() };
    obs.guard_alive = true;
    obs.watchdog = Watchdog::Unusable;
    assert_eq!(decide(&strict, &Memory::default(), &obs).reason, Reason::WatchdogRequired);
}

#[test]
fn a_dead_postmaster_hands_over_when_a_synchronous_standby_is_ready() {
    let obs = observe(cluster(Some("me")), stopped(ControlState::InProduction));
    assert_eq!(said(&obs), ["crashed_handing_over", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]);
}

#[test]
fn a_dead_postmaster_restarts_in_place_when_there_is_no_heir() {
    let mut all = cluster(Some("me"));
    all.members.remove(&name("peer"));
    let decision = decided(&observe(all, stopped(ControlState::InProduction)));
    let not_after = lease().fence_at(&settings().timing);
    assert_eq!(decision.actions, [Action::Start(StartAs::Primary { epoch: Epoch(3), not_after })]);
}

#[test]
fn data_that_did_not_serve_in_this_leadership_starts_read_only() {
    let mut obs = observe(cluster(Some("me")), stopped(ControlState::InProduction));
    obs.data_dir_history.last_leader_epoch = Some(Epoch(2));
    assert_eq!(decided(&obs).actions, [Action::Start(StartAs::Standby(None))]);
}

#[test]
fn a_standby_that_does_not_come_up_does_not_keep_the_leadership() {
    let mut alone = cluster(Some("me"));
    alone.sync.standbys.clear();
    let limit = alone.settings().primary_start_timeout;
    let mut obs = observe(alone, Postgres::Starting { since: NOW, as_primary: false, awaits: None });
    obs.data_dir_history.last_leader_epoch = None;
    obs.now = NOW + limit - Millis(1);
    obs.lease = Some(Lease { sent: obs.now, counted_from: obs.now, ..lease() });
    assert_eq!(said(&obs), ["starting"]);
    obs.now = NOW + limit;
    assert_eq!(said(&obs), ["start_overdue", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]);
}

#[test]
fn an_agent_restarted_in_time_owns_its_leadership_again() {
    let mut all = cluster(Some("me"));
    all.leader = Some(Leader { name: name("me"), is_my_session: false });
    let mut obs = observe(all.clone(), primary());
    assert_eq!(said(&obs), ["reowning", "ReownLeadership"]);
    obs.lease = None;
    assert_eq!(said(&obs), ["lease_over", "Fence", "DisarmWatchdog", "ForgetLease"]);
    let mut obs = observe(all, stopped(ControlState::InProduction));
    assert_eq!(said(&obs), ["standing_down", "DisarmWatchdog", "ForgetLease"]);
    obs.lease = None;
    assert_eq!(said(&obs), ["dropping_stale_lock", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]);
}

#[test]
fn a_rebooted_leader_gives_way_while_its_postgres_starts() {
    let mut all = cluster(Some("me"));
    all.leader = Some(Leader { name: name("me"), is_my_session: false });
    let mut obs = observe(all.clone(), Postgres::Starting { since: NOW, as_primary: false, awaits: None });
    obs.job = Some(RunningJob { kind: JobKind::Start, since: NOW, writes: false, abandoned: false });
    obs.lease = None;
    assert_eq!(said(&obs), ["dropping_stale_lock", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]);
    all.sync.standbys.clear();
    let alone = Observation { dcs: Dcs::Seen(all.into()), ..obs.clone() };
    assert_eq!(said(&alone), ["busy"], "the others may lack commits");
    obs.data_dir_history.last_leader_epoch = None;
    assert_eq!(said(&obs), ["busy"], "the leadership may be a namesake's");
}

/// It serves the sessions that it has. Its end would help nobody.
#[test]
fn a_primary_that_refuses_the_agent_is_led_on() {
    let mut obs = observe(cluster(Some("me")), refusing(true));
    obs.now = NOW + Millis(900);
    let mut memory = Memory::default();
    // Ten minutes, through which each renewal is acknowledged.
    for _ in 0..600 {
        let decision = decide(&settings(), &memory, &obs);
        assert_eq!(decision.reason.code(), "postgres_refuses");
        assert!(matches!(decision.actions[..], [Action::Write(Write::Renew { .. })]), "{:?}", decision.actions);
        memory = decision.memory;
        let lease = obs.lease.unwrap();
        obs.lease = Some(Lease { sent: obs.now, counted_from: lease.sent, ..lease });
        obs.now = obs.now + Millis(1000);
    }
    // Without a renewal its time is over, as that of any primary.
    obs.now = obs.now + Millis(10_000);
    assert_eq!(said(&obs)[..2], ["lease_over", "Fence"]);
}

#[test]
fn a_primary_that_refuses_the_agent_does_what_an_operator_asks() {
    let mut obs = observe(cluster(Some("me")), refusing(true));
    obs.request = Some(Request::Restart);
    assert_eq!(said(&obs), ["restarting", "Stop"]);
    obs.request = None;
    let mut asked = cluster(Some("me"));
    asked.failover = asks(Some("me"), Some("peer"), 9);
    obs.dcs = Dcs::Seen(Arc::new(asked));
    assert_eq!(said(&obs), ["switchover_refused", "ClearFailover"]);
}

#[test]
fn a_standby_that_refuses_the_agent_does_not_hold_the_leadership() {
    let mut obs = observe(cluster(Some("me")), refusing(false));
    obs.data_dir_history.last_leader_epoch = None;
    assert_eq!(said(&obs), ["cannot_lead", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]);
    assert!(!can_lead(&settings(), &Memory::default(), &obs));
    // Its promotion goes on in Postgres.
    obs.data_dir_history.last_leader_epoch = Some(Epoch(3));
    assert_eq!(said(&obs), ["postgres_refuses"]);
    let obs = observe(cluster(Some("peer")), refusing(false));
    assert_eq!(said(&obs), ["postgres_refuses"]);
}

#[test]
fn a_release_that_was_not_answered_is_ordered_again() {
    let obs = observe(cluster(Some("me")), stopped(ControlState::InProduction));
    let ordered =
        Memory { leading: LeaderMemory { release_ordered: Some(2), ..LeaderMemory::default() }, ..Memory::default() };
    let decision = decide(&settings(), &ordered, &obs);
    assert_eq!(decision.reason, Reason::ReleasingAgain);
    assert_eq!(decision.actions.last(), Some(&Action::Write(Write::ReleaseLeadership { version: 2 })));
    let older =
        Memory { leading: LeaderMemory { release_ordered: Some(1), ..LeaderMemory::default() }, ..Memory::default() };
    assert_ne!(decide(&settings(), &older, &obs).reason, Reason::ReleasingAgain);
    // Postgres was started to be read meanwhile, and a renewal has brought the lease back.
    let restarted = observe(cluster(Some("me")), standby());
    assert!(restarted.may_accept_writes());
    assert_eq!(decide(&settings(), &ordered, &restarted).reason, Reason::ReleasingAgain);
}

#[test]
fn a_leader_that_cannot_serve_gives_up() {
    let unusable = Postgres::Unusable("it is somebody else's".into());
    assert_eq!(
        said(&observe(cluster(Some("me")), unusable)),
        ["data_unusable", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership"]
    );
    let mut unmade = cluster(Some("me"));
    unmade.initialize = Initialize::Begun;
    let obs = observe(unmade, Postgres::NoData);
    let (kind, failure) = (JobKind::Bootstrap, Failure::default());
    let failed = Backoff { kind, failures: 1, since: NOW, until: NOW + Millis(1), failure };
    let memory = Memory { backoff: Some(failed), ..Memory::default() };
    let decision = decide(&settings(), &memory, &obs);
    assert_eq!(decision.reason.code(), "cannot_lead");
    assert!(matches!(decision.actions[..], [.., Action::Write(Write::ReleaseLeadership { .. })]), "{decision:?}");
}

/// Simulated seed 11249228420289: an agent that was restarted during a promotion gave the leadership back, and Postgres
/// was promoted under the next leader.
#[test]
fn a_promotion_that_an_earlier_agent_began_is_owned_or_ended() {
    let mut obs = observe(cluster(Some("me")), standby());
    if let Dcs::Seen(cluster) = &mut obs.dcs {
        Arc::make_mut(cluster).leader = Some(Leader { name: name("me"), is_my_session: false });
    }
    assert_eq!(said(&obs), ["reowning", "ReownLeadership"]);
    obs.lease = obs.lease.map(|lease| Lease { counted_from: NOW - Millis(9000), ..lease });
    assert_eq!(said(&obs)[..2], ["lease_over", "Fence"]);
}
