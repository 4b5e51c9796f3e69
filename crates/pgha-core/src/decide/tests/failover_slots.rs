//! Tests of the rules for slots that PostgreSQL synchronizes itself.

use super::*;
use crate::wire::{Generation, Mode, Parity, SiteRecord};

fn cdc() -> SlotName {
    SlotName::parse("cdc").unwrap()
}

/// The leader has the failover slot `cdc`, which is permanent if it is `declared`.
fn with_failover_slot(leader: &str, declared: bool) -> Cluster {
    let mut all = cluster(Some(leader));
    let logical = PermanentSlot::Logical { database: "app".into(), plugin: "pgoutput".into() };
    let slots = declared.then(|| (cdc(), logical)).into_iter().collect();
    all.config = configured(ClusterSettings { slots, ..all.settings().clone() });
    all.status.timeline = Some(Timeline(1));
    all.status.slots = [(cdc(), Lsn(950))].into();
    all.status.failover_slots = [cdc()].into();
    all.status.undeclared_slots.extend((!declared).then(|| (cdc(), None)));
    all
}

fn with_slots(mut postgres: Postgres, change: impl FnOnce(&mut Slots)) -> Postgres {
    let Postgres::Running(running) = &mut postgres else { unreachable!() };
    change(match &mut running.role {
        Role::Primary(primary) => &mut primary.slots,
        Role::Standby(standby) => &mut standby.slots,
    });
    postgres
}

/// A standby whose slot sync worker runs.
fn synchronizing(slot: Option<Slot>) -> Postgres {
    with_slots(standby(), |slots| {
        slots.sync_enabled = true;
        slots.logical.extend(slot.map(|slot| (cdc(), slot)));
    })
}

fn synced() -> Slot {
    Slot { position: Lsn(900), failover: true, synced: true, ..Slot::default() }
}

fn restarts_after(seconds: u64, settings: &Settings, all: &Cluster, slot: Slot) -> bool {
    let mut obs = observe(all.clone(), synchronizing(Some(slot)));
    let mut memory = decide(settings, &Memory::default(), &obs).memory;
    obs.now = NOW + Millis::from_secs(seconds);
    memory.looked = Some(obs.now);
    obs.last_renewal = None;
    decide(settings, &memory, &obs).reason.code() == "restarting_for_slots"
}

#[test]
fn the_worker_runs_from_the_first_failover_slot_until_the_last_synchronized_one_is_gone() {
    let actions = |all, postgres| decided(&observe(all, postgres)).actions;
    assert_eq!(actions(with_failover_slot("peer", false), standby()), [Action::SetSlotSync(true)]);
    assert_eq!(actions(cluster(Some("peer")), synchronizing(Some(synced()))), []);
    assert_eq!(actions(cluster(Some("peer")), synchronizing(None)), [Action::SetSlotSync(false)]);
}

#[test]
fn a_synchronized_slot_is_neither_advanced_nor_dropped() {
    for declared in [false, true] {
        for slot in [synced(), Slot { invalidated: true, ..synced() }] {
            assert_eq!(decided(&observe(with_failover_slot("peer", declared), synchronizing(Some(slot)))).actions, []);
        }
    }
}

#[test]
fn a_copy_of_a_failover_slot_is_kept_until_a_restart_hands_it_to_the_worker() {
    let (mut all, copy) = (with_failover_slot("peer", true), Slot { synced: false, ..synced() });
    let actions = |all: &Cluster, copy| decided(&observe(all.clone(), synchronizing(Some(copy)))).actions;
    let kept = [Action::AdvanceSlots([(cdc(), Lsn(950))].into()), Action::SetSlotSync(false)];
    assert_eq!(actions(&all, copy), kept);
    assert_eq!(actions(&all, Slot { failover: false, ..copy }), [Action::DropSlots([cdc()].into())]);
    assert!(!restarts_after(30, &settings(), &all, copy));
    all.status.failover_slots.insert(SlotName::parse("undeclared").unwrap());
    assert_eq!(actions(&all, copy), kept);
    assert!(restarts_after(30, &settings(), &all, copy));
}

#[test]
fn a_standby_restarts_only_for_a_slot_that_the_worker_does_not_synchronize_in_time() {
    let copies_after = |seconds, declared| {
        let mut obs = observe(with_failover_slot("peer", declared), synchronizing(None));
        let mut memory = decided(&obs).memory;
        obs.now = NOW + Millis::from_secs(seconds);
        memory.looked = Some(obs.now);
        obs.last_renewal = None;
        decide(&settings(), &memory, &obs).actions.contains(&Action::CopySlots(name("peer").into(), [cdc()].into()))
    };
    assert_eq!([copies_after(44, true), copies_after(45, true), copies_after(45, false)], [false, true, true]);
}

#[test]
fn a_cutover_waits_for_the_restart_that_releases_synchronized_slots() {
    let mut all = with_failover_slot("peer", true);
    *all.site = Some(SiteRecord::new(Mode::Standby, Generation(1), Parity::Odd));
    let waits = |source_follows, slot, streaming| {
        let (mut settings, mut obs) = (settings(), observe(all.clone(), synchronizing(Some(slot))));
        settings.adoption.source_follows = source_follows;
        let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
        let Role::Standby(standby) = &mut running.role else { unreachable!() };
        standby.streaming = streaming;
        crate::decide::promotion_obstacle(&settings, &Memory::default(), &obs).is_some()
    };
    assert!(waits(true, synced(), true));
    assert!(!waits(true, Slot { synced: false, ..synced() }, true));
    assert!(!waits(false, synced(), true), "a site switchover defers the restart");
    assert!(!waits(true, synced(), false), "without the source, no restart follows");
}

#[test]
fn a_cascading_standby_keeps_using_copies() {
    let cascading = Settings { replicatefrom: Some(name("third")), ..settings() };
    let actions = |slot| {
        let obs = observe(with_failover_slot("peer", true), synchronizing(Some(slot)));
        decide(&cascading, &Memory::default(), &obs).actions
    };
    let advance = Action::AdvanceSlots([(cdc(), Lsn(950))].into());
    assert_eq!(actions(Slot { synced: false, ..synced() }), [advance, Action::SetSlotSync(false)]);
    assert_eq!(actions(synced()), [Action::SetSlotSync(false)]);
}

#[test]
fn a_standby_restarts_in_its_turn_for_slots_that_it_can_no_longer_synchronize() {
    let restarts_after = |seconds, settings: &Settings, all: &Cluster| restarts_after(seconds, settings, all, synced());
    let cascading = Settings { replicatefrom: Some(name("third")), ..settings() };
    // The slot is permanent, undeclared, or dropped on the primary.
    for mut all in [with_failover_slot("peer", true), with_failover_slot("peer", false), cluster(Some("peer"))] {
        assert!(!restarts_after(1, &cascading, &all));
        assert!(restarts_after(30, &cascading, &all));
        assert!(restarts_after(30, &Settings { delayed: true, ..settings() }, &all));
        assert!(!restarts_after(30, &settings(), &all));
        all.config = configured(ClusterSettings { pause: true, ..all.settings().clone() });
        assert!(!restarts_after(30, &cascading, &all));
    }
}

#[test]
fn consumers_wait_for_the_standbys_that_may_be_promoted() {
    let awaited = |all: &Cluster, postgres: Postgres| {
        let postgres = with_slots(postgres, |slots| {
            slots.logical.insert(cdc(), synced());
            slots.awaited = [name("gone").slot()].into();
        });
        decided(&observe(all.clone(), postgres)).actions.into_iter().find_map(|action| match action {
            Action::SetAwaitedSlots(slots) => Some(slots.iter().map(ToString::to_string).collect::<Vec<_>>()),
            _ => None,
        })
    };
    let disconnected = || {
        let mut postgres = primary();
        let Postgres::Running(running) = &mut postgres else { unreachable!() };
        let Role::Primary(primary) = &mut running.role else { unreachable!() };
        primary.senders.clear();
        postgres
    };
    let mut all = with_failover_slot("me", true);
    assert_eq!(awaited(&all, primary()).unwrap(), ["peer"]);
    assert_eq!(awaited(&all, disconnected()).unwrap(), ["peer"], "it is still listed in `sync`");
    all.config = configured(ClusterSettings { synchronous_mode: SynchronousMode::Off, ..all.settings().clone() });
    assert_eq!(awaited(&all, primary()).unwrap(), ["peer"]);
    assert_eq!(awaited(&all, disconnected()), Some(Vec::new()));
    all.members.get_mut(&name("peer")).unwrap().nofailover = true;
    assert_eq!(awaited(&all, primary()), Some(Vec::new()));
}
