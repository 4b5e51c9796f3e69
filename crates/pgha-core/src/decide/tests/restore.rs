//! Cases of a restore that the simulator does not have: a single member, a deleted record, and the way back.

use super::*;
use crate::restore::CopyId;
use crate::wire::{RestoreBody, RestorePhase, RestoreRecord};

/// Timeline 2 is reserved for a copy on `member`.
fn restoring(leader: Option<&str>, member: &str, phase: RestorePhase) -> Cluster {
    let mut cluster = cluster(leader);
    let request = RestoreRecord::requested(RestoreBody { member: name(member), copy: CopyId("a".to_owned()) }, None);
    cluster.restore = Document::new(Some(RestoreRecord { timeline: Some(Timeline(2)), ..request.in_phase(phase) }), 1);
    cluster.history =
        Arc::new(History { newest: Some(Timeline(1)), reserved: Some(Timeline(2)), ..History::default() });
    cluster
}

#[test]
fn the_only_member_restores_in_place_without_a_leader() {
    let mut cluster = restoring(None, "me", RestorePhase::Ready);
    let in_place = || Postgres::Unusable("it is being restored in place".to_owned());
    assert_eq!(said(&observe(cluster.clone(), in_place())), ["data_unusable"], "an election goes first");
    cluster.members.remove(&name("peer"));
    assert_eq!(said(&observe(cluster, in_place())), ["taking_to_restore", "UpdateRestore", "TakeLeadership"]);
}

#[test]
fn the_primary_stops_for_a_copy_that_is_ready() {
    let cluster = restoring(Some("me"), "peer", RestorePhase::Ready);
    assert_eq!(said(&observe(cluster, primary())), ["stopping_for_restore", "UpdateRestore", "Stop"]);
}

#[test]
fn a_lock_that_was_taken_for_a_copy_is_released_if_the_record_is_deleted() {
    let mut obs = observe(cluster(Some("me")), standby());
    obs.data_dir_history.last_leader_epoch = None;
    assert_eq!(decided(&obs).reason, Reason::Promoting);
    let restore = RestoreMemory { lock_for_copy: Some(Epoch(3)), ..RestoreMemory::default() };
    let actions = decide(&settings(), &Memory { restore, ..Memory::default() }, &obs).actions;
    assert_eq!(actions.last(), Some(&Action::Write(Write::ReleaseLeadership { version: 2 })));
}

#[test]
fn only_a_forced_failover_starts_abandoned_data() {
    let mut cluster = restoring(None, "peer", RestorePhase::Done);
    Option::as_mut(&mut cluster.restore).unwrap().restored = Some(Timeline(2));
    Arc::make_mut(&mut cluster.history).newest = Some(Timeline(2));
    let old_data = || stopped(ControlState::ShutDown);
    assert_eq!(said(&observe(cluster.clone(), old_data())), ["abandoned_data"]);
    cluster.failover = asks(None, Some("me"), 1);
    assert_eq!(said(&observe(cluster, old_data())), ["starting_unled", "Start"]);
}
