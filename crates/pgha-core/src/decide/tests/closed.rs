//! A standby that accepts no queries: it follows and takes over, but gets no SQL and feeds no other member.

use super::switchover_readiness::{asked, at, with_slot};
use super::*;
use crate::observation::Closed;
use crate::wire::{Generation, Mode, Parity, SiteRecord};

fn closed() -> Postgres {
    let standby = standby().standby().unwrap().clone();
    running(Role::Standby(Standby { closed: Some(Closed::SnapshotPending), ..standby }))
}

fn with_closed_peer(mut cluster: Cluster) -> Cluster {
    let peer = cluster.members.get_mut(&name("peer")).unwrap();
    (peer.is_running, peer.is_closed) = (false, true);
    cluster
}

#[test]
fn a_closed_standby_that_streams_is_not_stalled() {
    let mut obs = observe(cluster(Some("peer")), closed());
    let first = decided(&obs);
    obs.now = NOW + Millis(1000);
    let later = decide(&settings(), &first.memory, &obs);
    assert_eq!(words(&later), ["standby_closed"]);
    assert_eq!(later.memory.following.stall, None);
}

#[test]
fn a_closed_standby_is_promoted_without_sql() {
    assert_eq!(said(&observe(cluster(None), closed())), said(&observe(cluster(None), standby())));
    let promotion = |postgres| {
        let mut obs = observe(cluster(Some("me")), postgres);
        obs.data_dir_history.last_leader_epoch = None;
        said(&obs)
    };
    let mut open = promotion(standby());
    assert_eq!(open.pop().as_deref(), Some("CreateSlots"));
    assert_eq!(open.last().map(String::as_str), Some("Promote"));
    assert_eq!(promotion(closed()), open);
}

#[test]
fn a_closed_standby_lets_others_lead_a_standby_cluster() {
    let site = Document::new(Some(SiteRecord::new(Mode::Standby, Generation(1), Parity::Even)), 1);
    assert_eq!(said(&observe(Cluster { site, ..cluster(None) }, closed())), ["standby_closed"]);
}

#[test]
fn a_switchover_to_a_closed_standby_is_refused_only_for_logical_slots() {
    let all = with_closed_peer(asked(Some("me"), Some("peer")));
    assert_eq!(said(&at(&all, 0, 1000, &[("peer", 1000)])), ["handing_over", "Stop"]);
    let refusal = decided(&with_slot(all, &[("peer", Some(false))])).reason.to_string();
    assert!(refusal.contains("peer serves no queries, so its copies of logical slots (cdc)"), "{refusal}");
}
