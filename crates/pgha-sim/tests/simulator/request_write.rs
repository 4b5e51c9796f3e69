//! Runs an operator's write against the simulated ZooKeeper, in every order of lost answers, late commits and other writers.

use pgha_core::wire::Znode;
use pgha_member::request_write::{Failure, RequestWrite, Verdict};
use pgha_member::transaction::{Step, Transaction};
use pgha_sim::model::zookeeper::Znodes;

const MINE: &[u8] = b"mine";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mutant {
    /// A lost answer counts as a write that was not sent.
    ForgetDoubt,
    /// Any change of the znode counts as this write.
    ClaimAnyChange,
    /// An attempt is not conditional on the version.
    SkipVersionCheck,
}

#[derive(Debug, Clone, Copy)]
enum Phase {
    Writing,
    Reading,
    Told(Verdict),
}

#[derive(Clone)]
struct State {
    mutant: Option<Mutant>,
    znodes: Znodes,
    seen: Option<i32>,
    write: RequestWrite<'static>,
    phase: Phase,
    applied: u8,
    /// Attempts that ZooKeeper may still commit.
    in_flight: u8,
    attempts_left: u8,
    other_writes_left: u8,
}

impl State {
    fn new(mutant: Option<Mutant>, exists: bool) -> Self {
        let mut znodes = Znodes::default();
        assert!(!exists || put(&mut znodes, b"old", None));
        let seen = znodes.version(&Znode::Failover);
        let (write, phase) = (RequestWrite::new(MINE, seen), Phase::Writing);
        Self { mutant, znodes, seen, write, phase, applied: 0, in_flight: 0, attempts_left: 3, other_writes_left: 2 }
    }

    fn commit(&mut self) -> bool {
        let is_unchecked = self.mutant == Some(Mutant::SkipVersionCheck);
        let seen = if is_unchecked { self.znodes.version(&Znode::Failover) } else { self.seen };
        let is_applied = put(&mut self.znodes, MINE, seen);
        self.applied += u8::from(is_applied);
        is_applied
    }

    fn fail(&mut self, failure: Failure) {
        let forgets = failure == Failure::InDoubt && self.mutant == Some(Mutant::ForgetDoubt);
        self.phase =
            self.write.failed(if forgets { Failure::NotSent } else { failure }).map_or(Phase::Reading, Phase::Told);
    }

    fn read(&mut self) {
        let mut stored = self.znodes.get(&Znode::Failover).cloned();
        if let Some(stored) = stored.as_mut().filter(|_| self.mutant == Some(Mutant::ClaimAnyChange)) {
            stored.data = MINE.into();
        }
        self.phase = self.write.read(stored.as_ref()).map_or(Phase::Writing, Phase::Told);
    }

    fn successors(&self) -> Vec<Self> {
        let mut all = Vec::new();
        let mut add = |step: &dyn Fn(&mut Self)| {
            let mut next = self.clone();
            step(&mut next);
            all.push(next);
        };
        if self.other_writes_left > 0 {
            add(&|it| {
                it.other_writes_left -= 1;
                let version = it.znodes.version(&Znode::Failover);
                assert!(put(&mut it.znodes, b"other", version));
            });
        }
        if self.in_flight > 0 {
            add(&|it| {
                it.in_flight -= 1;
                it.commit();
            });
        }
        let attempts: [fn(&mut Self); 3] = [
            |it| if it.commit() { it.phase = Phase::Told(Verdict::Applied) } else { it.fail(Failure::Changed) },
            |it| it.fail(Failure::NotSent),
            |it| {
                it.in_flight += 1;
                it.fail(Failure::InDoubt);
            },
        ];
        match self.phase {
            Phase::Writing if self.attempts_left > 0 => {
                for attempt in attempts {
                    add(&|it| {
                        it.attempts_left -= 1;
                        attempt(it);
                    });
                }
            }
            Phase::Reading => add(&Self::read),
            Phase::Writing | Phase::Told(_) => {}
        }
        all
    }

    /// The first violation of the invariant in this state or a later one.
    fn violation(&self) -> Option<&'static str> {
        match (self.phase, self.applied) {
            (_, 2..) => Some("applied twice"),
            (Phase::Told(Verdict::Applied), 0) => Some("confirmed, but not applied"),
            (Phase::Told(Verdict::Conflict), 1) => Some("refused, but applied"),
            _ => self.successors().iter().find_map(Self::violation),
        }
    }
}

fn put(znodes: &mut Znodes, data: &[u8], seen: Option<i32>) -> bool {
    let after = znodes.after(0, 1, &Transaction::of([Step::put(Znode::Failover, data, seen)]), false);
    after.map(|after| *znodes = after).is_some()
}

#[test]
fn a_repeated_write_is_applied_at_most_once_and_its_verdict_is_true() {
    for exists in [false, true] {
        assert_eq!(State::new(None, exists).violation(), None);
    }
}

#[test]
fn each_mutant_is_found() {
    for mutant in [Mutant::ForgetDoubt, Mutant::ClaimAnyChange, Mutant::SkipVersionCheck] {
        assert!(State::new(Some(mutant), true).violation().is_some(), "{mutant:?}");
    }
}
