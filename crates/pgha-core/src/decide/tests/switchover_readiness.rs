//! Tests that a switchover needs a candidate that has replayed its WAL and copied the logical slots.

use super::*;

pub(super) const MB: u64 = 1 << 20;

/// After `millis` the primary is at `flushed` MB. Its standbys have received everything, and replayed so many MB.
pub(super) fn at(cluster: &Cluster, millis: u64, flushed: u64, replayed: &[(&str, u64)]) -> Observation {
    let flushed = Lsn(flushed * MB);
    let mut server = primary().primary().unwrap().clone();
    let first = server.senders[0].clone();
    let sender = |(member, replayed): &(&str, u64)| Sender {
        name: stream(member).to_string(),
        flushed,
        replayed: Lsn(replayed * MB),
        ..first.clone()
    };
    (server.flushed, server.senders) = (flushed, replayed.iter().map(sender).collect());
    let now = NOW + Millis(millis);
    let lease = Some(Lease { sent: now, counted_from: now, ..lease() });
    Observation { now, lease, ..observe(cluster.clone(), running(Role::Primary(server))) }
}

pub(super) fn asked(leader: Option<&str>, candidate: Option<&str>) -> Cluster {
    Cluster { failover: asks(leader, candidate, 4), ..cluster(Some("me")) }
}

pub(super) fn with_third(mut cluster: Cluster) -> Cluster {
    let third = Member { stream: Some(stream("third")), ..cluster.members[&name("peer")].clone() };
    cluster.members.insert(name("third"), third);
    cluster
}

pub(super) fn last(observations: &[Observation]) -> Decision {
    let first = decided(&observations[0]);
    observations[1..].iter().fold(first, |before, obs| decide(&settings(), &before.memory, obs))
}

#[test]
fn a_switchover_waits_for_replay_and_is_refused_without_progress() {
    let all = asked(Some("me"), Some("peer"));
    let lag = |millis, lag: u64| at(&all, millis, 1000, &[("peer", 1000 - lag)]);
    assert_eq!(said(&lag(0, 16)), ["handing_over", "Stop"]);
    assert!(decided(&lag(0, 500)).reason.to_string().contains("peer to replay 500 MB"));
    assert_eq!(last(&[lag(0, 500), lag(20_000, 400)]).reason.code(), "awaiting_replay");
    assert_eq!(last(&[lag(0, 500), lag(20_000, 1)]).reason.code(), "handing_over");
    let stalled = last(&[lag(0, 500), lag(15_000, 500)]).reason.to_string();
    assert!(stalled.contains("replay lag of 500 MB and is not catching up"), "{stalled}");
    assert_eq!(last(&[lag(0, 500), lag(30_000, 400)]).reason.code(), "switchover_refused");
    let withdrawn = at(&cluster(Some("me")), 100, 1000, &[("peer", 500)]);
    assert_eq!(last(&[lag(0, 500), withdrawn]).memory.leading.catch_up, None);
}

#[test]
fn a_scheduled_switchover_waits_as_long_as_the_lag_shrinks() {
    let mut all = asked(Some("me"), Some("peer"));
    all.failover.scheduled_at = Some(IsoTime::utc(Timestamp::UNIX_EPOCH));
    let decision = last(&[at(&all, 0, 1000, &[("peer", 0)]), at(&all, 600_000, 1000, &[("peer", 500)])]);
    assert_eq!(decision.reason.code(), "awaiting_replay");
}

#[test]
fn a_switchover_waits_for_a_running_rewind_unless_it_is_forced() {
    let done = with_third(asked(Some("me"), Some("peer")));
    let mut all = done.clone();
    all.members.insert(name("third"), Member { is_rewinding: true, ..Member::default() });
    let seen = |all: &Cluster, millis| at(all, millis, 1000, &[("peer", 1000)]);
    assert_eq!(last(&[seen(&all, 0), seen(&all, 29_000)]).reason, Reason::AwaitingRewind { member: name("third") });
    assert_eq!(last(&[seen(&all, 0), seen(&done, 29_000)]).reason.code(), "handing_over");
    let refusal = last(&[seen(&all, 0), seen(&all, 30_000)]).reason.to_string();
    assert!(refusal.contains("third is still running pg_rewind"), "{refusal}");
    let burst = at(&all, 20_100, 2000, &[("peer", 900)]);
    assert_eq!(last(&[seen(&all, 0), seen(&all, 20_000), burst]).reason.code(), "awaiting_replay");
    let stopping = Observation { request: Some(Request::Shutdown), ..seen(&all, 0) };
    assert_eq!(decided(&stopping).reason.code(), "shutting_down");
    all.failover.scheduled_at = Some(IsoTime::utc(Timestamp::UNIX_EPOCH));
    assert_eq!(last(&[seen(&all, 0), seen(&all, 600_000)]).reason.code(), "awaiting_rewind");
    all.failover.force = true;
    assert_eq!(decided(&seen(&all, 0)).reason.code(), "handing_over");
}

#[test]
fn neither_heavy_load_nor_a_forced_failover_is_held_up() {
    let all = asked(Some("me"), Some("peer"));
    let loaded = [at(&all, 0, 1000, &[("peer", 950)]), at(&all, 200, 1050, &[("peer", 1000)])];
    assert_eq!(last(&loaded).reason.code(), "handing_over");
    assert_eq!(said(&at(&asked(None, Some("peer")), 0, 1000, &[("peer", 0)]))[0], "handing_over");
}

#[test]
fn without_a_named_candidate_one_that_has_caught_up_is_chosen() {
    let mut all = with_third(asked(Some("me"), None));
    let standbys = [("peer", 0), ("third", 1000)];
    assert_eq!(said(&at(&all, 0, 1000, &standbys))[0], "changing_sync_names", "third becomes synchronous");
    all.sync.standbys.insert(name("third"));
    assert_eq!(decided(&at(&all, 0, 1000, &standbys)).reason, Reason::HandingOver { to: "third".to_owned() });
    all.sync.quorum = 1;
    assert_ne!(said(&at(&all, 0, 1000, &standbys))[0], "handing_over", "it needs the vote of peer");
}

#[test]
fn a_replaced_synchronous_standby_does_not_return_while_a_rewind_is_awaited() {
    let mut all = with_third(asked(Some("me"), None));
    all.members.get_mut(&name("third")).unwrap().sync_priority = 2;
    let without_slot = |all| with_slot(all, &[("peer", Some(true)), ("third", Some(false))]);
    all.members.insert(name("fourth"), Member { is_rewinding: true, ..Member::default() });
    assert_eq!(said(&without_slot(all))[0], "awaiting_rewind");
}

#[test]
fn a_shutdown_waits_for_replay_but_not_for_long() {
    let all = cluster(Some("me"));
    let stopping = |millis| Observation { request: Some(Request::Shutdown), ..at(&all, millis, 1000, &[("peer", 0)]) };
    assert_eq!(said(&stopping(0))[0], "awaiting_replay");
    assert_eq!(last(&[stopping(0), stopping(15_000)]).reason.code(), "shutting_down");
}

/// The slot `cdc` is declared and usable on the primary, and the standbys that have caught up publish whether they have a copy.
pub(super) fn with_slot(mut all: Cluster, copies: &[(&str, Option<bool>)]) -> Observation {
    let cdc = SlotName::parse("cdc").unwrap();
    let kind = PermanentSlot::Logical { database: "app".to_owned(), plugin: "pgoutput".to_owned() };
    all.config = configured(ClusterSettings { slots: [(cdc.clone(), kind)].into(), ..all.settings().clone() });
    for (member, has_copy) in copies {
        let published = has_copy.map(|has_copy| has_copy.then(|| cdc.clone()).into_iter().collect());
        all.members.get_mut(&name(member)).unwrap().logical_slots = published;
    }
    let standbys: Vec<_> = copies.iter().map(|(member, _)| (*member, 1000)).collect();
    let mut obs = at(&all, 0, 1000, &standbys);
    let mut server = obs.postgres.primary().unwrap().clone();
    server.slots.logical.insert(cdc, Slot { position: Lsn(900), ..Slot::default() });
    obs.postgres = running(Role::Primary(server));
    obs
}

#[test]
fn a_switchover_does_not_interrupt_the_creation_of_a_slot() {
    let cdc = SlotName::parse("cdc").unwrap();
    let is_refused = |is_tried: bool, all: Cluster| {
        let mut obs = with_slot(all, &[("peer", Some(false))]);
        let mut server = obs.postgres.primary().unwrap().clone();
        server.slots.logical.clear();
        server.slots.creatable.extend(is_tried.then(|| cdc.clone()));
        obs.postgres = running(Role::Primary(server));
        decided(&obs).reason.to_string().contains("no copy of logical slots (cdc)")
    };
    let mut all = asked(Some("me"), Some("peer"));
    assert!(is_refused(true, all.clone()));
    assert!(!is_refused(false, all.clone()), "the successor will create it");
    all.status.logical_slots.insert(cdc.clone(), Some(7));
    assert!(!is_refused(true, all), "it is lost already");
}

#[test]
fn a_switchover_that_would_lose_a_logical_slot_is_refused() {
    let switchover = |has_copy| with_slot(asked(Some("me"), Some("peer")), &[("peer", has_copy)]);
    let refusal = decided(&switchover(Some(false))).reason.to_string();
    assert!(refusal.contains("peer has no copy of logical slots (cdc)"), "{refusal}");
    assert_eq!(said(&switchover(Some(true)))[0], "handing_over");
    assert_eq!(said(&switchover(None))[0], "handing_over", "an agent of an older version");
    let lacks = [("peer", Some(false))];
    assert_eq!(said(&with_slot(asked(None, Some("peer")), &lacks))[0], "handing_over", "a failover");
    let stopping = Observation { request: Some(Request::Shutdown), ..with_slot(cluster(Some("me")), &lacks) };
    assert_eq!(said(&stopping)[0], "shutting_down");
}

#[test]
fn without_a_named_candidate_one_with_the_logical_slots_is_chosen() {
    let mut all = with_third(asked(Some("me"), None));
    let copies = [("peer", Some(false)), ("third", Some(true))];
    assert_eq!(said(&with_slot(all.clone(), &copies))[0], "changing_sync_names", "third becomes synchronous");
    all.sync.standbys.insert(name("third"));
    assert_eq!(decided(&with_slot(all, &copies)).reason, Reason::HandingOver { to: "third".to_owned() });
}
