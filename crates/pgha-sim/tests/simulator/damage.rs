//! A standby whose PostgreSQL runs but reports only corruption is recloned, without other harm.

use pgha_core::wire::SynchronousMode;
use pgha_sim::history::play;
use pgha_sim::model::postgres::Breakage;
use pgha_sim::scenario::{Fault, Planned, Scenario};
use pgha_sim::time::{Span, Time};

#[test]
fn a_standby_that_answers_with_damage_alone_is_copied_anew() {
    // One of them leads, and keeps its data.
    let fault = |host: usize| {
        let at = Time(0) + Span::secs(60 + 120 * host as u64);
        Planned { at, lasts: Span(1), fault: Fault::Break(host, Breakage::Refuses) }
    };
    for seed in 0..10 {
        for synchrony in [SynchronousMode::On, SynchronousMode::Quorum, SynchronousMode::Off] {
            let scenario = Scenario::alike(seed, synchrony, (0..3).map(fault).collect());
            let outcome = play(scenario, None, false);
            assert_eq!(outcome.violation, None, "seed {seed}, {synchrony:?}");
            for code in ["postgres_mute", "giving_up_mute", "rejoin_clone"] {
                assert!(outcome.reached.reasons.contains_key(code), "seed {seed}, {synchrony:?}: no {code}");
            }
        }
    }
}
