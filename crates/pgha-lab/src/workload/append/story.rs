//! Fixed and generated histories for the tests of the checkers.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use proptest::{collection::vec, prelude::*};

use super::{
    history::{Append, Fate, History, Operation},
    lists::{Element, Key, Lists},
};

/// A history of list 0, where time is counted in seconds.
#[derive(Default)]
pub(super) struct Story(pub(super) History);

impl Story {
    pub(super) fn append(mut self, element: Element, fate: Fate, (started, ended): (u64, u64)) -> Self {
        self.0.record(operation(0, Some(Append { element, fate }), started, ended), None);
        self
    }

    pub(super) fn read(mut self, list: &[Element], (started, ended): (u64, u64)) -> Self {
        self.0.record(operation(0, None, started, ended), Some(list.to_vec()));
        self
    }
}

/// A transaction of its own.
pub(super) fn operation(key: Key, append: Option<Append>, started: u64, ended: u64) -> Operation {
    static TRANSACTIONS: AtomicU64 = AtomicU64::new(0);
    let transaction = TRANSACTIONS.fetch_add(1, Ordering::Relaxed);
    let [started, ended] = [started, ended].map(Duration::from_secs);
    Operation { client: 7, transaction, key, append, seen: None, started, ended }
}

/// 1 and 2 are acknowledged, 3 is in doubt and 4 refused.
pub(super) fn story() -> Story {
    Story::default()
        .append(1, Fate::Acknowledged, (0, 10))
        .append(2, Fate::Acknowledged, (20, 30))
        .append(3, Fate::InDoubt, (40, 50))
        .append(4, Fate::Refused, (60, 70))
}

/// One operation on real lists, which takes effect at a moment of its own.
#[derive(Debug, Clone)]
pub(super) struct Step {
    pub(super) key: Key,
    pub(super) kind: Kind,
    /// How long before its effect it starts, and how long after it ends.
    pub(super) around: (u64, u64),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Append { fate: Fate, happens: bool },
    Read,
}

pub(super) fn any_step() -> impl Strategy<Value = Step> {
    let kind = prop_oneof![
        4 => Just(Kind::Append { fate: Fate::Acknowledged, happens: true }),
        1 => any::<bool>().prop_map(|happens| Kind::Append { fate: Fate::InDoubt, happens }),
        1 => Just(Kind::Append { fate: Fate::Refused, happens: false }),
        3 => Just(Kind::Read),
    ];
    (0..3_i64, kind, (0..40_u64, 0..40_u64)).prop_map(|(key, kind, around)| Step { key, kind, around })
}

/// Ten seconds between two effects: what takes longer overlaps with others.
pub(super) fn moment(place: usize) -> u64 {
    100 + 10 * place as u64
}

/// What clients of real lists do and see.
pub(super) fn play(steps: &[Step]) -> (History, Lists) {
    let (mut history, mut lists) = (History::default(), Lists::new());
    for (place, Step { key, kind, around: (before, after) }) in steps.iter().enumerate() {
        let (now, element) = (moment(place), i64::try_from(place).expect("few"));
        let list = lists.entry(*key).or_default();
        let (append, ended) = match *kind {
            Kind::Read => (None, now + after),
            Kind::Append { fate, happens } => {
                if happens {
                    list.push(element);
                }
                // Given up before it happens, maybe.
                let ended = if fate == Fate::InDoubt { now - before + after } else { now + after };
                (Some(Append { element, fate }), ended)
            }
        };
        let shows = append.is_none_or(|append| append.fate == Fate::Acknowledged);
        history.record(operation(*key, append, now - before, ended), shows.then(|| list.clone()));
    }
    (history, lists)
}

/// Some steps with one list that has elements for sure, read completely when all else has ended.
pub(super) fn any_story() -> impl Strategy<Value = (History, Lists, u64)> {
    vec(any_step(), 1..60).prop_map(|mut steps| {
        let append = Kind::Append { fate: Fate::Acknowledged, happens: true };
        steps.extend([append, append].map(|kind| Step { key: 0, kind, around: (5, 5) }));
        let (mut history, lists) = play(&steps);
        let end = moment(steps.len()) + 100;
        history.record(operation(0, None, end, end + 1), Some(lists[&0].clone()));
        (history, lists, end + 2)
    })
}

/// Changes what is left of list 0.
pub(super) fn spoil(lists: &mut Lists, how: impl FnOnce(&mut Vec<Element>)) {
    how(lists.get_mut(&0).expect("a list"));
}
