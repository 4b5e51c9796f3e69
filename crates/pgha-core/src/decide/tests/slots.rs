//! Tests of the management of replication slots.

use super::*;
use crate::wire::{Generation, Mode, Parity, SiteRecord};

#[test]
fn wal_is_kept_for_a_member_that_is_away_but_not_for_ever() {
    let gone = name("gone").slot();
    let mut obs = observe(cluster(Some("me")), primary());
    if let Dcs::Seen(cluster) = &mut obs.dcs {
        Arc::make_mut(cluster).status.retain_slots = [gone.clone()].into();
    }
    if let Postgres::Running(running) = &mut obs.postgres
        && let Role::Primary(primary) = &mut running.role
    {
        primary.slots.physical.insert(gone.clone(), Slot::default());
    }
    let retained = |decision: &Decision| {
        decision.actions.iter().find_map(|action| match action {
            Action::Write(Write::Renew { retain, .. }) => Some(retain.contains(&gone)),
            _ => None,
        })
    };
    obs.lease = Some(Lease { sent: NOW - Millis::from_secs(2), ..lease() });
    let mut decision = decide(&settings(), &Memory::default(), &obs);
    assert_eq!(retained(&decision), Some(true));
    let ttl = ClusterSettings::default().member_slots_ttl;
    obs.now = NOW + ttl;
    decision.memory.looked = Some(obs.now);
    obs.lease =
        Some(Lease { sent: obs.now - Millis::from_secs(2), counted_from: obs.now - Millis::from_secs(3), ..lease() });
    let dropped = Action::DropSlots([gone.clone()].into());
    let given_up = decide(&settings(), &decision.memory, &obs);
    assert_eq!(retained(&given_up), Some(true), "it is still there");
    assert!(given_up.actions.contains(&dropped), "{:?}", given_up.actions);
    // Simulated seed 910028078: while ZooKeeper was silent it was there, and is away again.
    let silent = Observation { dcs: Dcs::Silent { since: NOW }, ..obs.clone() };
    let silent = decide(&settings(), &decision.memory, &silent);
    let again = decide(&settings(), &silent.memory, &obs);
    assert!(!again.actions.contains(&dropped), "{:?}", again.actions);
}

#[test]
fn a_slot_is_not_asked_for_without_a_place() {
    let mut led = cluster(Some("me"));
    for third in ["third", "fourth"] {
        led.members.insert(name(third), Member { is_running: true, stream: Some(stream(third)), ..Member::default() });
    }
    let mut obs = observe(led, primary());
    let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
    let Role::Primary(of) = &mut running.role else { unreachable!() };
    of.slots.physical.insert(SlotName::parse("backup").unwrap(), Slot::default());
    assert_eq!(said(&obs), ["leading", "CreateSlots"]);
    obs.places = Some(places(3, 2));
    assert_eq!(decided(&obs).actions, [Action::CreateSlots([name("fourth").slot()].into())]);
    obs.places = Some(places(3, 3));
    assert_eq!(said(&obs), ["leading"]);
    let found: Vec<String> = crate::diagnostics::finding::findings(&settings(), &Memory::default(), &obs)
        .iter()
        .map(ToString::to_string)
        .collect();
    let shows = |words: &str| found.iter().any(|text| text.contains(words));
    assert!(shows("all 3 replication slots are in use: fourth, third cannot stream"), "{found:?}");
    assert!(shows("inactive slots: backup"), "{found:?}");
    assert!(shows("(backup) leave 2 of max_replication_slots"), "{found:?}");
    assert!(shows("all 1 WAL senders are in use: fourth, third"), "{found:?}");
    assert!(shows("max_wal_senders = 1, but the members need 8"), "{found:?}");
}

#[test]
fn slots_follow_the_members_that_stream() {
    let mut all = cluster(Some("me"));
    let relayed = Member { is_running: true, replicatefrom: Some(name("peer")), ..Member::default() };
    all.members.insert(name("third"), relayed);
    let mut obs = observe(all, primary());
    if let Postgres::Running(running) = &mut obs.postgres
        && let Role::Primary(primary) = &mut running.role
    {
        primary.slots = slots(&[("peer", true), ("third", false)]);
    }
    assert_eq!(decided(&obs).actions, [Action::DropSlots([name("third").slot()].into())]);
    let mut all = cluster(Some("peer"));
    let relayed = Member { is_running: true, replicatefrom: Some(name("me")), ..Member::default() };
    all.members.insert(name("third"), relayed);
    let standby = observe(all, standby());
    assert_eq!(decided(&standby).actions, [Action::CreateSlots([name("third").slot()].into())]);
}

/// A cluster with a permanent slot of each kind, led by `peer`, which has both.
fn with_permanent_slots() -> Cluster {
    let mut all = cluster(Some("peer"));
    let slot = |it: &str| SlotName::parse(it).unwrap();
    let logical = PermanentSlot::Logical { database: "app".into(), plugin: "pgoutput".into() };
    let permanent_slots = [(slot("backup"), PermanentSlot::Physical), (slot("cdc"), logical)].into();
    all.config = configured(ClusterSettings { slots: permanent_slots, ..all.settings().clone() });
    all.status.slots = [(slot("backup"), Lsn(950)), (slot("cdc"), Lsn(950))].into();
    all.status.timeline = all.members[&name("peer")].timeline;
    all
}

#[test]
fn logical_slots_are_copied_once_and_not_again_at_once() {
    let mut obs = observe(with_permanent_slots(), standby());
    // `me` comes before `peer` in the order in which members copy.
    let copied = decide(&settings(), &Memory::default(), &obs);
    let cdc = BTreeSet::from([SlotName::parse("cdc").unwrap()]);
    assert_eq!(copied.actions, [Action::CopySlots(name("peer").into(), cdc)]);
    assert_eq!(decide(&settings(), &copied.memory, &obs).reason.code(), "following");
    obs.now = NOW + Millis::from_secs(30);
    assert_eq!(decide(&settings(), &copied.memory, &obs).reason.code(), "copying_slots");
    // What went wrong with it is told for as long as the slot is missing.
    assert!(found(&copied.memory, &observe(with_permanent_slots(), standby())).is_empty());
    obs.ended = Some(EndedJob { kind: JobKind::CopySlots, outcome: failure(Class::Other) });
    let failed = decide(&settings(), &copied.memory, &obs).memory;
    assert_eq!(found(&failed, &obs), ["this standby has no copy of logical slots (cdc): x"]);
}

#[test]
fn a_copy_that_failed_without_a_restart_is_repeated_for_a_minute() {
    let settings = Settings { stall_timeout: Millis::from_secs(300), ..settings() };
    let (mut obs, mut memory, mut attempts) =
        (observe(with_permanent_slots(), standby()), Memory::default(), Vec::new());
    for second in 0..300 {
        obs.now = NOW + Millis::from_secs(second);
        let decision = decide(&settings, &memory, &obs);
        let copies = decision.reason.code() == "copying_slots";
        attempts.extend(copies.then_some(second));
        obs.ended = copies.then(|| EndedJob { kind: JobKind::CopySlots, outcome: failure(Class::Other) });
        memory = decision.memory;
    }
    assert_eq!(attempts, [0, 2, 5, 10, 19, 36, 69]);
}

#[test]
fn logical_slots_are_copied_again_at_once_after_a_rewind_or_clone() {
    let mut obs = observe(with_permanent_slots(), standby());
    let copied = decide(&settings(), &Memory::default(), &obs).memory;
    for kind in [JobKind::Rewind, JobKind::Clone] {
        obs.ended = Some(EndedJob { kind, outcome: crate::observation::Outcome::Done });
        assert_eq!(decide(&settings(), &copied, &obs).reason.code(), "copying_slots");
    }
}

/// The copy of the second would have waited for as long as that of the first is not to be made again.
#[test]
fn a_slot_that_comes_later_is_copied_at_once() {
    let slot = |it: &str| SlotName::parse(it).unwrap();
    let with = |copied: &[&str], wanted: &[&str]| {
        let mut all = with_permanent_slots();
        let logical = all.settings().slots[&slot("cdc")].clone();
        all.config = configured(ClusterSettings {
            slots: wanted.iter().map(|it| (slot(it), logical.clone())).collect(),
            ..all.settings().clone()
        });
        all.status.slots = wanted.iter().map(|it| (slot(it), Lsn(950))).collect();
        let mut postgres = standby();
        if let Postgres::Running(running) = &mut postgres
            && let Role::Standby(standby) = &mut running.role
        {
            standby.slots.logical = copied.iter().map(|it| (slot(it), Slot::default())).collect();
        }
        observe(all, postgres)
    };
    let first = decide(&settings(), &Memory::default(), &with(&[], &["cdc"]));
    let later = |obs: Observation| Observation { now: NOW + Millis(3000), ..obs };
    let copies = |memory: &Memory, obs: &Observation| {
        let decision = decide(&settings(), memory, obs);
        let copied = decision.actions.into_iter().find_map(|action| match action {
            Action::CopySlots(_, slots) => Some(slots.into_iter().map(|slot| slot.to_string()).collect::<Vec<_>>()),
            _ => None,
        });
        copied.unwrap_or_default()
    };
    let second = later(with(&["cdc"], &["audit", "cdc"]));
    assert_eq!(copies(&first.memory, &second), ["audit"]);
    assert_eq!(copies(&first.memory, &later(with(&[], &["cdc"]))), [""; 0]);
    // A slot that could not be copied is tried again with another.
    assert_eq!(copies(&first.memory, &later(with(&[], &["audit", "cdc"]))), ["audit", "cdc"]);
}

#[test]
fn logical_slots_wait_for_a_change_of_the_leader() {
    let asked = |later: bool| {
        let mut all = with_permanent_slots();
        all.failover = asks(Some("peer"), None, 1);
        all.failover.scheduled_at = later.then(tomorrow);
        said(&observe(all, standby()))[0].clone()
    };
    assert_eq!(asked(false), "following");
    // One that is due tomorrow keeps nobody from it.
    assert_eq!(asked(true), "copying_slots");
    for (mode, reason) in [(Mode::Primary, "copying_slots"), (Mode::Demoting, "following")] {
        let mut all = with_permanent_slots();
        all.site = Document::new(Some(SiteRecord::new(mode, Generation(1), Parity::Odd)), 1);
        assert_eq!(said(&observe(all, standby()))[0], reason);
    }
    let mut behind = with_permanent_slots();
    behind.status.slots.insert(SlotName::parse("cdc").unwrap(), Lsn(1001));
    assert_eq!(said(&observe(behind, standby()))[0], "following");
}

/// Simulated seed 9600910657: under load the slot was now and then further than the standby, whose turn began anew each time.
#[test]
fn a_member_keeps_its_turn_to_copy_slots() {
    let mut all = with_permanent_slots();
    // After `me`, whose turn would be at once.
    let settings = Settings { me: name("they"), ..settings() };
    all.members.insert(name("they"), all.members[&name("me")].clone());
    all.sync.standbys.clear();
    let turn = settings.timing.ttl.0;
    let mut memory = Memory::default();
    let mut look = |after, position| {
        let mut all = all.clone();
        all.status.slots.insert(SlotName::parse("cdc").unwrap(), Lsn(position));
        let obs = Observation { now: NOW + Millis(after), ..observe(all, standby()) };
        let decision = decide(&settings, &memory, &obs);
        memory = decision.memory;
        decision.reason.code()
    };
    assert_eq!([look(0, 900), look(turn - 1, 1001), look(turn, 1001)], ["following"; 3]);
    assert_eq!(look(turn, 1000), "copying_slots");
}

#[test]
fn permanent_slots_of_a_standby_move_with_the_leaders_and_are_made_anew_when_spoilt() {
    let mut obs = observe(with_permanent_slots(), standby());
    let slot = |it: &str| SlotName::parse(it).unwrap();
    let mut look = |backup: Slot, cdc: Slot| {
        if let Postgres::Running(running) = &mut obs.postgres
            && let Role::Standby(standby) = &mut running.role
        {
            standby.slots = Slots {
                physical: [(slot("backup"), backup)].into(),
                logical: [(slot("cdc"), cdc)].into(),
                ..Slots::default()
            };
        }
        decided(&obs).actions
    };
    let at = |position| Slot { position: Lsn(position), ..Slot::default() };
    assert_eq!(look(at(900), at(950)), [Action::AdvanceSlots([(slot("backup"), Lsn(950))].into())]);
    assert_eq!(look(at(950), at(950)), []);
    let invalidated = Slot { invalidated: true, ..at(900) };
    assert_eq!(look(invalidated, invalidated), [Action::DropSlots([slot("backup"), slot("cdc")].into())]);
}

#[test]
fn a_logical_slot_is_created_only_once() {
    let cdc = SlotName::parse("cdc").unwrap();
    let mut all = Cluster { config: with_permanent_slots().config, ..cluster(Some("me")) };
    let actions = |all: &Cluster, slot: Option<Slot>| {
        let mut obs = holding(all, &[("peer", true), ("backup", false)]);
        let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
        let Role::Primary(primary) = &mut running.role else { unreachable!() };
        primary.slots.logical.extend(slot.map(|slot| (cdc.clone(), slot)));
        decided(&obs).actions
    };
    // The previous primary, of an older version, had the slot.
    (all.status.timeline, all.status.slots) = (Some(Timeline(0)), [(cdc.clone(), Lsn(950))].into());
    assert_eq!(actions(&all, None), []);
    let established = all.established_slots(Timeline(1), &Slots::default());
    (all.status.timeline, all.status.slots) = (Some(Timeline(1)), [].into());
    assert!(matches!(actions(&all, None)[..], [Action::TryLogicalSlots(_)]));
    all.status.logical_slots = established;
    assert_eq!(actions(&all, None), [Action::CreatePlaceholders([cdc.clone()].into())]);
    assert_eq!(actions(&all, Some(Slot { invalidated: true, ..Slot::default() })), []);
    assert_eq!(all.established_slots(Timeline(1), &Slots::default()), all.status.logical_slots);
    all.config = cluster(Some("me")).config;
    assert_eq!(all.established_slots(Timeline(1), &Slots::default()), [].into(), "it is no longer declared");
}

#[test]
fn a_logical_slot_is_tried_then_listed_then_created() {
    let cdc = SlotName::parse("cdc").unwrap();
    let mut all = Cluster { config: with_permanent_slots().config, ..cluster(Some("me")) };
    all.status.timeline = Some(Timeline(1));
    let (untried, tried) = (Slots::default(), Slots { creatable: [cdc.clone()].into(), ..Slots::default() });
    let look = |all: &Cluster, own: &Slots| {
        let mut obs = holding(all, &[("peer", true), ("backup", false)]);
        let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
        let Role::Primary(primary) = &mut running.role else { unreachable!() };
        primary.slots.creatable.clone_from(&own.creatable);
        let is_lost = found(&Memory::default(), &obs).iter().any(|it| it.contains("slot cdc is missing"));
        (decided(&obs).actions, is_lost)
    };
    let declared = || [(cdc.clone(), with_permanent_slots().settings().slots[&cdc].clone())].into();
    assert_eq!(look(&all, &untried), (vec![Action::TryLogicalSlots(declared())], false));
    assert!(all.established_slots(Timeline(1), &untried).is_empty(), "a failover loses nothing while the trial fails");
    assert_eq!(look(&all, &tried), (vec![], false));
    all.status.logical_slots = all.established_slots(Timeline(1), &tried);
    assert_eq!(look(&all, &tried), (vec![Action::CreateLogicalSlots(declared())], false));
    assert_eq!(look(&all, &untried), (vec![], true), "it may have been created and dropped");
    assert_eq!(all.established_slots(Timeline(2), &untried), [(cdc.clone(), None)].into(), "a successor inherits it");
    // A client has created and dropped the slot during the trial.
    all.status.logical_slots.insert(cdc.clone(), Some(7));
    all.status.logical_slots = all.established_slots(Timeline(1), &tried);
    assert_eq!(look(&all, &tried), (vec![], true));
}

#[test]
fn a_synchronous_standby_copies_last() {
    let mut all = with_permanent_slots();
    all.members.insert(name("third"), all.members[&name("me")].clone());
    for (synchronous, reason) in [("me", "following"), ("third", "copying_slots")] {
        all.sync.standbys = [name(synchronous)].into();
        assert_eq!(said(&observe(all.clone(), standby()))[0], reason);
    }
}

#[test]
fn an_undeclared_slot_is_recorded_until_it_or_its_placeholder_is_dropped() {
    let slot = |it: &str| SlotName::parse(it).unwrap();
    let (own, mut all) = (slot("own"), cluster(Some("me")));
    let mut renew = |timeline, slots: &Slots| {
        all.status.undeclared_slots = all.undeclared_slots(Timeline(timeline), slots);
        all.status.timeline = Some(Timeline(timeline));
        (all.kept_slots().into_iter().cloned().collect::<Vec<_>>(), all.is_inherited(Timeline(timeline), &own))
    };
    let created = Slot { position: Lsn(900), source: Some(7), ..Slot::default() };
    let logical = ["own", "peer", "pg_16390_sync_16385_7312"].map(|it| (slot(it), created)).into();
    let (with, without) = (Slots { logical, ..Slots::default() }, Slots::default());
    assert_eq!(renew(1, &with), (vec![own.clone()], false));
    assert_eq!(renew(1, &without), (vec![], false), "its consumer has dropped it");
    renew(1, &with);
    for _ in 0..2 {
        assert_eq!(renew(2, &without), (vec![own.clone()], true), "a failover has lost it");
    }
    let placeholder = Slots { physical: [(own.clone(), Slot::default())].into(), ..Slots::default() };
    assert_eq!(renew(2, &placeholder), (vec![own.clone()], false));
    assert_eq!(renew(2, &without), (vec![], false), "an operator has dropped its placeholder");
}

#[test]
fn a_placeholder_precedes_the_promotion_of_a_standby_without_a_usable_copy() {
    let own = SlotName::parse("own").unwrap();
    let mut all = cluster(Some("me"));
    all.status.undeclared_slots.insert(own.clone(), Some(1));
    let copy = Slot { position: Lsn(900), source: Some(1), ..Slot::default() };
    for (copy, is_needed) in [
        (None, true),
        (Some(Slot { incomplete: true, ..copy }), true),
        (Some(Slot { source: Some(2), ..copy }), true),
        (Some(Slot { invalidated: true, ..copy }), false),
        (Some(copy), false),
    ] {
        let mut obs = observe(all.clone(), standby());
        obs.data_dir_history.last_leader_epoch = None;
        let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
        let Role::Standby(standby) = &mut running.role else { unreachable!() };
        standby.slots.logical.extend(copy.map(|copy| (own.clone(), copy)));
        let actions = decided(&obs).actions;
        let promotion = actions.iter().position(|action| matches!(action, Action::Promote { .. })).unwrap();
        assert_eq!(actions[..promotion].contains(&Action::CreatePlaceholders([own.clone()].into())), is_needed);
    }
}

#[test]
fn a_consumer_may_use_the_name_of_a_withdrawn_slot() {
    let cdc = SlotName::parse("cdc").unwrap();
    let all = cluster(Some("me"));
    let look = |memory: &Memory, exists: bool| {
        let mut obs = holding(&all, &[("peer", true)]);
        let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
        let Role::Primary(primary) = &mut running.role else { unreachable!() };
        primary.slots.logical.extend(exists.then(|| (cdc.clone(), Slot::default())));
        decide(&settings(), memory, &obs)
    };
    let withdrawn = look(&Memory { permanent: [cdc.clone()].into(), ..Memory::default() }, true);
    assert!(drops(&withdrawn));
    assert!(!drops(&look(&look(&withdrawn.memory, false).memory, true)));
}

#[test]
fn a_copy_with_another_database_or_plugin_is_dropped() {
    let cdc = SlotName::parse("cdc").unwrap();
    let mut all = with_permanent_slots();
    all.status.logical_slots.insert(cdc.clone(), Some(1));
    for (source, dropped) in [(1, false), (2, true)] {
        let mut obs = holding(&all, &[("backup", false)]);
        let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
        let Role::Standby(standby) = &mut running.role else { unreachable!() };
        standby.slots.logical.insert(cdc.clone(), Slot { source: Some(source), ..Slot::default() });
        assert_eq!(drops(&decided(&obs)), dropped);
    }
}

/// Simulated seed 4202434: until its first renewal the record showed how far the slots of the leader before had been, beyond
/// where the two parted.
#[test]
fn slots_do_not_move_by_what_the_leader_before_has_told() {
    let mut all = with_permanent_slots();
    all.status.timeline = Some(Timeline(0));
    let mut obs = observe(all, standby());
    assert_eq!(said(&obs)[0], "following", "a copy would be of slots that nobody has told of");
    if let Postgres::Running(running) = &mut obs.postgres
        && let Role::Standby(standby) = &mut running.role
    {
        let at = Slot { position: Lsn(900), ..Slot::default() };
        let [backup, cdc] = ["backup", "cdc"].map(|it| SlotName::parse(it).unwrap());
        standby.slots = Slots { physical: [(backup, at)].into(), logical: [(cdc, at)].into(), ..Slots::default() };
    }
    assert_eq!(decided(&obs).actions, []);
}

#[test]
fn permanent_slots_that_are_not_asked_for_any_more_go() {
    let memory = decided(&observe(with_permanent_slots(), standby())).memory;
    let mut obs = observe(cluster(Some("peer")), standby());
    if let Postgres::Running(running) = &mut obs.postgres
        && let Role::Standby(standby) = &mut running.role
    {
        standby.slots = slots(&[("backup", false), ("strangers", false)]);
    }
    let decision = decide(&settings(), &memory, &obs);
    assert_eq!(decision.actions, [Action::DropSlots([name("backup").slot()].into())]);
}

/// Its agent is gone for long, its Postgres streams: dropping its slot would fail at every turn.
#[test]
fn a_slot_in_use_is_left_alone_however_long_its_member_is_away() {
    let mut all = cluster(Some("me"));
    let gone = name("gone").slot();
    all.status.retain_slots = [gone.clone()].into();
    let long = NOW - Millis::from_secs(9000);
    let memory = Memory {
        candidate: ElectionMemory { answered_since: Some(long), ..ElectionMemory::default() },
        away: [(gone, long)].into(),
        ..Memory::default()
    };
    let mut obs = observe(all, primary());
    if let Postgres::Running(running) = &mut obs.postgres
        && let Role::Primary(primary) = &mut running.role
    {
        primary.slots = slots(&[("peer", true), ("gone", true)]);
    }
    assert_eq!(decide(&settings(), &memory, &obs).actions, []);
}

/// A cluster led by `leader` with a permanent physical slot for each of `members`, which `retain_slots` lists.
fn with_member_slots(leader: &str, members: &[&str]) -> Cluster {
    let mut all = cluster(Some(leader));
    let slots = members.iter().map(|it| (name(it).slot(), PermanentSlot::Physical)).collect();
    all.config = configured(ClusterSettings { slots, ..all.settings().clone() });
    all.status.retain_slots = members.iter().map(|it| name(it).slot()).collect();
    all.status.timeline = Some(Timeline(1));
    all
}

/// `me` has these slots, as the primary if it leads and as a standby otherwise.
fn holding(all: &Cluster, held: &[(&str, bool)]) -> Observation {
    let leads = all.leader.as_ref().is_some_and(|leader| leader.is_my_session);
    let mut postgres = if leads { primary() } else { standby() };
    let Postgres::Running(running) = &mut postgres else { unreachable!() };
    match &mut running.role {
        Role::Primary(primary) => primary.slots = slots(held),
        Role::Standby(standby) => standby.slots = slots(held),
    }
    observe(all.clone(), postgres)
}

fn slot_names(members: &[&str]) -> BTreeSet<SlotName> {
    members.iter().map(|it| name(it).slot()).collect()
}

/// The decision `after` so long, with a renewal due if `me` leads.
fn decided_after(memory: &Memory, obs: &Observation, after: Millis) -> Decision {
    let now = NOW + after;
    let due = |lease| Lease { sent: now - Millis::from_secs(2), counted_from: now - Millis::from_secs(3), ..lease };
    let obs = Observation { now, lease: obs.lease.map(due), ..obs.clone() };
    decide(&settings(), &Memory { looked: Some(now), ..memory.clone() }, &obs)
}

fn drops(decision: &Decision) -> bool {
    decision.actions.iter().any(|action| matches!(action, Action::DropSlots(_)))
}

#[test]
fn a_permanent_member_slot_expires_only_after_its_entry_is_removed() {
    let ttl = ClusterSettings::default().member_slots_ttl.0;
    for (leader, held) in [("me", &[("peer", true), ("gone", false)][..]), ("peer", &[("gone", false)][..])] {
        let mut all = with_member_slots(leader, &["gone"]);
        // The entry is older than the member.
        let mut before = all.clone();
        before.status.retain_slots.clear();
        let memory = decided(&holding(&before, held)).memory;
        let absent = decided_after(&memory, &holding(&all, held), Millis(0));
        let kept = decided_after(&absent.memory, &holding(&all, held), Millis(3 * ttl));
        assert!(!drops(&absent) && !drops(&kept), "{leader}: {:?}", kept.actions);
        all.config = cluster(Some(leader)).config;
        let removed = decided_after(&kept.memory, &holding(&all, held), Millis(3 * ttl));
        assert!(!drops(&removed), "{leader}: {:?}", removed.actions);
        let expired = decided_after(&removed.memory, &holding(&all, held), Millis(4 * ttl));
        assert!(expired.actions.contains(&Action::DropSlots(slot_names(&["gone"]))), "{leader}: {:?}", expired.actions);
    }
}

#[test]
fn a_missing_permanent_member_slot_is_created_and_stays_in_retain_slots() {
    let obs = holding(&with_member_slots("me", &["gone"]), &[("peer", true)]);
    let ttl = ClusterSettings::default().member_slots_ttl.0;
    let actions = decided_after(&decided(&obs).memory, &obs, Millis(3 * ttl)).actions;
    assert!(actions.contains(&Action::CreateSlots(slot_names(&["gone"]))), "{actions:?}");
    let gone = name("gone").slot();
    let retains = |it: &Action| matches!(it, Action::Write(Write::Renew { retain, .. }) if retain.contains(&gone));
    assert!(actions.iter().any(retains), "{actions:?}");
}

#[test]
fn a_standby_keeps_and_advances_the_permanent_slots_of_other_members() {
    let mut all = with_member_slots("peer", &["me", "peer", "DB-3.lab", "gone"]);
    all.members.insert(name("DB-3.lab"), Member { is_running: true, ..Member::default() });
    assert_eq!(decided(&holding(&all, &[])).actions, [Action::CreateSlots(slot_names(&["peer", "db_3_lab", "gone"]))]);
    all.status.slots = [(name("peer").slot(), Lsn(1200)), (name("db_3_lab").slot(), Lsn(950))].into();
    let held = holding(&all, &[("peer", false), ("db_3_lab", false), ("gone", false)]);
    // Not beyond what this standby has replayed, and not for the absent member.
    let advanced = [(name("peer").slot(), Lsn(1000)), (name("db_3_lab").slot(), Lsn(950))];
    assert_eq!(decided(&held).actions, [Action::AdvanceSlots(advanced.into())]);
}

#[test]
fn a_member_keeps_no_permanent_slot_for_itself() {
    for (leader, held) in [("me", &[("peer", true), ("me", false)][..]), ("peer", &[("me", false)][..])] {
        let all = with_member_slots(leader, &["me"]);
        assert_eq!(decided(&holding(&all, held)).actions, [Action::DropSlots(slot_names(&["me"]))], "{leader}");
    }
    let mut unregistered = with_member_slots("peer", &["me"]);
    unregistered.members.remove(&name("me"));
    assert_eq!(decided(&holding(&unregistered, &[])).actions, []);
    unregistered.status.retain_slots.clear();
    assert_eq!(decided(&holding(&unregistered, &[])).actions, []);
}

#[test]
fn a_permanent_member_slot_is_not_kept_where_it_would_never_advance() {
    let with = |leader: &str, third: Member| {
        let mut all = with_member_slots(leader, &["third"]);
        all.members.insert(name("third"), Member { is_running: true, ..third });
        all
    };
    let cascading = |from: &str| Member { replicatefrom: Some(name(from)), ..Member::default() };
    let nostream = || Member { nostream: true, ..Member::default() };
    let dropped = [Action::DropSlots(slot_names(&["third"]))];
    for third in [cascading("peer"), nostream()] {
        let all = with("me", third);
        assert_eq!(decided(&holding(&all, &[("peer", true), ("third", false)])).actions, dropped);
        assert!(!drops(&decided(&holding(&all, &[("peer", true), ("third", true)]))), "it is active");
    }
    assert_eq!(decided(&holding(&with("peer", nostream()), &[("third", false)])).actions, dropped);
    assert_eq!(decided(&holding(&with("peer", cascading("me")), &[("third", false)])).actions, [], "on its upstream");
}

#[test]
fn a_permanent_member_slot_counts_once_against_capacity() {
    let all = with_member_slots("me", &["me", "peer", "gone"]);
    let unconfigured = Cluster { config: cluster(Some("me")).config, ..all.clone() };
    assert_eq!(crate::postgres::capacity::needed(&all), crate::postgres::capacity::needed(&unconfigured));
    let created = |free: u32| {
        let obs = Observation { places: Some(places(free, 0)), ..holding(&all, &[]) };
        decided(&obs).actions.into_iter().find(|action| matches!(action, Action::CreateSlots(_)))
    };
    assert_eq!(created(1), Some(Action::CreateSlots(slot_names(&["peer"]))));
    assert_eq!(created(2), Some(Action::CreateSlots(slot_names(&["peer", "gone"]))));
}

#[test]
fn a_logical_slot_with_a_members_name_is_ignored() {
    let mut all = cluster(Some("me"));
    let logical = PermanentSlot::Logical { database: "app".into(), plugin: "pgoutput".into() };
    let slots = [(name("peer").slot(), logical.clone()), (name("me").slot(), logical)].into();
    all.config = configured(ClusterSettings { slots, ..all.settings().clone() });
    assert_eq!(decided(&holding(&all, &[("peer", true)])).actions, []);
    assert_eq!(all.permanent_member_slots().count(), 0);
}
