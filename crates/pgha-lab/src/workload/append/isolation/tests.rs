//! Tests that known anomalies are found under their usual names, and that valid histories pass.

use proptest::{collection::vec, prelude::*, sample::Index};

use super::*;
use crate::workload::append::{
    Append,
    story::{Story, any_step, any_story, operation, play, spoil, story},
};

/// What is found in a history of list 0.
fn found(story: &Story, list: &[Element]) -> Vec<(Cut, String)> {
    kinds(&judge(&story.0, &Lists::from([(0, list.to_vec())])))
}

fn kinds(violations: &[Violation]) -> Vec<(Cut, String)> {
    violations.iter().map(|one| (one.cut, one.kind.clone())).collect()
}

fn has(found: &[(Cut, String)], kind: &str) -> bool {
    found.iter().any(|one| one.1 == kind)
}

fn named(found: &[(Cut, &str)]) -> Vec<(Cut, String)> {
    found.iter().map(|(cut, kind)| (*cut, (*kind).to_owned())).collect()
}

/// A statement of a transaction.
enum Statement<'a> {
    Append(Key, Element, &'a [Element]),
    Read(Key, &'a [Element]),
}
use Statement::{Append as Add, Read};

impl Story {
    /// All statements are committed together, and all of them take all of the time.
    fn transaction(mut self, (started, ended): (u64, u64), statements: &[Statement<'_>]) -> Self {
        let number = operation(0, None, started, ended).transaction;
        for statement in statements {
            let (key, append, seen) = match statement {
                Add(key, element, seen) => {
                    (*key, Some(Append { element: *element, fate: Fate::Acknowledged }), seen.to_vec())
                }
                Read(key, seen) => (*key, None, seen.to_vec()),
            };
            let part = Operation { transaction: number, ..operation(key, append, started, ended) };
            self.0.record(part, Some(seen));
        }
        self
    }
}

fn two_lists(first: &[Element], second: &[Element]) -> Lists {
    Lists::from([(0, first.to_vec()), (1, second.to_vec())])
}

#[test]
fn what_can_have_happened_is_no_violation() {
    assert_eq!(found(&story(), &[1, 2]), []);
    assert_eq!(found(&story(), &[1, 2, 3]), []);
    let story = story().read(&[1], (0, 5)).read(&[1, 2], (80, 90)).read(&[1, 2, 3], (80, 90)).read(&[], (0, 100));
    assert_eq!(found(&story, &[1, 2, 3]), []);
    assert_eq!(judge(&History::default(), &Lists::new()), []);
}

#[test]
fn a_lost_append_is_found() {
    let violations = judge(&story().0, &Lists::from([(0, vec![1])]));
    assert_eq!(kinds(&violations), named(&[(Cut::Statements, "G-single-item-realtime")]));
    assert_eq!(
        violations[0].to_string(),
        "not strict-serializable: G-single-item-realtime 1 times, T4 < T1: T4 did not observe T1's append of 2 to 0; \
         T1 < T4: it had ended; T4 is the final read; \
         T1 is the acknowledged append of 2 to list 0 (client 7, 20.000000 s to 30.000000 s)"
    );
    // Others came after it, or nothing is kept at all.
    assert!(has(&found(&story(), &[1, 3]), "G0-realtime"));
    assert_eq!(kinds(&judge(&story().0, &Lists::new())), named(&[(Cut::Statements, "G-single-item-realtime")]));
}

#[test]
fn a_duplicated_append_is_found() {
    assert!(has(&found(&story(), &[1, 2, 1]), "duplicate-elements"));
}

#[test]
fn an_append_that_was_refused_and_is_seen_is_found() {
    // G1a, an aborted read: by a client, and at the end.
    let both = named(&[(Cut::AsSent, "G1a"), (Cut::Statements, "G1a")]);
    assert_eq!(found(&story(), &[1, 2, 4]), both);
    assert_eq!(found(&story().read(&[1, 2, 4], (80, 90)), &[1, 2, 4]), both);
}

#[test]
fn lists_that_were_in_two_orders_are_found() {
    assert!(has(&found(&story().read(&[2, 1], (80, 90)), &[1, 2]), "incompatible-order"));
    // Each of two updates was made to the same list: one is lost.
    let story = Story::default().transaction((0, 10), &[Add(0, 1, &[1])]).transaction((5, 15), &[Add(0, 2, &[2])]);
    assert!(has(&found(&story, &[2]), "incompatible-order"));
}

#[test]
fn a_stale_read_is_found() {
    let stale = named(&[(Cut::Statements, "G-single-item-realtime")]);
    assert_eq!(found(&story().read(&[1], (31, 32)), &[1, 2]), stale);
    // What was in doubt stays once it was seen, for clients and at the end.
    assert_eq!(found(&story().read(&[1, 2, 3], (80, 90)).read(&[1, 2], (91, 92)), &[1, 2, 3]), stale);
    assert_eq!(found(&story().read(&[1, 2, 3], (80, 90)), &[1, 2]), stale);
    // It does not see its own append.
    let story = Story::default().transaction((0, 10), &[Add(0, 1, &[])]);
    assert_eq!(found(&story, &[1]), named(&[(Cut::Statements, "internal")]));
}

/// Two transactions each overwrote the other.
#[test]
fn g0_is_found() {
    let story = Story::default()
        .transaction((0, 10), &[Add(0, 1, &[1]), Add(1, 11, &[12, 11])])
        .transaction((0, 10), &[Add(0, 2, &[1, 2]), Add(1, 12, &[12])]);
    assert_eq!(kinds(&judge(&story.0, &two_lists(&[1, 2], &[12, 11]))), named(&[(Cut::AsSent, "G0")]));
}

/// A client saw half of a transaction.
#[test]
fn g1b_is_found() {
    let story = Story::default().transaction((0, 10), &[Add(0, 1, &[1]), Add(0, 2, &[1, 2])]).read(&[1], (5, 15));
    assert_eq!(found(&story, &[1, 2]), named(&[(Cut::AsSent, "G1b")]));
}

/// Two transactions saw each other.
#[test]
fn g1c_is_found() {
    let story = Story::default()
        .transaction((0, 10), &[Add(0, 1, &[1]), Read(1, &[2])])
        .transaction((0, 10), &[Add(1, 2, &[2]), Read(0, &[1])]);
    assert_eq!(kinds(&judge(&story.0, &two_lists(&[1], &[2]))), named(&[(Cut::AsSent, "G1c")]));
    // One that ended saw what came only later.
    let story = Story::default().transaction((0, 10), &[Read(0, &[1])]).transaction((20, 30), &[Add(0, 1, &[1])]);
    let both = [(Cut::AsSent, "G1c-realtime"), (Cut::Statements, "G1c-realtime")];
    assert_eq!(found(&story, &[1]), named(&both));
}

/// Read committed permits what snapshots forbid: the checker knows both, and is asked for the right one.
#[test]
fn what_read_committed_permits_is_no_violation() {
    // G-single: what is seen of the other transaction is only its second part.
    let skew = Story::default()
        .transaction((0, 30), &[Read(0, &[]), Read(1, &[2])])
        .transaction((10, 20), &[Add(0, 1, &[1]), Add(1, 2, &[2])]);
    // Lost update: both read the list before they append to it. Nothing is lost of a list.
    let update = Story::default()
        .transaction((0, 30), &[Read(0, &[]), Add(0, 1, &[2, 1])])
        .transaction((10, 20), &[Read(0, &[]), Add(0, 2, &[2])]);
    for (story, lists, kind) in
        [(skew, two_lists(&[1], &[2]), "G-single-item"), (update, Lists::from([(0, vec![2, 1])]), "lost-update")]
    {
        let [piece] = &pieces(&story.0, &lists)[..] else { panic!("it is short") };
        assert_eq!(piece.ask(&story.0, &lists, Cut::AsSent, Cut::AsSent.model()), []);
        let strict = piece.ask(&story.0, &lists, Cut::AsSent, "serializable");
        assert!(strict.iter().any(|one| one.kind == kind), "{strict:?}");
    }
}

/// Two clients at work, who append most of the time. Each read sees a full list.
#[test]
fn long_histories_are_judged_in_time() {
    let (mut history, mut lists) = (History::default(), Lists::new());
    for step in 0..50_000_u64 {
        let key = (step / 600).cast_signed() * 3 + (step % 3).cast_signed();
        let list = lists.entry(key).or_default();
        let append = (step % 4 != 0).then(|| Append { element: step.cast_signed(), fate: Fate::Acknowledged });
        list.extend(append.map(|append| append.element));
        history.record(operation(key, append, 2 * step, 2 * step + 3), Some(list.clone()));
    }
    let started = std::time::Instant::now();
    assert!(pieces(&history, &lists).len() > 2);
    assert_eq!(judge(&history, &lists), []);
    let good = started.elapsed();
    // The worst for a search for cycles: all that comes after the first append knots together.
    spoil(&mut lists, |list| {
        list.pop();
    });
    let started = std::time::Instant::now();
    assert!(!judge(&history, &lists).is_empty());
    let bad = started.elapsed();
    assert!(good.max(bad) < Duration::from_secs(30), "{good:?}, {bad:?}");
}

proptest! {
    #[test]
    fn real_lists_are_never_accused(steps in vec(any_step(), 0..120)) {
        let (history, lists) = play(&steps);
        prop_assert_eq!(judge(&history, &lists), []);
    }

    #[test]
    fn a_dropped_element_is_always_found((history, mut lists, _) in any_story(), which: Index) {
        spoil(&mut lists, |list| {
            list.remove(which.index(list.len()));
        });
        prop_assert!(!judge(&history, &lists).is_empty());
    }

    #[test]
    fn a_doubled_element_is_always_found((history, mut lists, _) in any_story(), which: Index, place: Index) {
        spoil(&mut lists, |list| list.insert(place.index(list.len() + 1), list[which.index(list.len())]));
        let found = judge(&history, &lists);
        prop_assert!(found.iter().any(|one| one.kind == "duplicate-elements"), "{:?}", found);
    }

    #[test]
    fn exchanged_elements_are_always_found((history, mut lists, _) in any_story(), which: Index) {
        spoil(&mut lists, |list| {
            let place = which.index(list.len() - 1);
            list.swap(place, place + 1);
        });
        let found = judge(&history, &lists);
        prop_assert!(found.iter().any(|one| one.kind == "incompatible-order"), "{:?}", found);
    }

    #[test]
    fn a_late_read_of_less_is_always_found((mut history, lists, now) in any_story(), which: Index) {
        let list = &lists[&0];
        let part = list[..which.index(list.len())].to_vec();
        history.record(operation(0, None, now, now + 1), Some(part));
        let found = kinds(&judge(&history, &lists));
        prop_assert_eq!(found, named(&[(Cut::Statements, "G-single-item-realtime")]));
    }

    #[test]
    fn a_refusal_that_was_none_is_always_found((mut history, mut lists, now) in any_story()) {
        let append = Append { element: Element::MAX, fate: Fate::Refused };
        history.record(operation(0, Some(append), now, now + 1), None);
        spoil(&mut lists, |list| list.push(Element::MAX));
        let found = judge(&history, &lists);
        prop_assert!(found.iter().any(|one| one.kind == "G1a"), "{:?}", found);
    }
}
