//! Tests of the bootstrap, and of recovery after ZooKeeper has lost its data.

use super::*;

/// What ZooKeeper shows when it has just lost everything, and members have announced the newest leadership that they have seen.
fn lost(seen: &[(&str, u64)]) -> Cluster {
    let member = |(it, epoch): &(&str, u64)| {
        let timeline = Some(Timeline(1));
        (name(it), Member { is_running: true, timeline, epoch: Some(Epoch(*epoch)), ..Member::default() })
    };
    Cluster { members: seen.iter().map(member).collect(), ..Cluster::default() }
}

/// A member that knows the cluster of `cluster(Some(leader))`, led under epoch 3.
fn knows(leader: &str) -> Memory {
    let known = decided(&observe(cluster(Some(leader)), standby())).memory.known;
    Memory { known, ..Memory::default() }
}

#[test]
fn where_the_records_are_lost_the_last_leader_leads_again_and_no_other_member_does() {
    let answered = |cluster, position| {
        let positions = [(name("peer"), peer_at(position))].into();
        let peers = Some(PeerAnswers { asked: NOW, positions, ..PeerAnswers::default() });
        Observation { peers, ..observe(cluster, standby()) }
    };
    let why = |memory: &Memory, cluster| decide(&settings(), memory, &answered(cluster, 1)).reason;
    let awaits = |awaited: &str| Reason::RecordsLost { awaited: awaited.to_owned() };
    assert_eq!(why(&knows("me"), lost(&[("me", 3), ("peer", 3)])), Reason::LeadingAgain);
    let all = || lost(&[("me", 3), ("peer", 3)]);
    assert_eq!(decide(&settings(), &knows("me"), &observe(all(), standby())).reason, Reason::AskingPeers);
    // Simulated seed 430000005867: another host had a copy of the last leader's disk.
    assert_eq!(decide(&settings(), &knows("me"), &answered(all(), u64::MAX)).reason, awaits("peer"));
    assert_eq!(why(&knows("me"), lost(&[("me", 3)])), awaits("peer"));
    let mut new = lost(&[("me", 3), ("peer", 3)]);
    new.members.get_mut(&name("peer")).unwrap().epoch = None;
    assert_eq!(why(&knows("me"), new), awaits("peer"), "its disk is new: it cannot tell");
    assert_eq!(why(&knows("me"), lost(&[("me", 3), ("peer", 4)])), awaits("the last leader"));
    assert_eq!(why(&knows("peer"), lost(&[("me", 3), ("peer", 3)])), awaits("peer"));
    // It was leading again, and was lost before the cluster was on record.
    let mut again = lost(&[("me", 3), ("peer", 4)]);
    again.epoch = Document::new(EpochRecord { epoch: Epoch(4), leader: Some(name("peer")), released: true }, 0);
    assert_eq!(why(&knows("me"), again.clone()), awaits("peer"));
    again.epoch.content = Arc::new(EpochRecord { epoch: Epoch(4), leader: Some(name("me")), released: true });
    assert_eq!(why(&knows("peer"), again), Reason::LeadingAgain);
    let mut other = standby();
    if let Postgres::Running(running) = &mut other {
        running.system_id = SystemId(8);
    }
    let decision = decide(&settings(), &knows("me"), &observe(lost(&[("me", 3), ("peer", 3)]), other));
    assert_eq!(decision.reason, Reason::SystemIdMismatch { mine: SystemId(8), cluster: SystemId(7) });
    // Without data, too: an empty cluster would take the place of the one that was.
    let empty = observe(lost(&[("me", 3), ("peer", 3)]), Postgres::NoData);
    assert_eq!(decide(&settings(), &knows("me"), &empty).reason, awaits("peer"));
    let mut all_empty = lost(&[("me", 3), ("peer", 3)]);
    all_empty.members.values_mut().for_each(|member| member.is_empty = true);
    let mut memory = knows("me");
    memory.candidate.answered_since = Some(NOW - settings().timing.heartbeat);
    let decision = decide(&settings(), &memory, &observe(all_empty, Postgres::NoData));
    assert_eq!(decision.reason, Reason::TakingToBootstrap);
}

/// Its note of the cluster is garbage: a former primary must not take itself for a database that is to be taken over.
#[test]
fn a_member_that_only_knows_that_there_was_a_cluster_waits_for_a_person() {
    let memory = Memory { known: Some(KnownCluster::default()), ..Memory::default() };
    let awaited = Reason::RecordsLost { awaited: "the last leader".to_owned() };
    for postgres in [standby(), Postgres::NoData] {
        let obs = observe(lost(&[("me", 0), ("peer", 0)]), postgres);
        assert_eq!(decide(&settings(), &memory, &obs).reason, awaited);
    }
    let shown = decide(&settings(), &memory, &observe(cluster(Some("peer")), standby())).memory.known;
    assert_eq!(shown, knows("peer").known);
}

/// Simulated seed 420000018691: all of them waited for one that can lead.
#[test]
fn where_the_records_are_lost_a_member_whose_replay_is_paused_starts_anew() {
    let decision = decide(&settings(), &knows("peer"), &observe(lost(&[("me", 3), ("peer", 3)]), short_standby()));
    assert_eq!(
        (decision.reason.code(), &decision.actions[..]),
        ("replay_paused", &[Action::Stop { checkpoint: false, drain: Drain::Skip }][..])
    );
}

#[test]
fn where_the_records_are_lost_an_operator_may_choose_once_no_lease_can_hold() {
    let mut chosen = lost(&[("me", 3), ("peer", 3)]);
    chosen.failover = asks(None, Some("me"), 0);
    let mut memory = knows("peer");
    let mut decision = decide(&settings(), &memory, &observe(chosen.clone(), standby()));
    assert_eq!(decision.reason, Reason::AwaitingLapse { leader: "peer".to_owned() });
    memory.candidate.answered_since = Some(NOW - settings().timing.eviction());
    decision = decide(&settings(), &memory, &observe(chosen.clone(), standby()));
    assert_eq!(decision.reason, Reason::LeadingAgain);
    let Some(Action::Write(Write::TakeLeadership { epoch, initialize, .. })) = decision.actions.first() else {
        panic!("{decision:?}");
    };
    assert_eq!((*epoch, *initialize), (Epoch(12), true), "no number is given twice");
    chosen.failover = asks(Some("peer"), Some("me"), 0);
    assert_eq!(decide(&settings(), &memory, &observe(chosen.clone(), standby())).reason.code(), "records_lost");
    chosen.failover = asks(None, Some("peer"), 0);
    let said = |cluster| decide(&settings(), &knows("me"), &observe(cluster, standby())).reason.code();
    assert_eq!(said(chosen.clone()), "other_candidate");
    chosen.members.get_mut(&name("peer")).unwrap().can_lead = false;
    assert_eq!(said(chosen), "asking_peers", "it cannot");
}

#[test]
fn a_leader_of_a_cluster_without_records_promotes() {
    let mut taken = cluster(Some("me"));
    (taken.initialize, taken.config, taken.history) = (Initialize::Begun, Document::default(), Arc::default());
    let mut obs = observe(taken, standby());
    obs.data_dir_history.last_leader_epoch = Some(Epoch(2));
    assert!(decided(&obs).actions.iter().any(|action| matches!(action, Action::Promote { .. })));
    if let Postgres::Running(running) = &mut obs.postgres
        && let Role::Standby(standby) = &mut running.role
    {
        standby.complete = false;
    }
    obs.data_dir_history.unrecorded = true;
    assert_eq!(said(&obs), ["replaying_archive"], "the archive has more");
}

#[test]
fn a_backup_is_made_into_a_cluster_though_its_leadership_ended_meanwhile() {
    let mut begun = Cluster { initialize: Initialize::Begun, ..Cluster::default() };
    begun.members.insert(name("me"), Member::default());
    let starting = Postgres::Starting { since: NOW, as_primary: false, awaits: None };
    for postgres in [standby(), starting, stopped(ControlState::ShutDownInRecovery)] {
        let mut obs = observe(begun.clone(), postgres);
        let memory = |at| {
            let mut memory = Memory::default();
            memory.candidate.answered_since = Some(at);
            memory
        };
        let reason = |obs: &Observation| decide(&settings(), &memory(NOW - settings().timing.heartbeat), obs).reason;
        assert_eq!(reason(&obs), Reason::WaitingForCluster, "it is a standby of somebody");
        obs.data_dir_history.unrecorded = true;
        assert_eq!(reason(&obs), Reason::TakingToBootstrap);
    }
}

#[test]
fn a_leader_restores_the_record_of_its_epoch() {
    let mut all = cluster(Some("me"));
    let known = decided(&observe(all.clone(), primary())).memory;
    all.epoch = Document::default();
    let mut obs = observe(all, primary());
    // Simulated seed 1000029379: a renewal of the leader before, held back for seconds, was for version 0, too.
    let reown = Action::Write(Write::ReownLeadership { version: None, epoch: lease().epoch.next(), above: Some(2) });
    assert_eq!(decide(&settings(), &known, &obs).actions, [reown]);
    // Without a lease, too: nobody could release the leadership.
    obs.postgres = standby();
    obs.lease = None;
    assert_eq!(said(&obs), ["restoring_epoch", "ReownLeadership"]);
}

#[test]
fn a_leader_restores_the_record_of_timelines_and_gives_no_number_twice() {
    let mut all = cluster(Some("me"));
    Arc::make_mut(&mut all.history).reserved = Some(Timeline(7));
    let seen = decided(&observe(all.clone(), standby())).memory;
    all.history = Arc::new(History::default());
    let elected = Observation { data_dir_history: DataDirHistory::default(), ..observe(all.clone(), standby()) };
    let promoting = decide(&settings(), &seen, &elected);
    assert!(promoting.actions.iter().any(|it| matches!(it, Action::Promote { timeline: Timeline(16), .. })));
    let mut now_primary = primary();
    if let Postgres::Running(running) = &mut now_primary {
        running.timeline = Timeline(2);
    }
    Arc::make_mut(&mut all.history).switches =
        TimelineHistory(vec![Switch { parent: Timeline(1), switched_at: Lsn(9), reason: String::new() }]);
    assert_eq!(said(&observe(all, now_primary)), ["recording_history", "WriteHistory"]);
}

#[test]
fn the_first_member_makes_the_cluster_and_the_others_wait() {
    let mut none = cluster(None);
    none.initialize = Initialize::Absent;
    none.epoch = Document::default();
    none.config = Document::default();
    // Somebody may have deleted the records of one: its members would say so.
    assert_eq!(said(&observe(none.clone(), Postgres::NoData)), ["waiting_for_cluster"]);
    let candidate =
        ElectionMemory { answered_since: Some(NOW - settings().timing.heartbeat), ..ElectionMemory::default() };
    let settled = Memory { candidate, ..Memory::default() };
    let told = observe(lost(&[("peer", 3)]), Postgres::NoData);
    assert_eq!(decide(&settings(), &settled, &told).reason, Reason::WaitingForCluster);
    let decision = decide(&settings(), &settled, &observe(none.clone(), Postgres::NoData));
    assert_eq!(
        decision.actions,
        [Action::Write(Write::TakeLeadership {
            version: None,
            epoch: Epoch(1),
            initialize: true,
            lapsed: None,
            above: None
        })]
    );
    // A leadership ended while its member replayed an archive: an empty one would begin anew.
    none.members.insert(name("peer"), Member { makes_cluster: true, ..Member::default() });
    assert_eq!(
        decide(&settings(), &settled, &observe(none.clone(), Postgres::NoData)).reason.code(),
        "waiting_for_cluster"
    );
    let with_data = observe(none.clone(), stopped(ControlState::ShutDown));
    assert_eq!(decide(&settings(), &settled, &with_data).reason, Reason::TakingToBootstrap);
    none.leader = Some(Leader { name: name("peer"), is_my_session: false });
    none.initialize = Initialize::Begun;
    assert_eq!(said(&observe(none, Postgres::NoData)), ["waiting_for_cluster"]);
}

#[test]
fn a_member_says_that_it_has_data_for_a_cluster_that_is_still_to_be_made() {
    let says = |obs: &Observation, memory: &Memory| makes_cluster(&settings(), memory, obs);
    let unmade = Cluster { initialize: Initialize::Begun, ..Cluster::default() };
    let mut obs = observe(unmade.clone(), Postgres::NoData);
    assert!(!says(&obs, &Memory::default()));
    obs.job = Some(RunningJob { kind: JobKind::Bootstrap, since: NOW, writes: false, abandoned: false });
    assert!(says(&obs, &Memory::default()), "it is being restored");
    let mut obs = observe(unmade, standby());
    assert!(!says(&obs, &Memory::default()), "it was somebody's standby");
    obs.data_dir_history.unrecorded = true;
    assert!(says(&obs, &Memory::default()), "it replays");
    obs.dcs = Dcs::Seen(cluster(None).into());
    assert!(!says(&obs, &Memory::default()), "there is one");
}

#[test]
fn a_new_cluster_keeps_its_first_timeline() {
    let mut new = cluster(Some("me"));
    new.initialize = Initialize::Begun;
    new.config = Document::default();
    assert_eq!(said(&observe(new.clone(), Postgres::NoData)), ["bootstrapping", "Bootstrap"]);
    let mut obs = observe(new, stopped(ControlState::ShutDown));
    obs.data_dir_history.last_leader_epoch = None;
    let not_after = lease().fence_at(&settings().timing);
    assert_eq!(decided(&obs).actions, [Action::Start(StartAs::Primary { epoch: Epoch(3), not_after })]);
}

#[test]
fn a_cluster_is_recorded_only_when_its_members_can_log_in() {
    let mut new = cluster(Some("me"));
    new.initialize = Initialize::Begun;
    new.config = Document::default();
    let mut obs = observe(new, primary());
    assert_eq!(said(&obs), ["preparing_cluster", "Prepare"]);
    obs.ended = Some(EndedJob { kind: JobKind::Prepare, outcome: failure(Class::Other) });
    assert_eq!(said(&obs), ["backing_off"]);
    obs.ended = Some(EndedJob { kind: JobKind::Prepare, outcome: Outcome::Done });
    assert_eq!(said(&obs), ["recording_cluster", "RecordCluster"]);
}

#[test]
fn a_failing_disk_makes_no_cluster() {
    let mut unmade = cluster(None);
    unmade.initialize = Initialize::Absent;
    let mut obs = observe(unmade, Postgres::NoData);
    obs.disk = Disk::Hung;
    let memory = broken(6000);
    assert_eq!(decide(&settings(), &memory, &obs).reason, Reason::DiskFailing { disk: Disk::Hung });
}

/// Members that have no copy would take the cluster for an asynchronous one.
#[test]
fn settings_that_somebody_deleted_are_recorded_again() {
    let mut all = cluster(Some("me"));
    all.config.version = None;
    let prepared = Memory { leading: LeaderMemory { prepared: true, ..LeaderMemory::default() }, ..Memory::default() };
    let decision = decide(&settings(), &prepared, &observe(all, primary()));
    assert!(matches!(decision.actions[..], [.., Action::Write(Write::RecordCluster { .. })]), "{decision:?}");
}
