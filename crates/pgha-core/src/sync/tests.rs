//! Tests that a standby that may be promoted has every acknowledged commit, whatever happens between two steps.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::names::{FIRST, NOBODY};
use super::selection::select;
use super::*;
use crate::observation::{Member, Primary, Sender, SynchronousCommit};
use crate::types::lsn::Lsn;
use crate::types::name::{NodeName, StreamName};
use crate::wire::{ClusterSettings, SyncRecord, SynchronousMode};

fn name(text: &str) -> NodeName {
    NodeName::try_from(text).unwrap()
}

/// The name under which that member streams in one of its lives.
fn stream_in(life: u32, member: &str) -> StreamName {
    StreamName::new(name(member), &format!("{life:012}")).unwrap()
}

fn stream(member: &str) -> StreamName {
    stream_in(0, member)
}

fn running(member: &str) -> Member {
    Member { is_running: true, stream: Some(stream(member)), ..Member::default() }
}

fn sender(member: &str, named: Option<SyncMethod>, flushed: u64) -> Sender {
    let name = stream(member).to_string();
    Sender { name, streaming: true, named, flushed: Lsn(flushed), ..Sender::default() }
}

/// The setting as Postgres reads it: names that any connection may bear.
#[derive(Debug, Clone, Default)]
struct Setting {
    first: bool,
    count: usize,
    names: Vec<String>,
}

impl Setting {
    fn read(text: &str) -> Self {
        let names: Vec<String> = text.split('"').skip(1).step_by(2).map(str::to_owned).collect();
        let digits: String = text.trim_start_matches("ANY ").chars().take_while(char::is_ascii_digit).collect();
        let (first, count) = (!text.starts_with("ANY") && !digits.is_empty(), digits.parse().unwrap_or(1));
        Self { first, count, names }
    }

    fn names(&self, name: &str) -> Option<SyncMethod> {
        let place = self.names.iter().position(|it| it.eq_ignore_ascii_case(name))?;
        Some(if self.first && place > 0 { SyncMethod::First } else { SyncMethod::Any })
    }
}

/// A connection to the primary.
#[derive(Debug, Clone)]
struct Connection {
    name: String,
    number: u64,
    copy: Setting,
}

/// A primary whose processes take settings late, standbys that come and go, and the promise checked after every step.
#[derive(Debug, Clone)]
enum Event {
    Step,
    Commit,
    Checkpointer,
    Sender(usize),
    Ship(usize),
    Connect(usize),
    Disconnect(usize),
    Lose(usize),
    /// It starts its Postgres anew, and is known to have before or after it connects.
    Restart(usize),
    Announce(usize),
    /// Another server connects under a name that looks like that of a standby, and confirms whatever it is sent.
    Foreign(usize, usize),
    ForeignLeaves,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => Just(Event::Step),
        4 => Just(Event::Commit),
        2 => Just(Event::Checkpointer),
        3 => (0..3_usize).prop_map(Event::Sender),
        4 => (0..3_usize).prop_map(Event::Ship),
        3 => (0..3_usize).prop_map(Event::Connect),
        1 => (0..3_usize).prop_map(Event::Disconnect),
        1 => (0..3_usize).prop_map(Event::Lose),
        1 => (0..3_usize).prop_map(Event::Restart),
        2 => (0..3_usize).prop_map(Event::Announce),
        1 => (0..3_usize, 0..5_usize).prop_map(|(i, kind)| Event::Foreign(i, kind)),
        1 => Just(Event::ForeignLeaves),
    ]
}

/// What a walsender releases by its own copy of the setting: up to which position. `all` are the names and positions of
/// those that are connected.
fn released(setting: &Setting, of: &str, all: &[(String, u64)]) -> Option<u64> {
    let mut here: Vec<(usize, &str, u64)> = (all.iter())
        .filter_map(|(name, has)| {
            Some((setting.names.iter().position(|it| it.eq_ignore_ascii_case(name))?, name.as_str(), *has))
        })
        .collect();
    if setting.first {
        here.sort_unstable();
        here.truncate(setting.count);
    }
    if here.len() < setting.count || !here.iter().any(|(_, name, _)| *name == of) {
        return None;
    }
    let mut positions: Vec<u64> = here.iter().map(|(_, _, has)| *has).collect();
    positions.sort_unstable();
    positions.get(here.len() - setting.count).copied()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6000))]
    #[test]
    fn whoever_may_take_over_has_every_acknowledged_commit(
        events in proptest::collection::vec(event(), 1..200),
        strict: bool,
        count in 1..4_usize,
        quorum: bool,
        changes_to in proptest::option::of((1..4_usize, any::<bool>())),
        stalls in proptest::collection::vec(0..8_u8, 1..6),
        waits_for in proptest::sample::select(vec![
            SynchronousCommit::RemoteWrite, SynchronousCommit::On, SynchronousCommit::RemoteApply]),
    ) {
        let me = name("p");
        let standbys = [name("a"), name("b"), name("c")];
        let synchrony = |quorum| if quorum { SynchronousMode::Quorum } else { SynchronousMode::On };
        let mut settings = ClusterSettings {
            synchronous_mode: synchrony(quorum), synchronous_mode_strict: strict, synchronous_node_count: count, ..ClusterSettings::default()
        };
        let (mut lives, mut announced) = ([0_u32; 3], [0_u32; 3]);
        let mut record = SyncRecord::default();
        let (mut shown, mut defined) = (String::new(), false);
        let (mut flushed, mut acknowledged) = (10_u64, 10_u64);
        let mut has = [10_u64; 3];
        let mut connections: [Option<Connection>; 3] = std::array::from_fn(|_| None);
        let mut foreign: Option<Connection> = None;
        let mut barrier = SyncBarrier::default();
        let half = events.len() / 2;
        for (turn, event) in events.into_iter().enumerate() {
            if let Some((count, quorum)) = changes_to.filter(|_| turn == half) {
                settings = ClusterSettings { synchronous_mode: synchrony(quorum), synchronous_node_count: count, ..settings };
            }
            let connect = |name: String| Connection { name, number: turn as u64, copy: Setting::read(&shown) };
            match event {
                Event::Commit => flushed += 1,
                Event::Checkpointer => defined = !shown.is_empty(),
                Event::Sender(i) => {
                    if let Some(connection) = &mut connections[i] {
                        connection.copy = Setting::read(&shown);
                    }
                }
                Event::Ship(i) if connections[i].is_some() => has[i] = flushed,
                Event::Connect(i) => {
                    connections[i] = Some(connect(stream_in(lives[i], standbys[i].as_str()).to_string()));
                }
                Event::Disconnect(i) => connections[i] = None,
                // A standby that was copied anew from another one, or an old backup; it must not count before it
                // caught up.
                Event::Lose(i) if !record.standbys.contains(&standbys[i]) => {
                    connections[i] = None;
                    let others = has.iter().copied().filter(|it| *it < has[i]).max();
                    has[i] = if turn % 2 == 0 { 10 } else { others.unwrap_or(has[i]) };
                }
                Event::Ship(_) | Event::Lose(_) => {}
                Event::Restart(i) => {
                    connections[i] = None;
                    lives[i] += 1;
                }
                Event::Announce(i) => announced[i] = lives[i],
                Event::Foreign(i, kind) => {
                    let standby = standbys[i].as_str();
                    foreign = Some(connect(match kind {
                        0 => standby.to_owned(),
                        1 => stream_in(u32::MAX, standby).to_string(),
                        2 => standby.to_uppercase(),
                        // In a name that somebody gives a connection a tab is a question mark.
                        3 => FIRST.replace('\t', "?"),
                        _ => NOBODY.replace('\t', "?"),
                    }));
                }
                Event::ForeignLeaves => foreign = None,
                Event::Step => {
                    let here = connections.iter().zip(has).filter_map(|(it, has)| Some((it.as_ref()?, has)));
                    let senders = here.chain(foreign.iter().map(|it| (it, flushed))).map(|(it, has)| Sender {
                        name: it.name.clone(),
                        borrowed: false,
                        client: None,
                        connected: it.number,
                        streaming: true,
                        named: it.copy.names(&it.name),
                        flushed: Lsn(has),
                        written: Lsn(has + turn as u64 % 3),
                        replayed: Lsn(has.saturating_sub(turn as u64 % 5)),
                    }).collect();
                    let members: BTreeMap<_, _> = standbys.iter().zip(announced).map(|(name, life)| {
                        let stream = Some(stream_in(life, name.as_str()));
                        (name.clone(), Member { is_running: true, stream, ..Member::default() })
                    }).collect();
                    let primary = Primary {
                        flushed: Lsn(flushed), sync_names: shown.clone(),
                        checkpointer_settled: defined != shown.is_empty(), senders,
                        synchronous_commit: waits_for,
                        ..Primary::default()
                    };
                    let stalls = stalls[turn % stalls.len()];
                    let stalled = (0..3).filter(|i| stalls & (1 << i) != 0).map(|i| standbys[i].clone()).collect();
                    let health = StandbyHealth { stalled, ..StandbyHealth::default() };
                    let (step, next) = step(&me, &settings, &record, &primary, &members, &health, barrier);
                    barrier = next;
                    match step {
                        Step::Claim(new) | Step::Record(new) => {
                            let lost = !record.standbys.is_empty() && new.standbys.is_empty();
                            prop_assert!(!(strict && lost), "{record:?} is emptied, and commits wait for {shown}");
                            record = new;
                        }
                        Step::SetNames(names) => shown = names.render(),
                        Step::Settled | Step::WaitApplied | Step::WaitCaughtUp => {}
                    }
                }
            }
            if defined {
                let here = connections.iter().zip(has).filter_map(|(it, has)| Some((it.as_ref()?, has)));
                let here: Vec<_> = here.chain(foreign.iter().map(|it| (it, flushed))).collect();
                let all: Vec<(String, u64)> = here.iter().map(|(it, has)| (it.name.clone(), *has)).collect();
                for (connection, _) in here {
                    let end = released(&connection.copy, &connection.name, &all);
                    acknowledged = acknowledged.max(end.unwrap_or(0).min(flushed));
                }
            } else {
                acknowledged = flushed;
            }
            let lacking = (0..3).filter(|i| record.standbys.contains(&standbys[*i]) && has[*i] < acknowledged);
            let lacking = lacking.count();
            prop_assert!(
                record.standbys.is_empty() || lacking <= record.quorum,
                "{record:?}: {lacking} lack some of {acknowledged}: {has:?}, {shown}"
            );
        }
    }

    /// Whatever was, record and setting come to rest at what the settings ask for.
    #[test]
    fn it_comes_to_rest(
        quorum: bool, strict: bool, count in 1..4_usize, begin in 0..6_usize,
        there in proptest::collection::btree_set(0..3_usize, 0..4), old_quorum in 0..3_usize,
        voters in proptest::collection::btree_set(0..3_usize, 0..4),
    ) {
        let me = name("p");
        let all = [name("a"), name("b"), name("c")];
        let synchrony = if quorum { SynchronousMode::Quorum } else { SynchronousMode::On };
        let settings = ClusterSettings { synchronous_mode: synchrony, synchronous_mode_strict: strict, synchronous_node_count: count, ..ClusterSettings::default() };
        let members: BTreeMap<_, _> = all.iter().map(|s| (s.clone(), running(s.as_str()))).collect();
        let of = |form, count, names: &[&str]| StandbyNames::Of(form, count, names.iter().map(|it| stream(it)).collect()).render();
        let begin = [
            String::new(),
            of(SyncMethod::Any, 1, &["a"]),
            of(SyncMethod::Any, 1, &["a", "c"]),
            of(SyncMethod::First, 2, &["a", "b"]),
            "2 (\"a\",\"b\")".to_owned(),
            "x".to_owned(),
        ][begin].clone();
        let standbys = voters.iter().map(|i| all[*i].clone()).collect();
        let mut record = SyncRecord { leader: Some(me.clone()), standbys, quorum: old_quorum, alone: false };
        let (mut shown, mut barrier) = (begin, SyncBarrier::default());
        let mut settled = false;
        for _ in 0..40 {
            let setting = Setting::read(&shown);
            let senders = there.iter().map(|i| {
                let member = all[*i].as_str();
                sender(member, setting.names(stream(member).as_str()), 10)
            }).collect();
            let primary = Primary {
                flushed: Lsn(10), sync_names: shown.clone(), checkpointer_settled: true, senders,
                ..Primary::default()
            };
            let (step, next) = step(&me, &settings, &record, &primary, &members, &StandbyHealth::default(), barrier);
            barrier = next;
            settled = step == Step::Settled;
            match step {
                Step::Claim(new) | Step::Record(new) => record = new,
                Step::SetNames(names) => shown = names.render(),
                Step::Settled | Step::WaitApplied | Step::WaitCaughtUp => {}
            }
        }
        prop_assert!(settled, "{record:?}, {shown}");
        let want = if quorum { there.len() } else { count.min(there.len()) };
        if !(there.is_empty() && strict) {
            prop_assert_eq!(record.standbys.len(), want, "{:?}, {}", record, shown);
        }
        prop_assert!(!quorum || there.len() < 2 || shown.starts_with("ANY"), "{shown}");
    }
}

/// A standby that gives way to another is struck off only when that one is on record.
#[test]
fn a_planned_change_leaves_no_gap() {
    let me = name("p");
    let settings = ClusterSettings { synchronous_mode: SynchronousMode::On, ..ClusterSettings::default() };
    let members: BTreeMap<_, _> =
        [(name("a"), Member { nosync: true, ..running("a") }), (name("b"), running("b"))].into();
    let mut record = SyncRecord { leader: Some(me.clone()), standbys: [name("a")].into(), ..SyncRecord::default() };
    let (mut shown, mut barrier) = (format!("\"{}\"", stream("a")), SyncBarrier::default());
    for _ in 0..20 {
        let setting = Setting::read(&shown);
        let sender = |it: &str| sender(it, setting.names(stream(it).as_str()), 10);
        let primary = Primary {
            flushed: Lsn(10),
            sync_names: shown.clone(),
            checkpointer_settled: true,
            senders: vec![sender("a"), sender("b")],
            ..Primary::default()
        };
        let (step, next) = step(&me, &settings, &record, &primary, &members, &StandbyHealth::default(), barrier);
        barrier = next;
        match step {
            Step::Claim(new) | Step::Record(new) => record = new,
            Step::SetNames(names) => shown = names.render(),
            Step::Settled | Step::WaitApplied | Step::WaitCaughtUp => {}
        }
        assert!(!record.standbys.is_empty(), "{shown}");
    }
    assert_eq!((record.standbys, shown), ([name("b")].into(), format!("\"{}\"", stream("b"))));
}

#[test]
fn who_never_leads_is_waited_for_only_where_nobody_else_is() {
    let settings = ClusterSettings { synchronous_mode: SynchronousMode::On, ..ClusterSettings::default() };
    let barred = Member { nofailover: true, sync_priority: 9, ..running("a") };
    let chosen = |there: &[&str]| {
        let senders = there.iter().map(|it| sender(it, None, 10)).collect();
        let primary = Primary { flushed: Lsn(10), senders, ..Primary::default() };
        let members = [(name("a"), barred.clone()), (name("b"), running("b"))].into();
        let (record, health) = (SyncRecord::default(), StandbyHealth::default());
        select(&settings, &record, &primary, &members, &health).into_keys().cloned().collect::<Vec<_>>()
    };
    assert_eq!(chosen(&["a"]), [name("a")]);
    assert_eq!(chosen(&["a", "b"]), [name("b")]);
}

/// Simulated seed 100488: it streams from the primary for good where its relay lives on the archive.
#[test]
fn who_has_a_relay_is_waited_for_where_that_hands_nothing_on() {
    let settings = ClusterSettings { synchronous_mode: SynchronousMode::On, ..ClusterSettings::default() };
    let primary = Primary {
        flushed: Lsn(10),
        sync_names: String::new(),
        checkpointer_settled: true,
        senders: vec![sender("a", None, 10)],
        ..Primary::default()
    };
    let waited_for = |nostream| {
        let relay = Member { nostream, ..running("b") };
        let relayed = Member { replicatefrom: Some(name("b")), ..running("a") };
        let members = [(name("a"), relayed), (name("b"), relay)].into();
        let (record, health) = (SyncRecord::default(), StandbyHealth::default());
        select(&settings, &record, &primary, &members, &health).into_keys().cloned().collect::<Vec<_>>()
    };
    assert_eq!(waited_for(true), [name("a")]);
    assert_eq!(waited_for(false), []);
}

#[test]
fn without_synchronous_mode_nothing_is_recorded_and_nobody_waits() {
    let (me, settings) = (name("p"), ClusterSettings::default());
    let primary = |sync_names: &str| Primary {
        flushed: Lsn(10),
        sync_names: sync_names.to_owned(),
        checkpointer_settled: true,
        senders: vec![],
        ..Primary::default()
    };
    let recorded = SyncRecord { leader: Some(me.clone()), ..SyncRecord::default() };
    let empty = SyncRecord::default();
    for (record, names, expected) in [
        (recorded, "\"a\"", Step::Claim(empty.clone())),
        (empty.clone(), "\"a\"", Step::SetNames(StandbyNames::Nothing)),
        (empty, "", Step::Settled),
    ] {
        let decided = step(
            &me,
            &settings,
            &record,
            &primary(names),
            &BTreeMap::new(),
            &StandbyHealth::default(),
            SyncBarrier::default(),
        );
        assert_eq!(decided, (expected, SyncBarrier::default()));
    }
}

#[test]
fn commits_wait_for_standbys_that_stall_only_where_no_other_gets_on() {
    let members = [name("a"), name("b"), name("c")].map(|it| (it.clone(), running(it.as_str()))).into();
    let senders = ["a", "b", "c"].map(|it| sender(it, None, 10)).into();
    let primary = Primary { flushed: Lsn(10), senders, ..Primary::default() };
    let waited_for = |synchrony, sync_count, stalled: &[&str]| {
        let settings = ClusterSettings {
            synchronous_mode: synchrony,
            synchronous_node_count: sync_count,
            ..ClusterSettings::default()
        };
        let (record, stalled) = (SyncRecord::default(), stalled.iter().map(|it| name(it)).collect());
        let health = StandbyHealth { stalled, ..StandbyHealth::default() };
        let wanted = select(&settings, &record, &primary, &members, &health);
        wanted.into_keys().map(|name| name.as_str().to_owned()).collect::<Vec<_>>().join(" ")
    };
    for synchrony in [SynchronousMode::On, SynchronousMode::Quorum] {
        assert_eq!(waited_for(synchrony, 2, &["a", "b"]), "c");
        assert_eq!(waited_for(synchrony, 3, &["b"]), "a c");
        assert_eq!(waited_for(synchrony, 3, &["a", "b", "c"]), "a b c");
    }
    assert_eq!(waited_for(SynchronousMode::On, 2, &["a"]), "b c");
    assert_eq!(waited_for(SynchronousMode::Quorum, 2, &["a"]), "a b c");
}

/// Two standbys have just come back to a new primary, and now the one has more WAL and now the other.
#[test]
fn a_choice_between_equals_stands() {
    let settings = ClusterSettings { synchronous_mode: SynchronousMode::On, ..ClusterSettings::default() };
    let (me, names) = (name("a"), [name("b"), name("c")]);
    let members: BTreeMap<_, _> = names.iter().map(|name| (name.clone(), running(name.as_str()))).collect();
    let record = SyncRecord { leader: Some(me.clone()), ..SyncRecord::default() };
    let mut primary = Primary { flushed: Lsn(1000), ..Primary::default() };
    let mut barrier = SyncBarrier::default();
    let mut orders = Vec::new();
    for turn in 0..6 {
        primary.senders = (names.iter().enumerate())
            .map(|(i, name)| sender(name.as_str(), None, 1000 + u64::from(turn % 2 == i)))
            .collect();
        let (step, next) = step(&me, &settings, &record, &primary, &members, &StandbyHealth::default(), barrier);
        barrier = next;
        if let Step::SetNames(names) = step {
            primary.sync_names = names.render();
            orders.push(names.render());
        }
    }
    assert_eq!(orders, [format!("\"{}\"", stream("b"))]);
}

#[test]
fn names_are_spelled_for_postgres() {
    let of = |form, count, names: &[&str]| StandbyNames::Of(form, count, names.iter().map(|it| stream(it)).collect());
    for (names, text) in [
        (StandbyNames::Nothing, ""),
        (StandbyNames::Nobody, "\"pgha\tno standby\""),
        (of(SyncMethod::Any, 1, &["db-2"]), "\"db-2~000000000000\""),
        (of(SyncMethod::First, 1, &["db-2"]), "1 (\"pgha\tfirst\",\"db-2~000000000000\")"),
        (of(SyncMethod::First, 2, &["b", "a"]), "2 (\"pgha\tfirst\",\"a~000000000000\",\"b~000000000000\")"),
        (of(SyncMethod::Any, 1, &["b", "a"]), "ANY 1 (\"a~000000000000\",\"b~000000000000\")"),
    ] {
        assert_eq!(names.render(), text);
        assert_eq!(StandbyNames::parse(text), names);
    }
    assert_eq!(StandbyNames::parse("FIRST 1 (a)"), StandbyNames::Nothing);
    assert_eq!(StandbyNames::parse("\"a\""), StandbyNames::Nothing, "anybody can have a member's name");
    assert_eq!(
        StandbyNames::parse("2 (\"a~000000000000\",\"b~000000000000\")"),
        StandbyNames::Nothing,
        "its priorities are not told from those of ANY"
    );
    assert_eq!(
        StandbyNames::parse("ANY 1 (\"a~000000000000\",\"a~000000000001\")"),
        StandbyNames::Nothing,
        "one member, counted twice"
    );
    assert_eq!(StandbyNames::parse("*"), StandbyNames::Nothing);
}
