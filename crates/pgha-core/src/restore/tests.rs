//! Tests of the recovery window and of the choice of backup and timeline.

use std::ops::RangeInclusive;

use jiff::Timestamp;

use super::*;
use crate::postgres::version::PgVersion;
use crate::types::lsn::{Lsn, Segment, SegmentSize, Timeline};

const SIZE: SegmentSize = SegmentSize::USUAL;

fn minute(number: u64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + 60 * number.cast_signed()).unwrap()
}

/// A position just after the start of this segment.
fn lsn(segment: u64) -> Lsn {
    Lsn(segment * SIZE.bytes() + 40)
}

/// Builds an archive in which segment N of timeline 1 arrives in minute N.
struct Archive(Listing);

impl Archive {
    fn new() -> Self {
        let repositories = (1..=2).map(|number| RepositoryListing { number, ..Default::default() }).collect();
        Self(Listing::new(repositories, SIZE))
    }

    fn wal_in(mut self, repository: usize, timeline: u32, segments: RangeInclusive<u64>, first_minute: u64) -> Self {
        for (number, at) in segments.zip(first_minute..) {
            let segment = Segment::of(Timeline(timeline), lsn(number), SIZE);
            self.0.repositories[repository].segments.insert(segment, minute(at));
        }
        self
    }

    fn wal(self, timeline: u32, segments: RangeInclusive<u64>, first_minute: u64) -> Self {
        self.wal_in(0, timeline, segments, first_minute)
    }

    fn backup(mut self, timeline: u32, segment: u64, at: u64) -> Self {
        self.0.repositories[0].backups.push(Backup {
            label: format!("B{at}"),
            repository: 1,
            kind: BackupKind::Full,
            timeline: Timeline(timeline),
            started: minute(at),
            ended: minute(at),
            start_lsn: lsn(segment),
            stop_lsn: Lsn(lsn(segment).0 + 200),
            database_bytes: 100,
            stored_bytes: 10,
            has_page_errors: false,
        });
        self
    }

    fn history(mut self, timeline: u32, at: u64, text: &str) -> Self {
        self.0.histories.insert(Timeline(timeline), (HistoryFile::parse(text).unwrap(), minute(at)));
        self
    }

    fn routes(&self, request: &Request) -> Result<Vec<(String, u32)>, Refusal> {
        let (first, rest) = self.0.routes_of_any_version(request, minute(1000), None)?;
        Ok([first].into_iter().chain(rest).map(|route| (route.backup.label, route.timeline.0)).collect())
    }

    fn first(&self, target: Target) -> (String, u32) {
        self.routes(&Request::to(target)).unwrap().remove(0)
    }

    /// Also checks that the nearest target is accepted.
    fn refused(&self, target: Target) -> (Cause, Option<Target>) {
        let refusal = self.routes(&Request::to(target)).unwrap_err();
        if let Some(nearest) = &refusal.nearest {
            self.first(nearest.clone());
        }
        (refusal.cause, refusal.nearest)
    }
}

fn at(number: u64) -> Target {
    Target::Time(minute(number))
}

fn just_after(number: u64) -> Target {
    Target::Time(minute(number) + jiff::SignedDuration::from_secs(1))
}

fn mark(timeline: u32, replaced: u32, at: u64) -> String {
    format!("# pgha restore: timeline {timeline} replaced timeline {replaced} at {}\n", minute(at))
}

/// A failover in minute 10; in minute 30 a restore to minute 5; in minute 50 a restore to minute 20.
fn restored_twice() -> Archive {
    let failover = format!("1\t{}\t{}\n", lsn(10), "no recovery target specified");
    let archive = Archive::new().wal(1, 1..=9, 1).backup(1, 2, 2);
    let archive = archive.history(2, 10, &failover).wal(2, 10..=29, 10).backup(2, 15, 15).backup(2, 25, 25);
    let archive = archive.history(3, 30, &format!("{}1\t{}\tbefore x\n", mark(3, 2, 30), lsn(5))).wal(3, 5..=23, 31);
    archive.history(4, 50, &format!("{}{failover}2\t{}\tbefore y\n", mark(4, 3, 50), lsn(20))).wal(4, 20..=25, 51)
}

#[test]
fn a_time_belongs_to_the_branch_that_was_current_then() {
    let archive = restored_twice();
    for (minute, backup, timeline) in [(7, "B2", 2), (20, "B15", 2), (28, "B25", 2), (40, "B2", 3), (55, "B15", 4)] {
        assert_eq!(archive.first(at(minute)), (backup.to_owned(), timeline), "minute {minute}");
    }
    assert_eq!(archive.first(Target::Latest), ("B15".to_owned(), 4), "the newest backup is on an abandoned branch");
    let windows = archive.0.catalog().windows;
    let shown: Vec<_> = windows.iter().map(|it| (it.timeline.0, it.since, it.abandoned, it.gaps.len())).collect();
    let (first, second) = (Some(minute(30)), Some(minute(50)));
    assert_eq!(shown, [(2, None, first, 0), (3, first, second, 0), (4, second, None, 0)]);
}

#[test]
fn an_lsn_is_on_the_current_branch_unless_a_timeline_is_given() {
    let archive = restored_twice();
    assert_eq!(archive.first(Target::Lsn(lsn(22))), ("B15".to_owned(), 4));
    assert_eq!(archive.refused(Target::Lsn(lsn(28))), (Cause::AfterWindow, Some(Target::Latest)));
    let request = Request::to(Target::Lsn(lsn(28)));
    assert!(archive.0.routes(&request, minute(99), Some(lsn(28))).is_ok(), "the primary has written that far");
    assert_eq!(archive.routes(&Request { timeline: Some(Timeline(2)), ..request }).unwrap()[0], ("B25".to_owned(), 2));
}

#[test]
fn a_name_is_searched_from_the_newest_backup_and_then_from_the_oldest() {
    let archive = Archive::new().wal(1, 1..=20, 1).backup(1, 2, 2).backup(1, 8, 8).backup(1, 15, 15);
    let routes = archive.routes(&Request::to(Target::Name("x".into()))).unwrap();
    assert_eq!(routes, ["B15", "B2", "B8"].map(|label| (label.to_owned(), 1)));
    let (newest, older) = archive.0.routes(&Request::to(Target::Xid(7)), minute(99), None).unwrap();
    assert!(!newest.covers(&older[1]) && older[0].covers(&older[1]), "B8 is needed only if B2 is damaged");
}

#[test]
fn a_time_after_the_archived_end_of_another_timeline_is_refused() {
    // Archiving failed from minute 10 until the restore in minute 30.
    let archive = Archive::new().wal(1, 1..=9, 1).backup(1, 2, 2);
    let archive = archive.history(2, 30, &format!("{}1\t{}\tbefore x\n", mark(2, 1, 30), lsn(5))).wal(2, 5..=6, 31);
    assert_eq!(archive.first(at(9)).1, 1);
    let refusal = archive.routes(&Request::to(at(20))).unwrap_err();
    assert!(refusal.cause == Cause::AfterWindow && refusal.message.contains("--timeline 1"), "{refusal}");
    let on_first = |target| Request { timeline: Some(Timeline(1)), ..Request::to(target) };
    assert!(archive.routes(&on_first(refusal.nearest.unwrap())).is_ok());
    assert_eq!(restored_twice().routes(&on_first(at(20))).unwrap_err().cause, Cause::AfterWindow, "after a failover");
}

#[test]
fn an_older_timeline_does_not_stand_in_for_one_that_is_not_archived() {
    let mut archive = Archive::new().wal(1, 1..=9, 1).backup(1, 2, 2);
    archive.0.own_timelines = vec![Timeline(1), Timeline(2)];
    assert_eq!(archive.first(at(5)).1, 1);
    for target in [at(20), Target::Latest] {
        assert_eq!(archive.refused(target).0, Cause::AfterWindow);
    }
    assert!(archive.routes(&Request { timeline: Some(Timeline(1)), ..Request::to(Target::Latest) }).is_ok());
}

#[test]
fn a_stray_timeline_is_never_chosen() {
    for reason in ["before x", "no recovery target specified"] {
        let archive = Archive::new().wal(1, 1..=30, 1).backup(1, 2, 2);
        let mut archive = archive.history(2, 10, &format!("1\t{}\t{reason}\n", lsn(5))).wal(2, 5..=6, 10);
        for own_timelines in [vec![], vec![Timeline(1)]] {
            archive.0.own_timelines = own_timelines;
            assert_eq!(archive.first(at(20)).1, 1);
            assert_eq!(archive.0.catalog().stray_timelines, [Timeline(2)]);
        }
        let request = Request { timeline: Some(Timeline(2)), ..Request::to(Target::Latest) };
        assert_eq!(archive.routes(&request).unwrap_err().cause, Cause::UnknownTimeline);
    }
}

#[test]
fn a_recovery_by_hand_also_abandons_a_branch() {
    let archive = Archive::new().wal(1, 1..=19, 1).backup(1, 2, 2);
    let archive = archive.history(2, 20, &format!("1\t{}\tbefore x\n", lsn(5))).wal(2, 5..=9, 21);
    assert_eq!((archive.first(at(15)).1, archive.first(at(22)).1), (1, 2));
    let archived_again = archive.history(2, 90, &format!("1\t{}\tbefore x\n", lsn(5)));
    assert_eq!(archived_again.first(at(22)).1, 2);
}

#[test]
fn a_gap_of_parallel_archiving_is_not_mistaken_for_the_next_one() {
    let first = Archive::new().wal(1, 1..=9, 1).wal(1, 11..=11, 11).backup(1, 2, 2);
    for (arrived, is_restorable) in [(10..=14, true), (11..=14, false)] {
        let mut second = Archive::new().wal(1, 1..=9, 1).wal(1, arrived, 11).wal(1, 16..=16, 16).backup(1, 2, 2);
        second.0.truncate_to(&first.0);
        assert_eq!(second.routes(&Request::to(Target::Latest)).is_ok(), is_restorable);
    }
}

#[test]
fn refusals_name_the_nearest_target_that_works() {
    let archive = Archive::new().wal(1, 1..=9, 1).wal(1, 12..=30, 12).backup(1, 2, 2).backup(1, 20, 20);
    let end = Some(Target::Lsn(Lsn(10 * SIZE.bytes())));
    assert_eq!(archive.refused(at(1)), (Cause::BeforeWindow, Some(just_after(2))));
    assert_eq!(archive.refused(at(11)), (Cause::Gap, end.clone()));
    assert_eq!(archive.refused(at(19)), (Cause::Gap, Some(just_after(20))));
    assert_eq!(archive.refused(Target::Lsn(lsn(11))), (Cause::Gap, end));
    assert_eq!(archive.refused(at(1001)), (Cause::Future, Some(Target::Latest)));
    assert_eq!(archive.first(at(500)).0, "B20", "the cluster may be idle");
    assert_eq!(Archive::new().wal(1, 1..=9, 1).refused(Target::Latest), (Cause::NoBackup, None));
    let gap = Gap { first: "00000001000000000000000A".into(), last: "00000001000000000000000B".into() };
    assert_eq!(archive.0.catalog().windows[0].gaps, [gap]);
}

#[test]
fn a_second_repository_fills_a_gap_of_the_first() {
    let archive = Archive::new().wal(1, 1..=9, 1).wal(1, 12..=30, 12).backup(1, 2, 2).wal_in(1, 1, 8..=30, 8);
    assert_eq!(archive.first(at(15)).0, "B2");
    let catalog = archive.0.catalog();
    assert_eq!((catalog.windows[0].gaps.len(), catalog.repositories[0].windows[0].gaps.len()), (0, 1));
}

#[test]
fn the_history_of_a_restore_lists_only_timelines_that_were_replayed() {
    let text = format!("{}1\t0/5000000\ta\n\n2\t0/9000000\tb\n\n3\t0/7000000\tbefore x\n", mark(3, 2, 1));
    let file = HistoryFile::parse(&text).unwrap().without_unreached();
    assert_eq!(file.to_string(), format!("{}1\t0/5000000\ta\n2\t0/7000000\tbefore x\n", mark(3, 2, 1)));
    assert_eq!(file.clone().without_unreached(), file);
}

#[test]
fn the_first_file_that_a_backup_lacks_is_named() {
    let missing = |archive: Archive| archive.0.missing_wal(&archive.0.repositories[0].backups[0]).unwrap_or_default();
    let backup = || Archive::new().backup(1, 3, 3);
    assert_eq!(missing(backup().wal(1, 1..=1, 1).wal(1, 3..=300, 3)), "", "earlier gaps do not matter");
    assert_eq!(missing(backup()), "000000010000000000000003");
    assert_eq!(missing(backup().wal(1, 4..=5, 4)), "000000010000000000000003");
    assert_eq!(missing(backup().wal(1, 3..=127, 3).wal(1, 256..=257, 256)), "000000010000000000000080");
    let promoted = || backup().history(2, 6, "1\t0/6000028\tno recovery target specified\n");
    assert_eq!(missing(promoted().wal(1, 3..=5, 3).wal(2, 6..=8, 6)), "");
    assert_eq!(missing(promoted().wal(1, 3..=4, 3).wal(2, 6..=8, 6)), "000000010000000000000005");
    // The former primary's segment is no substitute for that of its successor.
    assert_eq!(missing(promoted().wal(1, 3..=6, 3).wal(2, 7..=8, 7)), "000000020000000000000006");
    assert_eq!(missing(backup().wal(1, 3..=5, 3).wal(2, 6..=8, 6)), "00000002.history");
    assert_eq!(missing(Archive::new().backup(4, 3, 3).wal(4, 3..=5, 3)), "", "a new repository");
}

#[test]
fn each_repository_keeps_its_own_test_result() {
    let result = |at: u64, repository: Option<u32>, failure: Option<&str>| TestResult {
        member: crate::types::name::NodeName::try_from("db2").unwrap(),
        started: minute(at),
        duration_seconds: 1,
        repository,
        backup: None,
        failure: failure.map(str::to_owned),
    };
    let (passed, failed) = (result(3, Some(1), None), result(4, Some(2), Some("damaged")));
    let earlier = [result(1, Some(1), Some("damaged")), result(2, None, Some("unreachable"))];
    let kept = TestResult::per_repository([failed.clone(), passed.clone()].into_iter().chain(earlier));
    assert_eq!(kept, [passed, failed]);
    assert_eq!(TestResult::next_repository(&kept, &[1, 2], true), Some(1));
    assert_eq!(TestResult::next_repository(&kept, &[1, 2], false), Some(2));
    assert_eq!(TestResult::next_repository(&kept[..1], &[1, 2], true), Some(2));
    assert_eq!(TestResult::next_repository(&[], &[1, 2], false), Some(1));
}

/// Version 15 fails over in minute 10, and ends in minute 19. Version 17 starts on timeline 1 again.
fn upgraded(new: Archive) -> Archive {
    let failover = format!("1\t{}\tno recovery target specified\n", lsn(10));
    let old = Archive::new().wal(1, 1..=9, 1).backup(1, 2, 2).history(2, 10, &failover).wal(2, 10..=19, 10);
    let earlier = vec![Listing { version: Some(PgVersion::V15), ..old.0 }];
    Archive(Listing { version: Some(PgVersion::V17), earlier, ..new.wal(1, 21..=40, 21).0 })
}

#[test]
fn a_target_before_an_upgrade_uses_that_version_s_backups_and_timelines() {
    let archive = upgraded(Archive::new().backup(1, 25, 25));
    let (old, new) = (("B2".to_owned(), 2), ("B25".to_owned(), 1));
    for target in [at(15), at(19), Target::Lsn(lsn(15))] {
        assert_eq!(archive.first(target.clone()), old);
        let (route, _) = archive.0.routes_of_any_version(&Request::to(target), minute(99), None).unwrap();
        assert!(route.require_current_version().unwrap_err().message.contains("`postgres = 15`"));
    }
    for target in [at(30), at(50), Target::Lsn(lsn(30)), Target::Latest] {
        assert_eq!(archive.routes(&Request::to(target)).unwrap(), std::slice::from_ref(&new));
    }
    assert_eq!(archive.routes(&Request::to(Target::Xid(700))).unwrap(), [new, old]);
    assert_eq!(archive.routes(&Request { in_place: true, ..Request::to(Target::Xid(700)) }).unwrap().len(), 1);
    assert_eq!(archive.refused(at(1)), (Cause::BeforeWindow, Some(just_after(2))));
    let earlier = archive.0.catalog().earlier_versions.remove(0);
    assert_eq!((earlier.version, earlier.windows[0].spans[0].to), (PgVersion::V15, minute(19)));
}

#[test]
fn a_target_between_an_upgrade_and_the_next_backup_is_refused() {
    let (with, without) = (upgraded(Archive::new().backup(1, 25, 25)), upgraded(Archive::new()));
    assert_eq!(with.refused(at(22)), (Cause::BeforeWindow, Some(just_after(25))));
    for (archive, target) in [(&with, at(20)), (&with, Target::Lsn(lsn(22))), (&without, Target::Latest)] {
        let message = archive.routes(&Request::to(target)).unwrap_err().message;
        assert!(message.contains("between the major upgrade and the first backup of PostgreSQL 17"), "{message}");
    }
}

#[test]
fn a_clone_of_the_old_version_selects_it_unless_the_target_is_later() {
    for (target, version) in [(at(15), PgVersion::V15), (Target::Latest, PgVersion::V15), (at(30), PgVersion::V17)] {
        let mut listing = upgraded(Archive::new()).0;
        listing.select(PgVersion::V15, &target);
        assert_eq!(listing.version, Some(version));
    }
}

#[test]
fn after_a_revert_only_the_time_in_between_is_the_other_version_s() {
    let mut archive = Archive::new().wal(1, 1..=9, 1).backup(1, 2, 2).wal(1, 10..=19, 30);
    let other = Archive::new().wal(1, 11..=20, 11).backup(1, 12, 12).0;
    archive.0.earlier.push(Listing { version: Some(PgVersion::V17), ..other });
    assert_eq!([5, 15, 35].map(|minute| archive.first(at(minute)).0), ["B2", "B12", "B2"]);
}
