//! Finds the parts of the recovery window that only one repository can restore, and refuses to take such a one out of the cluster.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use pgha_core::restore::{Catalog, Repository, format_time};
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_inventory::model::Host;

use super::repository::{describe, installed_value, own_number, settings};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::roles::blueprint::Blueprint;
use crate::roles::descriptor::Refusal;

/// The archive hosts take their backups one after the other. The next one starts within this time.
const HANDOVER: SignedDuration = SignedDuration::from_secs(20);

/// A time that a repository can restore.
#[derive(Debug, Clone, Copy)]
struct Period {
    from: Timestamp,
    to: Timestamp,
    /// The end of its WAL, if that is known.
    end: Option<(Timeline, Lsn)>,
}

/// The hosts with backups that this run removes, or whose repository it takes out of use.
pub(crate) fn retiring<'a>(blueprint: &Blueprint, all: &'a BTreeMap<String, Facts>) -> Vec<(&'a str, &'a Facts)> {
    let is_retiring = |(name, facts): &(&str, &Facts)| {
        let leaves = blueprint.leaving.hosts.iter().any(|host| host.name.as_str() == *name);
        let stays = blueprint.cluster.archive_hosts().any(|host| host.name.as_str() == *name);
        let is_ours = !facts.backups.ended.is_empty() && !Manifest::all_of(facts).is_empty();
        is_ours && !stays && (leaves || own_number(facts).is_some())
    };
    all.iter().map(|(name, facts)| (name.as_str(), facts)).filter(is_retiring).collect()
}

/// Whether the installed configurations have repositories, and all of them are on the `lost` hosts.
pub(crate) fn are_all_on(lost: &[Host], all: &BTreeMap<String, Facts>) -> bool {
    let mut addresses = all
        .values()
        .flat_map(|facts| settings(facts).map(move |(number, ..)| installed_value(facts, number, "host")))
        .peekable();
    addresses.peek().is_some()
        && addresses.all(|address| lost.iter().any(|host| address == Some(host.cluster_address.as_str())))
}

/// `catalog` is what the cluster can restore before the run, and `days` the length of its recovery window.
pub(crate) fn refusals(retiring: &[(&str, &Facts)], catalog: &Catalog, days: u32, now: Timestamp) -> Vec<Refusal> {
    let is_at = |repository: &Repository, facts: &Facts| own_number(facts) == Some(repository.number);
    let remaining = catalog.repositories.iter().filter(|it| !retiring.iter().any(|(_, facts)| is_at(it, facts)));
    let others = covered_by(remaining);
    let refusal = |(name, facts): &(&str, &Facts)| {
        let (from, to) = facts.backups.span()?;
        let listed = catalog.repositories.iter().find(|it| is_at(it, facts) && it.error.is_none());
        let own = listed.map_or_else(|| vec![Period { from, to, end: None }], |it| periods(it, false));
        let time = first_uncovered(own, &others, days, now)?;
        let role = if own_number(facts).is_some() { ", and list `archive` in its roles," } else { "" };
        Some(Refusal {
            host: Some((*name).to_owned()),
            what: format!("it has {}, and no other repository is known to restore {time}", describe(facts)?),
            help: format!(
                "keep the host{role} until `pghactl backups` shows another repository that covers the last {days} days; \
                 the role `archive` gives a host one. To lose that time instead, add --abandon-backups"
            ),
        })
    };
    retiring.iter().filter_map(refusal).collect()
}

/// For `status`: what the loss of each repository would take out of the recovery window, as it does beside a new one.
pub(crate) fn remarks(catalog: &Catalog, days: u32, now: Timestamp) -> Vec<String> {
    let remark = |own: &Repository| {
        let others = covered_by(catalog.repositories.iter().filter(|it| it.number != own.number));
        let time = first_uncovered(periods(own, false), &others, days, now)?;
        Some(format!("only repo{} can restore {time}: keep it until that time is {days} days old", own.number))
    };
    catalog.repositories.iter().filter_map(remark).collect()
}

/// In the order of their starts.
fn covered_by<'a>(repositories: impl Iterator<Item = &'a Repository>) -> Vec<Period> {
    let mut all: Vec<Period> = repositories.flat_map(|it| periods(it, true)).collect();
    all.sort_by_key(|period| period.from);
    all
}

/// The first time of the last `days` that `own` has and `others` lack, as `… to …`.
fn first_uncovered(own: Vec<Period>, others: &[Period], days: u32, now: Timestamp) -> Option<String> {
    let start = now.checked_sub(SignedDuration::from_hours(24 * i64::from(days.max(1)))).unwrap_or(Timestamp::MIN);
    let recent = own.into_iter().filter(|it| it.to > start).map(|it| Period { from: it.from.max(start), ..it });
    let (from, to) = recent.filter_map(|it| uncovered(it, others)).min()?;
    Some(format!("{} to {}", format_time(from), format_time(to)))
}

/// With `from_start`, each counts from the start of its first backup, which had to wait for those of the other hosts.
fn periods(repository: &Repository, from_start: bool) -> Vec<Period> {
    let spans = repository.windows.iter().flat_map(|window| window.spans.iter().map(|span| (window.timeline, span)));
    let periods = spans.map(|(timeline, span)| {
        let first = repository.backups.iter().find(|backup| from_start && backup.stop_lsn == span.from_lsn);
        let from = first.filter(|it| span.from.duration_since(it.ended) < HANDOVER).map_or(span.from, |it| it.started);
        Period { from, to: span.to, end: Some((timeline, span.to_lsn)) }
    });
    periods.collect()
}

/// The first part of `own` that none of `others` has. They are in the order of their starts.
fn uncovered(own: Period, others: &[Period]) -> Option<(Timestamp, Timestamp)> {
    let mut from = own.from;
    for other in others.iter().filter(|other| other.to.duration_since(own.from) > -HANDOVER) {
        if other.from.duration_since(from) > HANDOVER {
            return Some((from, other.from.min(own.to)));
        }
        from = from.max(other.to);
        // WAL that a repository has missed arrives there later.
        let has_all_wal = own.end.zip(other.end).is_some_and(|(own, other)| own.0 == other.0 && own.1 <= other.1);
        if has_all_wal || own.to.duration_since(from) <= HANDOVER {
            return None;
        }
    }
    Some((from, own.to))
}

#[cfg(test)]
mod tests {
    use pgha_core::restore::{Span, Window};

    use super::*;
    use crate::host::facts::StoredBackups;

    fn day(day: i64) -> Timestamp {
        Timestamp::from_second(day * 86_400).unwrap()
    }

    fn part(from: i64, to: i64) -> String {
        format!("restore {} to {}", format_time(day(from)), format_time(day(to)))
    }

    fn repository(number: u32, spans: &[(i64, i64)]) -> Repository {
        let span = |&(from, to): &(i64, i64)| Span { from: day(from), to: day(to), from_lsn: Lsn(1), to_lsn: Lsn(2) };
        let (ancestors, spans, gaps) = (Vec::new(), spans.iter().map(span).collect(), Vec::new());
        let windows = vec![Window { timeline: Timeline(1), ancestors, since: None, abandoned: None, spans, gaps }];
        Repository { number, error: None, backups: Vec::new(), windows }
    }

    #[test]
    fn the_time_before_a_new_repository_is_reported_until_it_leaves_the_window() {
        let on = |today: i64| {
            let repositories = vec![repository(1, &[(2, today)]), repository(3, &[(10, today)])];
            remarks(&Catalog { repositories, ..Catalog::default() }, 7, day(today))
        };
        assert_eq!(on(11), [format!("only repo1 can {}: keep it until that time is 7 days old", part(4, 10))]);
        assert_eq!(on(17), [""; 0]);
    }

    #[test]
    fn a_former_archive_host_stays_until_the_others_cover_the_window() {
        let backups = StoredBackups { ended: vec![day(9), day(2)], archived: Some(day(10)), size: None };
        let former = Facts { backups, ..Facts::default() };
        let refused = |spans: &[(i64, i64)], today: i64| {
            let catalog = Catalog { repositories: vec![repository(1, spans)], ..Catalog::default() };
            refusals(&[("old", &former)], &catalog, 7, day(today)).pop().map(|refusal| refusal.what)
        };
        let what = refused(&[(10, 11)], 11).unwrap();
        let all = format!("2 backups that restore the time from {} to {}", format_time(day(2)), format_time(day(10)));
        assert!(what.contains(&all) && what.ends_with(&part(4, 10)), "{what}");
        assert!(refused(&[(1, 6), (7, 11)], 11).unwrap().ends_with(&part(6, 7)));
        assert!(refused(&[], 11).unwrap().ends_with(&part(4, 10)));
        assert_eq!([refused(&[(3, 11)], 11), refused(&[(10, 18)], 18)], [None, None]);
    }

    #[test]
    fn the_archive_is_lost_only_with_every_repository() {
        let hosts = "hosts = [{ name = 'b', address = '10.0.0.2', roles = ['postgres', 'zookeeper', 'archive'] }]";
        let lost = pgha_inventory::parse("t", hosts).unwrap().hosts;
        let is_lost = |config: &str| {
            let file = crate::host::facts::FileFact { text: Some(config.to_owned()), ..Default::default() };
            let facts = Facts { files: [(super::super::names::CONFIG.to_owned(), file)].into(), ..Facts::default() };
            are_all_on(&lost, &[("a".to_owned(), facts)].into())
        };
        let on_lost = "repo1-host=10.0.0.2\nrepo1-bundle=y\n";
        assert!(is_lost(on_lost) && !is_lost(""));
        for other in ["repo2-type=s3", "repo3-path=/var/lib/pgbackrest", "repo3-host=10.0.0.3"] {
            assert!(!is_lost(&format!("{on_lost}{other}")), "{other}");
        }
    }
}
