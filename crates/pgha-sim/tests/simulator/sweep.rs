//! Sweeps of simulated histories: invariants hold, every mutant is detected, and every reason is reached.

use std::collections::BTreeMap;

use clap::ValueEnum;
use pgha_sim::mutant::Mutant;
use pgha_sim::reach::Reached;
use pgha_sim::scenario::{ADOPTION_SEEDS, DISTURBANCE_SEEDS, FITNESS_SEEDS, POOLER_SEEDS, RESTORE_SEEDS, Scenario};
use pgha_sim::{
    history::{Sweep, play, sweep},
    scenario::{CLOSED_SEEDS, DELAY_SEEDS, HANDOVER_SEEDS, SEPARATION_SEEDS, SITE_SEEDS, UPGRADE_SEEDS, ZONE_SEEDS},
};

/// Histories in which every decision is reached: the rarest one comes about once in 400.
const ENOUGH: usize = 3000;

/// The same for the histories with a restore.
const RESTORES: usize = 300;

/// The same for the histories with a pooler.
const WITH_POOLER: usize = 60;

/// The same for the histories with correlated disturbances.
const DISTURBED: usize = 400;
/// The same for the histories with unfit members.
const UNFIT: usize = 300;
/// The same for the histories with two sites.
const TWO_SITES: usize = 300;
/// The same for the histories with an adoption.
const ADOPTIONS: usize = 100;
/// The same for the histories with a major upgrade.
const UPGRADES: usize = 300;
/// The same for the histories with a delayed standby.
const DELAYED: usize = 100;
/// The same for the histories with closed standbys.
const CLOSED: usize = 200;
/// The same for the histories in which a standby fails during a planned stop.
const HANDOVERS: usize = 200;
/// The same for the histories with zones.
const WITH_ZONES: usize = 200;
/// The same for the histories in which primaries move ZooKeeper's leader off their hosts.
const SEPARATIONS: usize = 300;

/// Within so many histories every mutant is found: the best hidden one shows about once in 900.
const FOUND_WITHIN: usize = 20_000;

/// What no history reaches, and why that is no gap.
const UNREACHED: [(&str, &str); 1] = [("replaying_archive", "no history begins with a backup")];

fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

#[test]
fn seeds_that_ever_failed_hold() {
    let seeds = include_str!("../../seeds.txt").lines().filter(|line| !line.starts_with('#'));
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

/// Runs one in `share` of the histories of each kind, and checks every invariant.
fn sweep_first(share: usize) -> Sweep {
    let kinds = [
        (0, ENOUGH),
        (RESTORE_SEEDS, RESTORES),
        (POOLER_SEEDS, WITH_POOLER),
        (DISTURBANCE_SEEDS, DISTURBED),
        (FITNESS_SEEDS, UNFIT),
        (SITE_SEEDS, TWO_SITES),
        (DELAY_SEEDS, DELAYED),
        (CLOSED_SEEDS, CLOSED),
        (HANDOVER_SEEDS, HANDOVERS),
        (ADOPTION_SEEDS, ADOPTIONS),
        (UPGRADE_SEEDS, UPGRADES),
        (ZONE_SEEDS, WITH_ZONES),
        (SEPARATION_SEEDS, SEPARATIONS),
    ];
    let seeds = kinds.into_iter().flat_map(move |(first, count)| (first..).take(count / share));
    let sweep = sweep(seeds, threads(), None, 1, |_| {});
    assert!(sweep.failed.is_empty(), "{:?}", sweep.failed);
    sweep
}

#[test]
fn the_first_histories_of_each_kind_hold() {
    sweep_first(20);
}

/// The histories reach every decision, and none is a dead end. Also writes `target/tmp/transitions.md`.
#[test]
#[ignore = "slow: cargo xtask test --long slow"]
fn every_decision_is_reached_and_left() {
    let sweep = sweep_first(1);
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/transitions.md");
    std::fs::write(path, transition_table(&sweep.reached)).expect(path);
    let never = sweep.reached.never();
    println!("never reached: {never:?}");
    let unexplained: Vec<_> = never.iter().filter(|code| UNREACHED.iter().all(|(known, _)| known != *code)).collect();
    assert!(unexplained.is_empty(), "never reached, and nobody knows why: {unexplained:?}");
    // With this one the process ends, unless a write before that fails.
    let stuck: Vec<_> = sweep.reached.dead_ends().into_iter().filter(|code| *code != "shut_down").collect();
    assert!(stuck.is_empty(), "no way on from {stuck:?}");
}

/// For each reason, the reasons that followed it, most frequent first.
fn transition_table(reached: &Reached) -> String {
    let rows = reached.reasons.keys().map(|code| format!("| {code} | {} |\n", reached.after(code).join(", ")));
    format!("# State transitions\n\n| Reason | Followed by |\n|---|---|\n{}", rows.collect::<String>())
}

/// The history that has found a mutant before comes first. A search takes minutes, and is needed only where that history has changed.
fn histories(mutant: Mutant, known: Option<u64>) -> impl Iterator<Item = u64> + Send {
    known
        .into_iter()
        .chain(mutant.first_seed()..)
        .filter(move |seed| mutant.may_show(&Scenario::of(*seed)))
        .take(FOUND_WITHIN)
}

/// `PGHA_BLESS=1` writes `mutants.txt` anew.
#[test]
fn every_mutant_is_found() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/mutants.txt");
    let known = std::fs::read_to_string(path).unwrap_or_default();
    let known: BTreeMap<_, _> = known.lines().filter_map(|line| line.split_once(' ')).collect();
    let mut page = String::from(
        "# Each mutant, and a seed that finds it: see every_mutant_is_found in tests/simulator/sweep.rs.\n",
    );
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
    if std::env::var_os("PGHA_BLESS").is_some() {
        std::fs::write(path, page).unwrap_or_else(|error| panic!("{path}: {error}"));
    }
}
