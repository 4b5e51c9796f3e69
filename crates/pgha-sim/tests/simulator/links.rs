//! Cutting any single link between three hosts, in one direction or both, causes no failover and does not block
//! commits.

use std::ops::Range;

use pgha_core::lease::timing::{Profile, Timing};
use pgha_core::wire::SynchronousMode;
use pgha_sim::history::play;
use pgha_sim::scenario::{Fault, Planned, Scenario};
use pgha_sim::time::{Span, Time};

/// Three members, each beside a server of ZooKeeper, and cuts of these links one after the other.
fn scenario(seed: u64, profile: Profile, synchrony: SynchronousMode, cuts: &[Fault]) -> Scenario {
    let nth = |n: usize| Time(0) + Span::secs(60 + 40 * n as u64);
    let faults = cuts.iter().enumerate().map(|(n, fault)| Planned { at: nth(n), lasts: Span::secs(15), fault: *fault });
    Scenario {
        servers: 3,
        timing: Timing::of(profile),
        one_link: true,
        ..Scenario::alike(seed, synchrony, faults.collect())
    }
}

#[test]
fn no_single_link_costs_the_leadership_or_holds_commits_up() {
    cut_each_link(0..8);
}

#[test]
#[ignore = "slow: cargo xtask test --long slow"]
fn single_links_with_more_seeds() {
    cut_each_link(8..40);
}

fn cut_each_link(seeds: Range<u64>) {
    let pairs = [(0, 1), (0, 2), (1, 2)];
    let both = pairs.map(|(one, other)| Fault::Part(one, other));
    let there = pairs.map(|(one, other)| Fault::OneWayLink(one, other));
    let back = pairs.map(|(one, other)| Fault::OneWayLink(other, one));
    // Which member leads, and which server of ZooKeeper, is another with each seed.
    for seed in seeds {
        for profile in [Profile::Fast, Profile::Balanced, Profile::Wide] {
            for synchrony in [SynchronousMode::On, SynchronousMode::Quorum, SynchronousMode::Off] {
                for cuts in [both, there, back] {
                    let outcome = play(scenario(seed, profile, synchrony, &cuts), None, false);
                    let violation = outcome.violation;
                    assert_eq!(violation, None, "seed {seed}, {profile:?}, {synchrony:?}, {cuts:?}");
                    assert!(outcome.acknowledged > 0);
                }
            }
        }
    }
}
