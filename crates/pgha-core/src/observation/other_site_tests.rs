//! How the reports of the other site's members are merged.

use serde_json::{from_value, json};

use super::other_site::OtherSite;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::SystemId;
use crate::wire::rest::SiteReport;
use crate::wire::{Generation, Mode, Parity, SiteRecord, Token};

fn member(mode: Mode, generation: u32) -> SiteReport {
    let record = SiteRecord::new(mode, Generation(generation), Parity::Odd);
    SiteReport { system_id: Some(SystemId(7)), record: Some(record), ..SiteReport::default() }
}

fn primary(timeline: u32) -> SiteReport {
    let primary = json!({ "address": "192.0.2.1:5432", "timeline": timeline, "history": [], "position": Lsn(9) });
    SiteReport { primary: from_value(primary).unwrap(), ..member(Mode::Primary, 1) }
}

fn standby_leader(replayed: u64) -> SiteReport {
    let leader = json!({ "name": "db1", "timeline": 1, "replayed": Lsn(replayed) });
    SiteReport { standby_leader: from_value(leader).unwrap(), ..member(Mode::Standby, 2) }
}

#[test]
fn the_newest_report_wins_in_any_order() {
    let mut demoted = member(Mode::Standby, 1);
    demoted.record.as_mut().unwrap().token =
        Some(Token { timeline: Timeline(1), checkpoint: Lsn(9), reserved: Timeline(1) });
    for (older, newer) in [
        (SiteReport::default(), member(Mode::Primary, 1)),
        (primary(1), member(Mode::Fenced, 2)),
        (primary(1), primary(3)),
        (member(Mode::Demoting, 1), primary(1)),
        (member(Mode::Demoting, 1), demoted),
        (member(Mode::Fenced, 2), standby_leader(5)),
        (standby_leader(5), standby_leader(6)),
    ] {
        for reports in [[&older, &newer], [&newer, &older]] {
            assert_eq!(OtherSite::of(None, reports.into_iter(), None).report, newer);
        }
    }
}

#[test]
fn a_failure_counts_only_if_no_member_responds() {
    let of = |reports: &[SiteReport]| OtherSite::of(None, reports.iter(), Some("timeout".to_owned()));
    assert_eq!(
        of(&[]),
        OtherSite { checked: None, report: SiteReport::default(), failure: Some("timeout".to_owned()) }
    );
    assert_eq!(of(&[primary(1)]).failure, None);
}
