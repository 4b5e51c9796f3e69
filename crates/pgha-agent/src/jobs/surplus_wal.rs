//! Selects the files in the source's `pg_wal` that a rewound member has no use for.
//!
//! `pg_rewind` copies all of them: up to `max_wal_size` of recycled segments, and two more for each recent failover.

use std::collections::BTreeSet;

use pgha_core::types::lsn::{Lsn, Segment};
use pgha_postgres::client::psql::Rows;
use pgha_postgres::quarantine::divergence::Divergence;

/// Rows of a kind and a value, for [`paths`].
pub(super) const QUERY: &str = "
SELECT 'file', pg_ls_dir('pg_wal', true, false)
UNION ALL SELECT 'status', pg_ls_dir('pg_wal/archive_status', true, false)
UNION ALL SELECT 'slot', restart_lsn::text FROM pg_replication_slots
UNION ALL SELECT 'end', pg_current_wal_insert_lsn()::text";

/// Their paths in the data directory. `redo` is a position before which the member's recovery does not begin.
///
/// The member still gets all WAL that it needs to become consistent. It also gets what the source has yet to archive and what slots
/// retain, because it may be the next primary.
pub(super) fn paths(answer: &Rows, redo: Lsn, divergence: &Divergence) -> Vec<String> {
    let positions = |kind| values(answer, kind).filter_map(|value| value.parse::<Lsn>().ok());
    let Some(end) = positions("end").next() else { return Vec::new() };
    let (start, size) = (positions("slot").fold(redo, Lsn::min), divergence.size);
    let unarchived = unarchived(answer);
    let is_surplus = |segment: Segment| {
        // The next timeline's first segment repeats what comes before the switch.
        let is_superseded = divergence.history.end_of(segment.timeline).is_some_and(|at| at < segment.end(size));
        is_superseded || segment.end(size) <= start || segment.start(size) > end
    };
    values(answer, "file")
        .filter(|name| !unarchived.contains(name.as_str()))
        .filter(|name| Segment::parse(name.strip_suffix(".partial").unwrap_or(name)).is_some_and(is_surplus))
        .flat_map(|name| [format!("pg_wal/{name}"), format!("pg_wal/archive_status/{name}.done")])
        .collect()
}

/// The unarchived segments that are the same on both servers, and that neither `pg_rewind` nor its crash recovery reads.
pub(super) fn common_backlog(answer: &Rows, redo: Lsn, divergence: &Divergence) -> Vec<Segment> {
    let is_common = |segment: &Segment| {
        divergence.history.end_of(segment.timeline).is_some_and(|at| segment.end(divergence.size) <= at.min(redo))
    };
    unarchived(answer).into_iter().filter_map(Segment::parse).filter(is_common).collect()
}

fn unarchived(answer: &Rows) -> BTreeSet<&str> {
    values(answer, "status").filter_map(|name| name.strip_suffix(".ready")).collect()
}

fn values<'a>(answer: &'a Rows, kind: &'static str) -> impl Iterator<Item = &'a String> {
    answer.iter().filter(move |row| row.first().is_some_and(|it| it == kind)).filter_map(|row| row.get(1))
}

#[cfg(test)]
mod tests {
    use pgha_core::types::lsn::{SegmentSize, Timeline, TimelineHistory};

    use super::*;

    /// The files that the member gets. Timeline 2 ends within segment 6, and timeline 3 at the end of segment 7.
    fn copied(redo: &str, more: &[(&str, &str)]) -> Vec<String> {
        let history = TimelineHistory::parse("1\t0/3000100\t\n2\t0/6000100\t\n3\t0/8000000\t\n").unwrap();
        let divergence = Divergence { own: Timeline(2), current: Timeline(4), history, size: SegmentSize::USUAL };
        let segments = [(1, 3), (2, 3), (2, 4), (2, 5), (2, 6), (3, 6), (3, 7), (4, 8), (4, 9), (4, 10), (4, 11)];
        let mut files = segments.map(|(timeline, number)| format!("{timeline:08X}{number:016X}")).to_vec();
        files.extend(["000000020000000000000006.partial", "00000004.history"].map(str::to_owned));
        let rows = files.iter().map(|name| ("file", name.as_str())).chain(more.iter().copied());
        let answer: Rows = rows.map(|(kind, value)| vec![kind.to_owned(), value.to_owned()]).collect();
        let surplus = paths(&answer, redo.parse().unwrap(), &divergence);
        files.retain(|name| !surplus.contains(&format!("pg_wal/{name}")));
        files.iter().map(|name| name.replace('0', "")).collect()
    }

    #[test]
    fn the_member_gets_one_file_for_each_segment_from_its_redo_point_to_the_end() {
        assert_eq!(copied("0/5000028", &[("end", "0/9000100")]), ["25", "36", "37", "48", "49", "4.history"]);
        assert_eq!(copied("0/0", &[("end", "0/8000100")]), ["23", "24", "25", "36", "37", "48", "4.history"]);
    }

    #[test]
    fn it_also_gets_what_is_unarchived_or_retained_by_a_slot() {
        let ready = ("status", "000000020000000000000006.partial.ready");
        let more = [("end", "0/8000100"), ("slot", "0/4FFFFF8"), ("slot", ""), ready];
        assert_eq!(copied("0/6000028", &more), ["24", "25", "36", "37", "48", "26.partial", "4.history"]);
    }

    #[test]
    fn only_whole_segments_before_the_redo_point_are_common() {
        let history = TimelineHistory::parse("1\t0/3000100\t\n3\t0/6000100\t\n").unwrap();
        let divergence = Divergence { own: Timeline(3), current: Timeline(4), history, size: SegmentSize::USUAL };
        let name = |(timeline, number): (u32, u64)| format!("{timeline:08X}{number:016X}");
        let ready = [(1, 2), (1, 3), (2, 3), (3, 4), (3, 5), (4, 6)];
        let answer: Rows = ready.into_iter().map(|it| vec!["status".to_owned(), name(it) + ".ready"]).collect();
        let common = common_backlog(&answer, Lsn(0x0500_0028), &divergence);
        assert_eq!(common.iter().map(Segment::to_string).collect::<Vec<_>>(), [(1, 2), (3, 4)].map(name));
    }

    #[test]
    fn it_gets_everything_if_the_source_has_not_answered() {
        assert_eq!(copied("0/6000028", &[]).len(), 13);
    }
}
