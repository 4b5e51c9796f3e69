//! Checks a history with the independent checker [`adya`], which searches as Jepsen's Elle does (Kingsbury and Alvaro,
//! "Elle: Inferring Isolation Anomalies from Experimental Observations", 2020).
//!
//! It is asked twice, because no one level says all that must hold:
//!
//! - As the clients sent their transactions, for the level at which these run: read committed, where what ended in real time
//!   before another began comes before it.
//! - With each statement as a transaction of its own, for strict serializability. At read committed a statement sees what is
//!   committed when it begins, and an append has its list's row locked until its commit. So each list is linearizable, and
//!   then all of them are together (Herlihy and Wing, "Linearizability", 1990). Read committed alone would permit an append
//!   that is lost and a read that is old.
//!
//! A long history is judged in pieces, some lists at a time. That accuses nobody: what holds for all lists holds for some of
//! them. It misses only cycles between lists of two pieces, which are in use at about the same time once per piece.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    fmt,
    time::Duration,
};

use adya::{
    History as Script, Opts, Valid, Workload,
    history::{Id, Interner, Mop, Op, OpType, ReadValue, Scalar},
};
use serde::Serialize;

use super::{
    history::{Fate, History, Operation},
    lists::{Element, Key, Lists},
};

/// So many operations at once, where they are not all on one list: the checker holds every list as each of them saw it, some
/// ten megabytes for a piece.
const PIECE: usize = 20_000;
/// For its search of the worst cycle in each knot of transactions. Whether there is one that must not be there, it knows
/// before it searches.
const SEARCH: Duration = Duration::from_secs(2);

/// How a history is cut into transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Cut {
    /// As the clients sent them.
    AsSent,
    /// Each statement is one.
    Statements,
}

impl Cut {
    /// What must hold, in the words of the checker.
    fn model(self) -> &'static str {
        match self {
            Self::AsSent => "strong-read-committed",
            Self::Statements => "strict-serializable",
        }
    }
}

/// Something that the level forbids.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Violation {
    /// What was taken for a transaction.
    pub cut: Cut,
    /// Its name in the literature, as Elle writes it.
    pub kind: String,
    /// How often it was found.
    pub times: usize,
    /// Why the first one is one, and which operations that speaks of.
    pub proof: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not {}: {} {} times, {}", self.cut.model(), self.kind, self.times, self.proof)
    }
}

/// All that it finds in a history, given the lists at its end.
pub(super) fn judge(history: &History, kept: &Lists) -> Vec<Violation> {
    let pieces = pieces(history, kept);
    let cuts = pieces.iter().flat_map(|piece| [Cut::AsSent, Cut::Statements].map(|cut| (piece, cut)));
    cuts.flat_map(|(piece, cut)| piece.ask(history, kept, cut, cut.model())).collect()
}

/// Some lists, and the places in the history of all that was done to them.
#[derive(Default)]
struct Piece {
    keys: Vec<Key>,
    places: Vec<usize>,
}

fn pieces(history: &History, kept: &Lists) -> Vec<Piece> {
    let mut by_key: BTreeMap<Key, Vec<usize>> = kept.keys().map(|key| (*key, Vec::new())).collect();
    for (place, operation) in history.operations().iter().enumerate() {
        by_key.entry(operation.key).or_default().push(place);
    }
    let mut pieces: Vec<Piece> = Vec::new();
    for (key, places) in by_key {
        let last = pieces.pop_if(|piece| piece.places.len() + places.len() <= PIECE);
        let mut piece = last.unwrap_or_default();
        piece.keys.push(key);
        piece.places.extend(places);
        pieces.push(piece);
    }
    pieces
}

impl Piece {
    /// Asks the checker whether this piece can have happened.
    fn ask(&self, history: &History, kept: &Lists, cut: Cut, model: &str) -> Vec<Violation> {
        let transactions = self.transactions(history, cut);
        let script = script(history, kept, &self.keys, &transactions);
        let options = Opts { models: vec![model.to_owned()], timeout: SEARCH, ..Opts::default() };
        let report = adya::check(&script, Workload::ListAppend, &options);
        // Nothing happened, or the search for more took too long: both are no verdict against the history.
        if report.valid != Valid::False {
            return Vec::new();
        }
        let forbidden = adya::model::prohibited_by(&[model]);
        let found = report.anomalies.iter().filter(|(kind, _)| forbidden.contains(*kind));
        let violation = |(kind, all): (&String, &Vec<adya::Anomaly>)| {
            let proof = all.first().map(|first| proof(history, &transactions, first)).unwrap_or_default();
            Violation { cut, kind: kind.clone(), times: all.len(), proof }
        };
        found.map(violation).collect()
    }

    fn transactions(&self, history: &History, cut: Cut) -> Vec<Transaction> {
        let mut groups: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for place in &self.places {
            let group = match cut {
                Cut::AsSent => history.operations()[*place].transaction,
                Cut::Statements => *place as u64,
            };
            groups.entry(group).or_default().push(*place);
        }
        let mut transactions = Vec::with_capacity(groups.len());
        for places in groups.into_values() {
            let fate = |place: &usize| history.operations()[*place].append.map(|append| append.fate);
            let together = places.iter().find_map(fate).unwrap_or(Fate::Acknowledged);
            if together == Fate::Acknowledged {
                transactions.push(Transaction::new(history, together, places));
                continue;
            }
            // What a read has shown counts, whatever becomes of its transaction.
            let (appends, reads): (Vec<_>, Vec<_>) = places.into_iter().partition(|place| fate(place).is_some());
            transactions.push(Transaction::new(history, together, appends));
            transactions
                .extend(reads.into_iter().map(|read| Transaction::new(history, Fate::Acknowledged, vec![read])));
        }
        transactions
    }
}

/// What is one transaction to the checker: operations by their places in the history.
struct Transaction {
    fate: Fate,
    places: Vec<usize>,
    started: Duration,
    ended: Duration,
}

impl Transaction {
    fn new(history: &History, fate: Fate, mut places: Vec<usize>) -> Self {
        let operation = |place: &usize| history.operations()[*place];
        places.sort_by_key(|place| operation(place).started);
        let started = places.iter().map(|place| operation(place).started).min().unwrap_or_default();
        let ended = places.iter().map(|place| operation(place).ended).max().unwrap_or_default();
        Self { fate, places, started, ended }
    }
}

/// A piece as the checker wants it, and at its end a read of every list. A transaction's index is its place in the list.
fn script(history: &History, kept: &Lists, keys: &[Key], transactions: &[Transaction]) -> Script {
    let mut names = Names::default();
    let mut events: Vec<(Duration, Reverse<bool>, Op)> = Vec::with_capacity(transactions.len() * 2 + 2);
    for (index, transaction) in transactions.iter().enumerate() {
        let operations = || transaction.places.iter().map(|place| (*place, history.operations()[*place]));
        let asked: Vec<Mop> = operations().flat_map(|(_, operation)| names.moves(&operation, None)).collect();
        let (kind, answered) = match transaction.fate {
            Fate::Refused => (OpType::Fail, asked.clone()),
            Fate::InDoubt => (OpType::Info, asked.clone()),
            Fate::Acknowledged => {
                (OpType::Ok, operations().flat_map(|(place, it)| names.moves(&it, history.seen(place))).collect())
            }
        };
        let op = |kind, value, time| op(index, kind, value, Some(time));
        // Of two at one moment neither comes before the other: what begins does so before anything ends.
        events.push((transaction.started, Reverse(true), op(OpType::Invoke, asked, transaction.started)));
        events.push((transaction.ended, Reverse(false), op(kind, answered, transaction.ended)));
    }
    events.sort_by_key(|(time, begins, _)| (*time, *begins));
    let mut ops: Vec<Op> = events.into_iter().map(|(_, _, op)| op).collect();

    let list = |key| kept.get(key).map_or(&[][..], Vec::as_slice);
    let last = transactions.len();
    ops.push(op(last, OpType::Invoke, keys.iter().map(|key| names.read(*key, None)).collect(), None));
    ops.push(op(last, OpType::Ok, keys.iter().map(|key| names.read(*key, Some(list(key)))).collect(), None));
    Script::from_ops(ops, names.interner)
}

/// Every transaction is a process of its own: that its client is one, its times say already.
fn op(index: usize, kind: OpType, value: Vec<Mop>, time: Option<Duration>) -> Op {
    let time = time.and_then(|time| i64::try_from(time.as_nanos()).ok());
    Op { index: index as u64, kind, process: i64::try_from(index).ok(), value, time }
}

/// The checker's numbers for keys and elements.
#[derive(Default)]
struct Names {
    interner: Interner,
    /// The longest list by key: most that are seen are a part of it, or grow out of it.
    lists: HashMap<Key, (Vec<Element>, Vec<Id>)>,
}

impl Names {
    fn id(&mut self, name: i64) -> Id {
        self.interner.intern(Scalar::Int(name))
    }

    fn list(&mut self, key: Key, list: &[Element]) -> Vec<Id> {
        let (mut longest, mut ids) = self.lists.remove(&key).unwrap_or_default();
        if let Some(more) = list.strip_prefix(&longest[..]) {
            ids.extend(more.iter().map(|element| self.id(*element)));
            longest.extend(more);
        }
        let known = if longest.starts_with(list) { ids.get(..list.len()).map(<[Id]>::to_vec) } else { None };
        self.lists.insert(key, (longest, ids));
        known.unwrap_or_else(|| list.iter().map(|element| self.id(*element)).collect())
    }

    /// A list that is not known yet, or as it was seen.
    fn read(&mut self, key: Key, seen: Option<&[Element]>) -> Mop {
        let value = seen.map_or(ReadValue::Nil, |list| ReadValue::List(self.list(key, list)));
        Mop::Read { key: self.id(key), value }
    }

    /// What an operation does, and what it showed.
    fn moves(&mut self, operation: &Operation, seen: Option<&[Element]>) -> Vec<Mop> {
        let Operation { key, append, .. } = *operation;
        let append = append.map(|append| Mop::Append { key: self.id(key), value: self.id(append.element) });
        let read = (append.is_none() || seen.is_some()).then(|| self.read(key, seen));
        append.into_iter().chain(read).collect()
    }
}

/// Puts an anomaly into words that fit on a screen.
fn proof(history: &History, transactions: &[Transaction], anomaly: &adya::Anomaly) -> String {
    /// More would hide the first ones.
    const SHOWN: usize = 6;
    let steps = steps(&anomaly.detail);
    // The checker's own proof of a cycle quotes every transaction of it in full.
    let (mut proof, mentioned): (Vec<String>, Vec<u64>) = if steps.is_empty() {
        (vec![anomaly.explanation.clone()], anomaly.ops.clone())
    } else {
        (steps.iter().map(ToString::to_string).collect(), steps.iter().map(|step| step.from).collect())
    };
    if proof.len() > SHOWN {
        proof.splice(SHOWN / 2..proof.len() - SHOWN / 2, ["...".to_owned()]);
    }
    for index in mentioned.into_iter().take(SHOWN) {
        let transaction = usize::try_from(index).ok().and_then(|index| transactions.get(index));
        proof.push(match transaction.and_then(|transaction| transaction.places.first()) {
            Some(place) => format!("T{index} is {}", history.operations()[*place]),
            None => format!("T{index} is the final read"),
        });
    }
    proof.join("; ")
}

/// Why one transaction comes before another.
struct Step {
    from: u64,
    to: u64,
    why: String,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "T{} < T{}: {}", self.from, self.to, self.why)
    }
}

/// The steps of a cycle; nothing where it is none. What ended before others began is told in one step.
fn steps(detail: &serde_json::Value) -> Vec<Step> {
    const IN_TIME: &str = "it had ended";
    let mut steps: Vec<Step> = Vec::new();
    for step in detail["steps"].as_array().into_iter().flatten() {
        let (Some(from), Some(to)) = (step["from"].as_u64(), step["to"].as_u64()) else { continue };
        let in_time = step["rel"] == "realtime";
        match steps.last_mut() {
            Some(last) if in_time && last.why == IN_TIME => last.to = to,
            _ if in_time => steps.push(Step { from, to, why: IN_TIME.to_owned() }),
            _ => steps.push(Step { from, to, why: step["why"].as_str().unwrap_or_default().to_owned() }),
        }
    }
    steps
}

#[cfg(test)]
mod tests;
