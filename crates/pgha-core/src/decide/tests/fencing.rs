//! Tests of fencing, and of disarming the watchdog afterwards.

use super::*;

#[test]
fn a_silent_primary_serves_until_its_lease_ends_and_not_longer() {
    let mut obs = observe(cluster(Some("me")), primary());
    obs.dcs = Dcs::Silent { since: NOW };
    assert_eq!(said(&obs), ["silent_leading"]);
    let fence_at = lease().fence_at(&settings().timing);
    assert_eq!(obs.now + decided(&obs).wake, fence_at.min(obs.now + settings().timing.heartbeat));
    obs.now = fence_at;
    assert_eq!(said(&obs), ["lease_over", "Fence", "DisarmWatchdog", "ForgetLease"]);
}

#[test]
fn a_primary_that_sees_another_leader_stops_at_once() {
    let mut obs = observe(cluster(Some("peer")), primary());
    obs.lease = Some(lease());
    assert_eq!(said(&obs), ["deposed", "Fence", "DisarmWatchdog", "ForgetLease"]);
}

#[test]
fn a_primary_whose_epoch_has_passed_stops_even_when_nobody_leads_now() {
    let mut obs = observe(cluster(None), primary());
    obs.lease = Some(lease());
    assert_eq!(said(&obs), ["deposed", "Fence", "DisarmWatchdog", "ForgetLease"]);
}

#[test]
fn after_fencing_watchdog_and_guard_stand_down() {
    let mut obs = observe(cluster(Some("peer")), stopped(ControlState::InProduction));
    obs.lease = Some(lease());
    assert_eq!(said(&obs), ["standing_down", "DisarmWatchdog", "ForgetLease"]);
    // The guard ends the lease of an agent that hangs, and then the agent; the next one finds the watchdog armed.
    obs.lease = None;
    obs.watchdog = Watchdog::Armed;
    assert_eq!(said(&obs), ["standing_down", "DisarmWatchdog", "ForgetLease"]);
    let mut silent = silent(obs);
    assert_eq!(said(&silent), ["standing_down", "DisarmWatchdog", "ForgetLease"]);
    silent.lease = Some(lease());
    assert_eq!(said(&silent), ["silent_waiting"]);
    assert_eq!(
        silent.now + decided(&silent).wake,
        lease().fence_at(&settings().timing).min(silent.now + settings().timing.heartbeat)
    );
}

#[test]
fn a_stopping_primary_stops_postgres_releases_and_ends() {
    let mut obs = observe(cluster(Some("me")), primary());
    obs.request = Some(Request::Shutdown);
    assert_eq!(said(&obs), ["shutting_down", "Stop"]);
    obs.postgres = stopped(ControlState::ShutDown);
    assert_eq!(said(&obs), ["shut_down", "DisarmWatchdog", "ForgetLease", "ReleaseLeadership", "Exit"]);
}

#[test]
fn a_member_whose_name_is_taken_does_nothing() {
    let mut obs = observe(cluster(None), standby());
    obs.namesake = Some("10.0.0.9:8008".into());
    assert_eq!(said(&obs), ["duplicate_name"]);
    // Nor does it give up what the other one leads.
    let mut all = cluster(Some("me"));
    all.leader = Some(Leader { name: name("me"), is_my_session: false });
    obs = observe(all, stopped(ControlState::ShutDown));
    obs.lease = None;
    obs.namesake = Some("10.0.0.9:8008".into());
    obs.request = Some(Request::Shutdown);
    assert_eq!(said(&obs), ["shut_down", "DisarmWatchdog", "ForgetLease", "Exit"]);
}
