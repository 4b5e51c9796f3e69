//! Judges a history. An answer is wrong only if it is wrong for every moment between its request and its arrival, so a
//! slow client or network never causes a finding.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use super::{
    history::{History, Read, Row, Timeline},
    report::Report,
};

/// `kept` has the rows that the table holds at the end.
pub(super) fn check(history: &History, kept: &BTreeSet<Row>) -> Report {
    let History { commits, reads, grants, received, .. } = history;
    let seen = reads.iter().flat_map(|read| &read.rows);
    let seen_and_lost: BTreeSet<_> = seen.filter(|row| !kept.contains(row) && !commits.contains_key(row)).collect();
    let mut stale = BTreeMap::new();
    for read in reads.iter().filter(|read| is_stale(read, history, kept)) {
        *stale.entry(read.route.clone()).or_default() += 1;
    }
    Report {
        acknowledged: commits.len(),
        lost: commits.keys().filter(|row| !kept.contains(row)).count(),
        seen_and_lost: seen_and_lost.len(),
        cancels: history.cancels,
        terminations: history.terminations,
        reads: reads.len(),
        stale,
        grants: grants.len(),
        granted_twice: granted_twice(history),
        received: received.len(),
        only_consumer: received.difference(kept).count(),
    }
}

fn is_stale(read: &Read, history: &History, kept: &BTreeSet<Row>) -> bool {
    let mut asked_for = history.commits.range(read.first..=read.newest);
    asked_for.any(|(row, commit)| commit.acknowledged < read.began && kept.contains(row) && !read.rows.contains(row))
}

fn granted_twice(history: &History) -> usize {
    let wrote = earliest(history.commits.values().map(|commit| (commit.timeline, commit.acknowledged)));
    let granted = earliest(history.grants.iter().map(|grant| (grant.timeline, grant.answered)));
    let in_charge = |(timeline, wrote): (&Timeline, &Instant)| Some((*timeline, *wrote.max(granted.get(timeline)?)));
    let in_charge: Vec<_> = wrote.iter().filter_map(in_charge).collect();
    let late = history.grants.iter().filter(|grant| {
        in_charge.iter().any(|(successor, since)| *successor > grant.timeline && *since < grant.requested)
    });
    late.count()
}

/// The first moment on each timeline.
fn earliest(moments: impl Iterator<Item = (Timeline, Instant)>) -> BTreeMap<Timeline, Instant> {
    let mut first = BTreeMap::new();
    for (timeline, moment) in moments {
        let known = first.entry(timeline).or_insert(moment);
        *known = moment.min(*known);
    }
    first
}

#[cfg(test)]
mod tests {
    use std::{sync::LazyLock, time::Duration};

    use super::{
        super::history::{Commit, Grant},
        *,
    };

    fn at(millis: u64) -> Instant {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        *START + Duration::from_millis(millis)
    }

    /// Row 1 is acknowledged on timeline 1 at 10 ms, and row 3 on timeline 2 at 100 ms. Row 2 never is.
    fn failover() -> History {
        let commit = |timeline, millis| Commit { timeline: Timeline(timeline), acknowledged: at(millis) };
        History { commits: [(1, commit(1, 10)), (3, commit(2, 100))].into(), ..History::default() }
    }

    fn read(began: u64, first: Row, rows: &[Row]) -> Read {
        Read { route: "db1".to_owned(), began: at(began), first, newest: 3, rows: rows.to_vec() }
    }

    #[test]
    fn an_acknowledged_row_must_be_kept_and_its_loss_makes_no_read_stale() {
        let report = check(&History { reads: vec![read(20, 0, &[1]), read(200, 0, &[3])], ..failover() }, &[3].into());
        assert_eq!((report.lost, report.seen_and_lost, report.all_stale()), (1, 0, 0));
        assert!(!report.is_durable() && report.is_current());
    }

    #[test]
    fn a_row_in_doubt_must_be_kept_once_it_was_seen() {
        assert!(check(&failover(), &[1, 3].into()).is_durable());
        let history = History { reads: vec![read(20, 0, &[1, 2]), read(30, 0, &[1, 2])], ..failover() };
        assert!(check(&history, &[1, 2, 3].into()).is_durable());
        let report = check(&history, &[1, 3].into());
        assert_eq!((report.lost, report.seen_and_lost, report.is_durable()), (0, 1, false));
    }

    #[test]
    fn a_read_must_have_the_rows_that_it_asked_for_and_that_were_acknowledged_before_it_began() {
        for (read, stale) in [
            (read(101, 0, &[1]), 1),
            (read(101, 0, &[3]), 1),
            (read(101, 0, &[1, 3]), 0),
            (read(101, 2, &[3]), 0),
            (read(100, 0, &[1]), 0),
        ] {
            let report = check(&History { reads: vec![read.clone()], ..failover() }, &[1, 2, 3].into());
            assert_eq!((report.all_stale(), report.is_current()), (stale, stale == 0), "{read:?}");
        }
    }

    #[test]
    fn a_lock_is_granted_twice_only_after_the_successor_has_both_written_and_granted_it() {
        for (grants, twice) in [
            (&[(2, 50, 60), (1, 101, 110), (2, 300, 310)][..], 1),
            (&[(2, 150, 160), (1, 161, 170), (1, 180, 190)], 2),
            (&[(2, 50, 60), (1, 90, 500)], 0),
            (&[(2, 150, 160), (1, 155, 500)], 0),
            (&[(1, 200, 210)], 0),
            (&[(3, 150, 160), (2, 200, 210)], 0),
            (&[(1, 20, 30), (2, 150, 160), (2, 200, 210)], 0),
        ] {
            let grant = |&(timeline, requested, answered): &(i64, u64, u64)| Grant {
                timeline: Timeline(timeline),
                requested: at(requested),
                answered: at(answered),
            };
            let report = check(&History { grants: grants.iter().map(grant).collect(), ..failover() }, &[1, 3].into());
            assert_eq!((report.granted_twice, report.is_current()), (twice, twice == 0), "{grants:?}");
        }
    }

    #[test]
    fn the_consumer_may_lag_but_not_be_ahead() {
        let history = History { received: [1, 2].into(), ..failover() };
        assert!(check(&history, &[1, 2, 3].into()).is_durable());
        let report = check(&history, &[1, 3].into());
        assert_eq!((report.only_consumer, report.is_durable()), (1, false));
    }
}
