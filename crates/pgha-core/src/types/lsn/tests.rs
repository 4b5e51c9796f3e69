//! Tests of LSNs, segment names and timeline histories.

use proptest::prelude::*;

use super::*;

proptest! {
    #[test]
    fn lsn_survives_text(raw: u64) {
        prop_assert_eq!(Lsn(raw).to_string().parse::<Lsn>(), Ok(Lsn(raw)));
    }

    #[test]
    fn lsn_parser_never_panics(text in ".*") {
        let _ = text.parse::<Lsn>();
        let _ = TimelineHistory::parse(&text);
        let _ = Segment::parse(&text);
    }

    #[test]
    fn a_segment_survives_its_name(timeline: u32, position: u64, bits in 20..=30_u32) {
        let size = SegmentSize::of_bytes(1 << bits).unwrap();
        let segment = Segment::of(Timeline(timeline), Lsn(position), size);
        prop_assert_eq!(Segment::parse(&segment.to_string()), Some(segment));
        prop_assert!(segment.covers(Lsn(position), size));
    }

    #[test]
    fn a_segment_ends_where_the_next_begins(position in 0..u64::MAX / 2, bits in 20..=30_u32) {
        let size = SegmentSize::of_bytes(1 << bits).unwrap();
        let segment = Segment::of(Timeline(1), Lsn(position), size);
        let end = segment.end(size);
        prop_assert!(position < end.0 && end.0 - position <= size.bytes());
        prop_assert!(segment < Segment::of(Timeline(1), end, size));
        prop_assert!(segment.covers(Lsn(end.0 - 1), size));
    }

    #[test]
    fn segments_sort_as_their_names_do(one: (u32, u64), other: (u32, u64), bits in 20..=30_u32) {
        let size = SegmentSize::of_bytes(1 << bits).unwrap();
        let [one, other] = [one, other].map(|(timeline, at)| Segment::of(Timeline(timeline), Lsn(at), size));
        prop_assert_eq!(one.cmp(&other), one.to_string().cmp(&other.to_string()));
    }

    #[test]
    fn a_size_is_one_that_postgres_has(bytes: u64) {
        let known = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024].map(|mib: u64| mib << 20);
        prop_assert_eq!(SegmentSize::of_bytes(bytes).is_some(), known.contains(&bytes));
    }
}

#[test]
fn lsn_refuses_what_postgres_refuses() {
    for text in ["", "/", "1", "1/", "/1", "g/0", "123456789/0", "1/2/3", "+1/0"] {
        assert!(text.parse::<Lsn>().is_err(), "{text} was taken");
    }
}

#[test]
fn a_segment_has_the_name_that_postgres_gives_it() {
    let named = |mib: u64| {
        let size = SegmentSize::of_bytes(mib << 20).unwrap();
        let segment = Segment::of(Timeline(3), Lsn(0x1_194F_A7E0), size);
        (segment.to_string(), segment.end(size))
    };
    // The names that `pg_waldump` shows after `initdb --wal-segsize`.
    assert_eq!(named(16), ("000000030000000100000019".to_owned(), Lsn(0x1_1A00_0000)));
    assert_eq!(named(1), ("000000030000000100000194".to_owned(), Lsn(0x1_1950_0000)));
    assert_eq!(named(64), ("000000030000000100000006".to_owned(), Lsn(0x1_1C00_0000)));
    assert_eq!(named(1024), ("000000030000000100000000".to_owned(), Lsn(0x1_4000_0000)));
    for other in ["00000003.history", "000000030000000100001000", "000000030000000100000019.partial", "backup_label"] {
        assert_eq!(Segment::parse(other), None, "{other}");
    }
}

#[test]
fn history_finds_where_a_timeline_ended() {
    let history = TimelineHistory::parse("1\t0/5000098\tno recovery target specified\n\n2\t0/70000A0\tx\n");
    let history = history.unwrap();
    assert_eq!(history.end_of(Timeline(2)), Some(Lsn(0x0700_00A0)));
    assert_eq!(history.end_of(Timeline(3)), None);
    assert!([1, 2, 3].map(Timeline).into_iter().all(|timeline| history.shows_end_of(timeline)));
}

/// Recovered along timeline 2 to a time before that began.
#[test]
fn a_history_may_end_before_it_began() {
    let text = "1\t0/B0000A0\tno recovery target specified\n2\t0/A000100\tbefore 2026-11-26 05:37:39+00\n";
    let history = TimelineHistory::parse(text).unwrap();
    let end = Some(Lsn(0x0A00_0100));
    assert_eq!([1, 2, 3].map(|timeline| history.end_of(Timeline(timeline))), [end, end, None]);
    assert_eq!([1, 2, 3].map(|timeline| history.shows_end_of(Timeline(timeline))), [false, true, false]);
}
