//! Tests of the leader election.

use super::*;
use crate::lease::renewal::RenewalId;

#[test]
fn the_only_synchronous_standby_takes_over_without_asking() {
    assert_eq!(said(&observe(cluster(None), standby())), ["taking_leadership", "LeaveArchive", "TakeLeadership"]);
}

#[test]
fn who_was_not_synchronous_does_not_take_over() {
    let mut all = cluster(None);
    all.sync.standbys = BTreeSet::from([name("third")]);
    assert_eq!(said(&observe(all, standby())), ["not_synchronous"]);
}

#[test]
fn rivals_are_asked_and_the_one_ahead_wins() {
    let mut all = cluster(None);
    all.sync.standbys.insert(name("peer"));
    let mut obs = observe(all, standby());
    assert_eq!(said(&obs), ["asking_peers", "AskPeers"]);
    for (position, expected) in [(1001, "peer_ahead"), (1000, "taking_leadership")] {
        let positions = [(name("peer"), peer_at(position))].into();
        obs.peers = Some(PeerAnswers { asked: NOW, positions, ..PeerAnswers::default() });
        assert_eq!(said(&obs)[0], expected);
    }
}

/// Found by seed 3000001815: an operator's choice lost its power before its timeline began, and nobody could ever lead.
#[test]
fn whom_an_operator_made_the_leader_leads_again_though_its_timeline_is_older() {
    let mut all = cluster(None);
    all.epoch.leader = Some(name("me"));
    (all.sync.leader, all.sync.standbys) = (Some(name("me")), BTreeSet::new());
    all.history = Arc::new(History { newest: Some(Timeline(2)), ..History::default() });
    let vacant = |millis| Memory {
        candidate: ElectionMemory {
            vacant_since: Some(NOW - Millis(millis)),
            vacant_after: Some(Epoch(3)),
            ..ElectionMemory::default()
        },
        ..Memory::default()
    };
    for (begun_by, millis, code) in
        [("peer", 100_000, "taking_leadership"), ("peer", 100, "stale_timeline"), ("me", 100_000, "stale_timeline")]
    {
        Arc::make_mut(&mut all.history).begun_by = [(Timeline(2), name(begun_by))].into();
        let obs = observe(all.clone(), standby());
        assert_eq!(decide(&settings(), &vacant(millis), &obs).reason.code(), code, "{begun_by} {millis}");
    }
}

/// Its znode came back after the others were asked.
#[test]
fn a_rival_that_was_not_asked_is_asked_before_anybody_takes_over() {
    let mut all = cluster(None);
    all.config = configured(ClusterSettings::default());
    let mut obs = observe(all, standby());
    obs.peers = Some(PeerAnswers { asked: NOW, ..PeerAnswers::default() });
    assert_eq!(said(&obs), ["asking_peers", "AskPeers"]);
    obs.peers = Some(PeerAnswers { asked: NOW, silent: [name("peer")].into(), ..PeerAnswers::default() });
    assert_eq!(said(&obs)[0], "taking_leadership");
}

#[test]
fn without_synchronous_mode_a_standby_far_behind_does_not_take_over() {
    let mut all = cluster(None);
    all.config = configured(ClusterSettings::default());
    all.status.optime = Lsn(1000 + (1 << 20) + 1);
    assert_eq!(said(&observe(all, standby())), ["too_far_behind"]);
}

#[test]
fn a_standby_votes_in_a_pause_only_for_a_requested_candidate() {
    let mut all = cluster(None);
    all.config = configured(ClusterSettings { pause: true, ..all.settings().clone() });
    (all.sync.standbys, all.sync.quorum) = ([name("me"), name("third")].into(), 1);
    assert_eq!(said(&observe(all.clone(), standby())), ["paused"]);
    all.failover = asks(None, Some("third"), 1);
    let mut obs = observe(all, standby());
    assert_eq!(said(&obs), ["detaching", "Follow"]);
    let Postgres::Running(running) = &mut obs.postgres else { panic!("it runs") };
    let Role::Standby(standby) = &mut running.role else { panic!("a standby") };
    standby.attachment = Attachment::Blocked;
    let candidate = ElectionMemory { blocked_since: Some(NOW - Millis(500)), ..ElectionMemory::default() };
    assert_eq!(decide(&settings(), &Memory { candidate, ..Memory::default() }, &obs).actions, [Action::EndConflict]);
}

#[test]
fn a_quorum_is_counted_in_fresh_answers_of_voters_that_are_not_ahead() {
    let mut all = cluster(None);
    all.sync.standbys = [name("me"), name("peer"), name("third")].into();
    all.sync.quorum = 1;
    all.sync.leader = Some(name("fourth"));
    let at = |position, looked| PeerPosition { looked, can_lead: false, ..peer_at(position) };
    let memory = Memory {
        candidate: ElectionMemory {
            vacant_since: Some(NOW - Millis(200)),
            vacant_after: Some(Epoch(3)),
            ..ElectionMemory::default()
        },
        ..Memory::default()
    };
    let mut obs = observe(all, standby());
    assert_eq!(said(&obs), ["detaching", "Follow"]);
    let Postgres::Running(running) = &mut obs.postgres else { panic!("it runs") };
    let Role::Standby(free) = &mut running.role else { panic!("a standby") };
    free.attachment = Attachment::Blocked;
    let held = |ago| Memory {
        candidate: ElectionMemory { blocked_since: Some(NOW - Millis(ago)), ..memory.candidate.clone() },
        ..memory.clone()
    };
    assert_eq!(decide(&settings(), &held(499), &obs).reason.code(), "asking_peers");
    let decision = decide(&settings(), &held(500), &obs);
    assert_eq!((decision.reason.code(), decision.actions), ("detaching", vec![Action::EndConflict]));
    assert_eq!(decision.memory.candidate.blocked_since, None, "it is given time to end");
    let Postgres::Running(running) = &mut obs.postgres else { panic!("it runs") };
    let Role::Standby(free) = &mut running.role else { panic!("a standby") };
    free.attachment = Attachment::Detached;
    for (peer, code) in [
        (at(1000, NOW - Millis(200)), "taking_leadership"),
        (PeerPosition { detached: false, ..at(1000, NOW) }, "no_quorum"),
        (at(1000, NOW - Millis(201)), "no_quorum"),
        (at(1001, NOW), "no_quorum"),
        (PeerPosition { complete: false, ..at(900, NOW) }, "no_quorum"),
    ] {
        obs.peers =
            Some(PeerAnswers { asked: NOW, positions: [(name("peer"), peer)].into(), ..PeerAnswers::default() });
        assert_eq!(decide(&settings(), &memory, &obs).reason.code(), code, "{peer:?}");
    }
}

#[test]
fn a_leader_that_does_not_renew_is_evicted() {
    let mut all = cluster(Some("peer"));
    all.config = configured(ClusterSettings { early_failover: false, ..all.settings().clone() });
    let mut obs = observe(all, standby());
    let answered = |ago| Memory {
        candidate: ElectionMemory { answered_since: Some(NOW - Millis(ago)), ..ElectionMemory::default() },
        ..Memory::default()
    };
    let seen = |ago| Some(LastRenewal { version: Some(12), seen: NOW - Millis(ago) });
    obs.last_renewal = seen(4999);
    let decision = decide(&settings(), &answered(60_000), &obs);
    assert_eq!((decision.reason.code(), decision.wake), ("following", Millis(1)));
    obs.last_renewal = seen(5000);
    let decision = decide(&settings(), &answered(60_000), &obs);
    assert_eq!(decision.reason, Reason::Evicting { leader: name("peer") });
    let take = Action::Write(Write::TakeLeadership {
        version: Some(2),
        epoch: Epoch(4),
        initialize: false,
        lapsed: Some(ExpiredLease { held: true, renewal: Some(12), record: Some(5) }),
        above: None,
    });
    assert_eq!(decision.actions, [Action::LeaveArchive, take]);
    // ZooKeeper was away: the leader may have had no way to renew, and where commits do not wait it alone has all of them.
    let decision = decide(&settings(), &answered(0), &obs);
    assert_eq!(decision.reason, Reason::Evicting { leader: name("peer") });
    let mut asynchronous = cluster(Some("peer"));
    asynchronous.config = configured(ClusterSettings::default());
    let decision = decide(
        &settings(),
        &answered(1999),
        &Observation { last_renewal: obs.last_renewal, ..observe(asynchronous, standby()) },
    );
    assert_eq!((decision.reason.code(), decision.wake), ("following", Millis(1)));
    // A member that may not lead does not evict either.
    let settings = Settings { nofailover: true, ..settings() };
    assert_eq!(decide(&settings, &answered(60_000), &obs).reason.code(), "nofailover_tag");
}

/// Turns of the synchronous standby of `peer`, whose newest renewal is of `NOW`.
struct Turns {
    obs: Observation,
    memory: Memory,
}

impl Turns {
    fn new() -> Self {
        let mut obs = observe(cluster(Some("peer")), standby());
        obs.last_renewal = Some(LastRenewal { version: Some(12), seen: NOW });
        Self { obs, memory: Memory::default() }
    }

    /// What is decided so long after that renewal.
    fn at(&mut self, millis: u64) -> (&'static str, Vec<Action>) {
        self.obs.now = NOW + Millis(millis);
        let decision = decide(&settings(), &self.memory, &self.obs);
        self.memory = decision.memory;
        (decision.reason.code(), decision.actions)
    }

    fn is_answered(&mut self, millis: u64, mute: bool) {
        let peer = || BTreeSet::from([name("peer")]);
        let mute = if mute { peer() } else { BTreeSet::new() };
        let asked = NOW + Millis(millis);
        self.obs.peers = Some(PeerAnswers { asked, silent: peer(), mute, ..PeerAnswers::default() });
    }

    fn attachment(&mut self, attachment: Attachment) {
        let Postgres::Running(running) = &mut self.obs.postgres else { panic!("it runs") };
        let Role::Standby(standby) = &mut running.role else { panic!("a standby") };
        (standby.attachment, standby.streaming, standby.upstream) = (attachment, false, None);
    }
}

#[test]
fn a_lost_leader_is_left_and_then_succeeded_before_its_lease_is_over() {
    let mut turns = Turns::new();
    assert_eq!(turns.at(0), ("following", vec![]));
    // The link between the two is cut, and the leader renews its lease.
    turns.is_answered(300, true);
    assert_eq!(turns.at(400), ("following", vec![]));
    assert_eq!(turns.at(1049), ("following", vec![]));
    let question = vec![Action::AskPeers([name("peer")].into())];
    assert_eq!(turns.at(1050), ("following", question.clone()));
    // Its host refuses connections at once.
    turns.is_answered(1050, true);
    assert_eq!(turns.at(1100), ("following", vec![]));
    assert_eq!(turns.at(1249), ("following", vec![]), "a renewal may be late");
    // Its agent hangs, and its Postgres does not.
    turns.is_answered(1200, false);
    assert_eq!(turns.at(1300), ("following", vec![]));
    assert_eq!(turns.at(1750), ("doubting_leader", question.clone()));
    turns.is_answered(1750, true);
    assert_eq!(turns.at(2150), ("detaching", vec![Action::Follow(None)]));
    turns.attachment(Attachment::Detached);
    assert_eq!(turns.at(2200), ("detaching", vec![]));
    assert_eq!(turns.at(2399), ("detaching", vec![]));
    let (code, actions) = turns.at(2400);
    assert_eq!((code, actions.len()), ("evicting", 2));
    // The bid may be on its way still. A leader that lives may have this standby back once that must fail, for a newer renewal.
    let seen = std::mem::replace(&mut turns.obs.dcs, Dcs::Silent { since: NOW });
    assert_eq!(turns.at(2500), ("silent_waiting", vec![]));
    assert_eq!(turns.at(3750), ("silent_waiting", question));
    turns.is_answered(3750, false);
    turns.obs.dcs = seen;
    assert_eq!(turns.at(3800), ("left_leader", vec![]));
    turns.obs.last_renewal = Some(LastRenewal { version: Some(13), seen: NOW + Millis(3900) });
    assert_eq!(turns.at(3950).0, "redirecting");
}

/// A standby that needs the vote of `voter` has left its lost leader, 1700 ms after the newest renewal.
fn left_with_a_quorum(change: impl FnOnce(&mut Cluster)) -> Turns {
    let mut quorum = cluster(Some("peer"));
    quorum.members.insert(name("voter"), Member { is_running: true, ..Member::default() });
    quorum.sync.standbys.insert(name("voter"));
    quorum.sync.quorum = 1;
    change(&mut quorum);
    let mut turns = Turns::new();
    turns.obs.dcs = observe(quorum, standby()).dcs;
    turns.at(0);
    turns.is_answered(1050, true);
    assert_eq!(turns.at(1450).0, "detaching");
    turns.attachment(Attachment::Detached);
    turns.at(1500);
    assert_eq!(turns.at(1700).0, "asking_peers");
    turns
}

#[test]
fn a_voter_whose_host_has_restarted_goes_back_to_the_leader_only_after_a_renewal() {
    let mut turns = left_with_a_quorum(|_| {});
    turns.memory = Memory::default();
    turns.obs.peers = None;
    turns.obs.postgres = stopped(ControlState::InArchiveRecovery);
    turns.obs.last_renewal = Some(LastRenewal { version: Some(12), seen: NOW + Millis(3000) });
    assert_eq!(turns.at(3000), ("left_leader", vec![]));
    turns.obs.last_renewal = Some(LastRenewal { version: Some(13), seen: NOW + Millis(3500) });
    assert_ne!(turns.at(3500).0, "left_leader");
}

#[test]
fn an_operators_choice_needs_the_votes_for_as_long_as_a_lost_leaders_lease_may_hold() {
    let mut turns = left_with_a_quorum(|cluster| cluster.failover = asks(None, Some("me"), 4));
    let silent = [name("voter")].into();
    turns.obs.peers = Some(PeerAnswers { asked: NOW + Millis(1700), silent, ..PeerAnswers::default() });
    assert_eq!(turns.at(1800).0, "no_quorum", "the voter may go on confirming commits");
    assert_eq!(turns.at(settings().timing.eviction().0).0, "evicting");
}

#[test]
fn a_vote_against_a_leader_that_may_live_counts_for_one_renewal() {
    let newest = RenewalId { epoch: cluster(Some("peer")).epoch.epoch, version: Some(12) };
    for (left_after, expected) in [
        (Some(newest), "evicting"),
        (Some(RenewalId { version: Some(11), ..newest }), "no_quorum"),
        (Some(RenewalId { epoch: Epoch(newest.epoch.0 - 1), ..newest }), "no_quorum"),
        (None, "no_quorum"),
    ] {
        let (mut turns, asked) = (left_with_a_quorum(|_| {}), NOW + Millis(1700));
        let positions = [(name("voter"), PeerPosition { left_after, looked: asked, ..peer_at(1000) })].into();
        turns.obs.peers = Some(PeerAnswers { asked, positions, ..PeerAnswers::default() });
        assert_eq!(turns.at(1800).0, expected, "{left_after:?}");
    }
}

#[test]
fn patience_fits_the_pauses_that_a_leader_has_shown() {
    let asks_after = |epoch: u64, silent: bool| {
        let mut turns = Turns::new();
        turns.at(0);
        let seen = turns.obs.dcs.clone();
        if silent {
            turns.obs.dcs = Dcs::Silent { since: NOW };
            turns.at(500);
            turns.obs.dcs = seen;
        }
        let Dcs::Seen(cluster) = &mut turns.obs.dcs else { panic!("seen") };
        let record = EpochRecord { epoch: Epoch(epoch), leader: Some(name("peer")), released: false };
        Arc::make_mut(cluster).epoch = Document::new(record, 2);
        turns.obs.last_renewal = Some(LastRenewal { version: Some(13), seen: NOW + Millis(2000) });
        turns.at(2000);
        (0..5000).step_by(50).find(|after| turns.at(2000 + after).0 == "doubting_leader")
    };
    assert_eq!(asks_after(3, false), Some(2250));
    assert_eq!(asks_after(4, false), Some(1250), "another leader");
    assert_eq!(asks_after(3, true), Some(1250), "ZooKeeper was silent");
}

#[test]
fn whoever_has_no_say_waits_for_the_end_of_the_lease() {
    let says = |change: &dyn Fn(&mut Cluster), promise: Option<Promise>| {
        let mut turns = Turns::new();
        let Dcs::Seen(cluster) = &mut turns.obs.dcs else { panic!("seen") };
        change(Arc::make_mut(cluster));
        turns.obs.promise = promise;
        turns.at(0);
        turns.is_answered(1300, true);
        turns.at(2000).0
    };
    let promise = Promise { to: name("peer"), epoch: Epoch(3), until: NOW + Millis(9000) };
    let patient = |all: &mut Cluster| {
        let settings = ClusterSettings { early_failover: false, ..all.settings().clone() };
        all.config = configured(settings);
    };
    assert_eq!(says(&|_| {}, None), "detaching");
    let others = [
        says(&|all| all.sync.standbys = [name("third")].into(), None),
        says(&|all| all.sync.leader = Some(name("third")), None),
        says(&|all| all.config = configured(ClusterSettings::default()), None),
        says(&patient, None),
        says(&|_| {}, Some(promise)),
    ];
    assert_eq!(others, ["following"; 5]);
}

/// Its holder may be cut off, serve on, and not know.
#[test]
fn a_leadership_that_somebody_deleted_is_not_vacant_before_its_lease_is_over() {
    let mut all = cluster(None);
    all.epoch.released = false;
    let mut obs = observe(all, standby());
    let seen = |ago| Some(LastRenewal { version: Some(12), seen: NOW - Millis(ago) });
    obs.last_renewal = seen(4999);
    let decision = decide(&settings(), &Memory::default(), &obs);
    assert_eq!(decision.reason, Reason::AwaitingLapse { leader: name("peer").to_string() });
    assert_eq!((decision.wake, &decision.actions[..]), (Millis(1), &[][..]));
    obs.last_renewal = seen(5000);
    let take = Action::Write(Write::TakeLeadership {
        version: Some(2),
        epoch: Epoch(4),
        initialize: false,
        lapsed: Some(ExpiredLease { held: false, renewal: Some(12), record: Some(5) }),
        above: None,
    });
    assert_eq!(decided(&obs).actions, [Action::LeaveArchive, take]);
    // The member that led last has nobody to wait for.
    let mut mine = cluster(None);
    (mine.epoch.leader, mine.epoch.released) = (Some(name("me")), false);
    assert_eq!(said(&Observation { last_renewal: seen(0), ..observe(mine, standby()) })[0], "taking_leadership");
}

#[test]
fn a_peer_that_is_ahead_and_cannot_lead_is_not_waited_for() {
    let mut all = cluster(None);
    all.config = configured(ClusterSettings::default());
    let ahead = |can_lead| PeerPosition { can_lead, ..peer_at(2000) };
    let mut obs = observe(all, standby());
    for (can_lead, code) in [(true, "peer_ahead"), (false, "taking_leadership")] {
        obs.peers = Some(PeerAnswers {
            asked: NOW,
            positions: [(name("peer"), ahead(can_lead))].into(),
            ..PeerAnswers::default()
        });
        assert_eq!(said(&obs)[0], code);
    }
}

/// Simulated seed 49993: the position on record was that of the leader before, which had more when it was passed over.
#[test]
fn who_led_last_is_not_behind() {
    let mut all = cluster(None);
    all.config = configured(ClusterSettings::default());
    all.members.remove(&name("peer"));
    all.status.optime = Lsn(10 << 20);
    assert_eq!(said(&observe(all.clone(), standby()))[0], "too_far_behind");
    all.epoch.leader = Some(name("me"));
    assert_eq!(said(&observe(all, standby()))[0], "taking_leadership");
}

/// A standby that ends before what it has confirmed was restored from a copy, or its disk was replaced.
#[test]
fn who_lacks_what_it_has_confirmed_neither_leads_nor_votes() {
    let mut all = cluster(None);
    all.sync.leader = Some(name("peer"));
    all.sync.standbys = [name("me")].into();
    all.status.timeline = Some(Timeline(1));
    // Ends at 1000, and a record that was torn may be 16 long.
    for (confirmed, led) in [(1000, true), (1016, true), (1017, false)] {
        all.status.slots = [(name("me").slot(), Lsn(confirmed))].into();
        let led_to = said(&observe(all.clone(), standby()))[0].clone();
        assert_eq!(led_to, if led { "taking_leadership" } else { "lacks_confirmed" }, "{confirmed}");
    }
    // Its leader does not forget that while it is on record: not while it is away, nor when it is back with less.
    let bound = |all: &Cluster, timeline, found| all.positions_from(timeline, found).get(&name("me").slot()).copied();
    let back = || vec![(name("me").slot(), Lsn(500))];
    assert_eq!(bound(&all, Timeline(1), vec![]), Some(Lsn(1017)));
    assert_eq!(bound(&all, Timeline(1), back()), Some(Lsn(1017)));
    assert_eq!(bound(&all, Timeline(2), back()), Some(Lsn(500)), "of another timeline");
    let unrecorded = Cluster { sync: Document::default(), ..all.clone() };
    assert_eq!(bound(&unrecorded, Timeline(1), back()), Some(Lsn(500)));
    // An operator may know better.
    all.failover = asks(None, Some("me"), 1);
    assert_eq!(said(&observe(all.clone(), standby()))[0], "taking_leadership");
    all.failover = Document::default();
    // What another timeline's leader wrote tells nothing about this one.
    all.status.timeline = Some(Timeline(0));
    assert_eq!(said(&observe(all.clone(), standby()))[0], "taking_leadership");
}

#[test]
fn who_cannot_be_promoted_is_started_again_before_it_leads() {
    let vacant = observe(cluster(None), short_standby());
    let decision = decide(&settings(), &Memory::default(), &vacant);
    assert_eq!(
        (decision.reason.code(), &decision.actions[..]),
        ("replay_paused", &[Action::Stop { checkpoint: false, drain: Drain::Skip }][..])
    );
    assert!(!can_lead(&settings(), &Memory::default(), &vacant), "others need not wait for it");
    // It was found out too late.
    let leads = observe(cluster(Some("me")), short_standby());
    let (kind, failure) = (JobKind::Promote, Failure::default());
    let failed = Backoff { kind, failures: 1, since: NOW, until: NOW + Millis(900), failure };
    let decision = decide(&settings(), &Memory { backoff: Some(failed), ..Memory::default() }, &leads);
    assert_eq!(decision.reason.code(), "restarting_to_replay");
    assert_eq!(
        (decision.actions.last(), decision.memory.backoff),
        (Some(&Action::Stop { checkpoint: false, drain: Drain::Skip }), None)
    );
}
