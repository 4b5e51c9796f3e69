//! The requests that change a site's mode, and the numbers that two sites may choose.

use super::site::Mode::{Demoting, Fenced, Primary, Promoting, Standby};
use super::site::SiteAction::{Demote, Promote, Rejoin, Yield};
use super::site::{Generation, Mode, Parity, SiteAction, SiteRecord, SiteRequest, Token};
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::Epoch;

const MODES: [Mode; 5] = [Primary, Demoting, Standby, Promoting, Fenced];

fn site(mode: Mode) -> SiteRecord {
    SiteRecord { paired: true, ..SiteRecord::new(mode, Generation(3), Parity::Odd) }
}

fn apply(record: &SiteRecord, action: SiteAction, generation: u32, force: bool) -> Option<SiteRecord> {
    record.apply(SiteRequest { action, generation: Generation(generation), force, token: None }, Epoch(7)).ok()
}

#[test]
fn each_action_applies_to_its_modes_and_can_be_repeated() {
    for (action, generation, force, expected) in [
        (Demote, 3, false, [Some(Demoting), Some(Demoting), None, None, None]),
        (Promote, 3, false, [Some(Primary), None, None, Some(Promoting), None]),
        (Promote, 5, false, [None, None, Some(Promoting), Some(Promoting), Some(Promoting)]),
        (Yield, 4, false, [None, None, Some(Standby), Some(Fenced), Some(Fenced)]),
        (Yield, 4, true, [Some(Fenced), Some(Fenced), Some(Standby), Some(Fenced), Some(Fenced)]),
        (Rejoin, 3, false, [None, None, Some(Standby), None, Some(Standby)]),
    ] {
        let results = MODES.map(|mode| apply(&site(mode), action, generation, force));
        assert_eq!(results.clone().map(|it| Some(it?.mode)), expected, "{action:?} {generation}");
        for after in results.into_iter().flatten() {
            assert_eq!((after.generation, after.parity, after.paired), (Generation(generation), Parity::Odd, true));
            assert_eq!(after.rejoin, action == Rejoin);
            assert_eq!(apply(&after, action, generation, force), Some(after));
        }
    }
}

#[test]
fn a_request_for_a_past_or_wrong_generation_is_refused_even_with_force() {
    let late = [Demote, Promote, Yield, Rejoin].into_iter().flat_map(|action| [(action, 1), (action, 2)]);
    // The installer checks its password with the last one.
    let wrong = [(Promote, 4), (Yield, 3), (Yield, 5), (Rejoin, 4), (Demote, u32::MAX)];
    for (action, generation) in late.chain(wrong) {
        for mode in MODES {
            assert_eq!(apply(&site(mode), action, generation, true), None, "{action:?} {generation} in mode {mode}");
        }
    }
}

#[test]
fn a_demotion_needs_another_site_and_keeps_its_first_epoch() {
    assert_eq!(apply(&SiteRecord { paired: false, ..site(Primary) }, Demote, 3, true), None);
    let demoting = apply(&SiteRecord { why: Some("lag".to_owned()), ..site(Primary) }, Demote, 3, true).unwrap();
    assert_eq!(demoting, SiteRecord { epoch: Some(Epoch(7)), force: true, ..site(Demoting) });
    let again = SiteRequest { action: Demote, generation: Generation(3), force: false, token: None };
    assert_eq!(demoting.apply(again, Epoch(8)), Ok(demoting));
}

#[test]
fn a_new_generation_withdraws_the_token() {
    let token = Token { timeline: Timeline(1), checkpoint: Lsn(900), reserved: Timeline(1) };
    let demoted = SiteRecord { token: Some(token), ..site(Standby) };
    for (action, generation) in [(Promote, 5), (Yield, 4)] {
        assert_eq!(apply(&demoted, action, generation, false).unwrap().token, None);
    }
}

#[test]
fn two_sites_never_choose_the_same_number() {
    for (parity, generations, timelines) in
        [(Parity::Odd, [1, 3, 3, 5], [1, 3, 3, 5]), (Parity::Even, [2, 2, 4, 4], [2, 2, 4, 4])]
    {
        assert_eq!([0, 1, 2, 3].map(|it| parity.generation_after(Generation(it)).0), generations);
        assert_eq!([1, 2, 3, 4].map(|it| parity.timeline_from(Timeline(it)).0), timelines);
        assert!(generations.into_iter().map(Generation).all(|it| parity.owns(it) && !parity.opposite().owns(it)));
    }
}
