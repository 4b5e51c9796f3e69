//! Histories that must hold, mutants that must be found, and decisions that must be reached.

use std::collections::BTreeMap;

use clap::ValueEnum;
use pgha_core::reason::Reason;
use pgha_sim::history::{play, sweep};
use pgha_sim::mutant::Mutant;
use pgha_sim::reach::Reached;
use pgha_sim::scenario::Scenario;

/// Histories in which every decision is reached: the rarest one comes about once in 400.
const ENOUGH: usize = 3000;

/// Within so many histories every mutant is found: the best hidden one shows about once in 900.
const FOUND_WITHIN: usize = 20_000;

/// What no history reaches, and why that is no gap.
const UNREACHED: [(&str, &str); 2] = [
    ("deposed", "needs a leadership that is lost before its lease: somebody deleted the znode"),
    ("replaying_archive", "no history begins with a backup"),
];

fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

#[test]
fn seeds_that_ever_failed_hold() {
    let seeds = include_str!("../seeds.txt").lines().filter(|line| !line.starts_with('#'));
    for seed in seeds {
        let seed = seed.trim().parse().expect("a number");
        let outcome = play(Scenario::of(seed), None, false);
        assert!(outcome.violation.is_none(), "seed {seed}: {}", outcome.violation.expect("there is one"));
    }
}

#[test]
fn a_seed_is_one_history() {
    for seed in 0..20 {
        let one = play(Scenario::of(seed), None, true);
        let other = play(Scenario::of(seed), None, true);
        assert_eq!(one.story, other.story, "seed {seed}");
    }
}

/// The first seeds hold, and between them every decision is reached and none is a dead end.
#[test]
fn every_decision_is_reached_and_left() {
    let sweep = sweep((0..).take(ENOUGH), threads(), None, 1, |_| {});
    assert!(sweep.failed.is_empty(), "{:?}", sweep.failed);
    let never = sweep.reached.never();
    println!("never reached: {never:?}");
    let unexplained: Vec<_> = never.iter().filter(|code| UNREACHED.iter().all(|(known, _)| known != *code)).collect();
    assert!(unexplained.is_empty(), "never reached, and nobody knows why: {unexplained:?}");
    // With this one the process ends, unless a write before that fails.
    let stuck: Vec<_> = sweep.reached.dead_ends().into_iter().filter(|code| *code != "shut_down").collect();
    assert!(stuck.is_empty(), "no way on from {stuck:?}");
    transitions_are_told(&sweep.reached);
}

/// `docs/transitions.md` names what really follows on each reason; `PGHA_BLESS=1` writes it anew. What is rare comes and goes
/// with any change, so beside the most frequent one the page names only what was seen often.
fn transitions_are_told(reached: &Reached) {
    const NAMED: usize = 5;
    const OFTEN: u64 = 20;
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/transitions.md");
    if option_env!("PGHA_BLESS").is_some() {
        let mut page = String::from(
            "# What follows on what\n\n\
             A member gives a reason for whatever it does ([decisions.md](decisions.md)). This table says which reasons follow on\n\
             each, the most frequent ones first, as simulated histories full of faults have reached them.\n\n\
             | reason | then |\n|---|---|\n",
        );
        for (code, _, _) in Reason::TABLE.iter().filter(|(code, _, _)| reached.reasons.contains_key(code)) {
            let next = reached.after(code).into_iter().take(NAMED).enumerate();
            let next = next.filter(|(place, next)| *place == 0 || reached.transitions[&(*code, *next)] >= OFTEN);
            let next: Vec<_> = next.map(|(_, next)| format!("`{next}`")).collect();
            page.push_str(&format!("| `{code}` | {} |\n", next.join(", ")));
        }
        std::fs::write(path, page).unwrap_or_else(|error| panic!("{path}: {error}"));
    }
    let page = std::fs::read_to_string(path).unwrap_or_default();
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | "));
    let told: BTreeMap<_, Vec<_>> =
        rows.map(|(from, next)| (from, next.split('`').skip(1).step_by(2).collect())).collect();
    for code in reached.reasons.keys() {
        let Some(next) = told.get(code) else {
            panic!("docs/transitions.md lacks {code}: run the test with PGHA_BLESS=1")
        };
        let unseen: Vec<_> = next.iter().filter(|next| !reached.after(code).contains(next)).collect();
        assert!(unseen.is_empty(), "{code} never gave way to {unseen:?}: run the test with PGHA_BLESS=1");
    }
}

/// The history that has found a mutant before comes first. A search takes minutes, and is needed only where that history has changed.
fn histories(mutant: Mutant, known: Option<u64>) -> impl Iterator<Item = u64> + Send {
    known.into_iter().chain(0..).filter(move |seed| mutant.may_show(&Scenario::of(*seed))).take(FOUND_WITHIN)
}

/// `PGHA_BLESS=1` writes `mutants.txt` anew.
#[test]
fn every_mutant_is_found() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/mutants.txt");
    let known = std::fs::read_to_string(path).unwrap_or_default();
    let known: BTreeMap<_, _> = known.lines().filter_map(|line| line.split_once(' ')).collect();
    let mut page =
        String::from("# Each mutant, and a seed that finds it: see every_mutant_is_found in tests/sweep.rs.\n");
    let mut missed = Vec::new();
    for mutant in Mutant::value_variants() {
        let name = mutant.to_possible_value().expect("it has a name").get_name().to_owned();
        let known = known.get(name.as_str()).map(|seed| seed.parse().expect("a number"));
        let sweep = sweep(histories(*mutant, known), threads(), Some(*mutant), 1, |_| {});
        match sweep.failed.first() {
            Some((seed, violation)) => {
                println!("{name}: seed {seed}, after {} histories: {violation}", sweep.played);
                page.push_str(&format!("{name} {seed}\n"));
            }
            None => missed.push(mutant),
        }
    }
    assert!(missed.is_empty(), "not found within {FOUND_WITHIN} histories: {missed:?}");
    if option_env!("PGHA_BLESS").is_some() {
        std::fs::write(path, page).unwrap_or_else(|error| panic!("{path}: {error}"));
    }
}
