//! Tests of the size limit, and of which directories are still to be analyzed.

use std::collections::BTreeMap;
use std::time::Duration;

use pgha_core::types::lsn::{Lsn, SegmentSize, Timeline};
use pgha_core::wire::rest::{Discarded, DiscardedList};

use super::analysis::unread;
use super::divergence::DivergencePoint;
use super::layout::{listed, place, wal_of};
use super::retention::delete_oldest;

#[test]
fn what_has_been_read_is_not_read_again() {
    let dir = tempfile::tempdir().unwrap();
    let divergence = DivergencePoint { timeline: Timeline(3), at: Lsn(0x0100_0000), size: SegmentSize::USUAL };
    let place = place(dir.path()).join(divergence.segment().to_string());
    std::fs::create_dir_all(&place).unwrap();
    assert!(unread(dir.path()).is_empty(), "nobody knows where it begins");
    std::fs::write(place.join("parting.json"), serde_json::to_vec(&divergence).unwrap()).unwrap();
    assert_eq!(unread(dir.path()), [(place.clone(), divergence)]);
    assert_eq!(listed(dir.path()), DiscardedList::default());
    let discarded = Discarded {
        quarantine: place.display().to_string(),
        kept: false,
        timeline: divergence.timeline,
        from: divergence.at,
        last: None,
        committed: 0,
        unfinished: 0,
        tables: BTreeMap::new(),
        transactions: Vec::new(),
    };
    std::fs::write(place.join("discarded.json"), discarded.render()).unwrap();
    assert!(unread(dir.path()).is_empty());
    assert_eq!(listed(dir.path()), DiscardedList(vec![discarded]));
}

#[tokio::test]
async fn the_oldest_wal_makes_room_for_the_newest_and_stays_listed() {
    let dir = tempfile::tempdir().unwrap();
    let mut made = Vec::new();
    // Timelines do not tell the order: the oldest is in the middle. The last two were not read.
    for (hours, timeline) in [(1, 2), (3, 3), (0, 4), (2, 5), (50, 6)] {
        let divergence =
            DivergencePoint { timeline: Timeline(timeline), at: Lsn(0x0100_0000), size: SegmentSize::USUAL };
        let place = place(dir.path()).join(divergence.segment().to_string());
        std::fs::create_dir_all(&place).unwrap();
        std::fs::write(place.join(format!(".{}", divergence.segment())), [0; 40]).unwrap();
        std::fs::write(place.join(divergence.segment().to_string()), [0; 60]).unwrap();
        std::fs::write(place.join("parting.json"), serde_json::to_vec(&divergence).unwrap()).unwrap();
        if timeline < 5 {
            let list = format!(
                r#"{{"quarantine":"x","timeline":{timeline},"from":0,"last":null,"committed":1,"unfinished":0,
                    "tables":{{}},"transactions":[]}}"#
            );
            std::fs::write(place.join("discarded.json"), list).unwrap();
        }
        let at = std::time::SystemTime::now() - Duration::from_secs(3600 * hours);
        std::fs::File::open(place.join("parting.json")).unwrap().set_modified(at).unwrap();
        made.push(place);
    }
    std::fs::write(place(dir.path()).join("a note"), "of an operator").unwrap();
    let newest = made[2].clone();
    let sizes = || made.iter().map(|dir| wal_of(dir).iter().map(|(_, bytes)| bytes).sum()).collect::<Vec<u64>>();
    delete_oldest(dir.path(), &newest, 400).await.unwrap();
    assert_eq!(sizes(), [100, 100, 100, 100, 100]);
    delete_oldest(dir.path(), &newest, 250).await.unwrap();
    assert_eq!(sizes(), [100, 0, 100, 100, 0]);
    assert!(!made[4].exists(), "what was not read is of no use without its WAL");
    let listed = listed(dir.path()).0.iter().map(|it| (it.timeline.0, it.kept)).collect::<Vec<_>>();
    assert_eq!(listed, [(2, true), (3, false), (4, true)]);
    delete_oldest(dir.path(), &newest, 0).await.unwrap();
    assert_eq!(sizes(), [0, 0, 100, 100, 0], "what is being read stays");
}
