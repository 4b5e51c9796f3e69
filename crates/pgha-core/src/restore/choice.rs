//! Chooses the timeline and the backups for a request, or refuses it.

use std::cmp::Reverse;

use jiff::Timestamp;

use super::branch::Branch;
use super::catalog::{Backup, Span};
use super::coverage::{Coverage, Run};
use super::listing::Listing;
use super::plan::Route;
use super::refusal::{Cause, Refusal};
use super::target::{Request, Target};
use super::time::format_time;
use crate::types::lsn::{Lsn, Timeline};

impl Listing {
    /// The route to try first, and the fallbacks. `written` is the primary's WAL position, if it was asked to archive
    /// up to there.
    pub fn routes(
        &self,
        request: &Request,
        now: Timestamp,
        written: Option<Lsn>,
    ) -> Result<(Route, Vec<Route>), Refusal> {
        let target = &request.target;
        if matches!(target, Target::Time(at) if *at > now) {
            let message = format!("{target} is in the future: it is {} now", format_time(now));
            return Err(Refusal::new(Cause::Future, message).with_nearest(Some(Target::Latest)));
        }
        let branch = self.branch_for(request)?;
        let coverage = Coverage::new(&branch, &self.repositories, self.segment_size);
        let is_current = branch.timeline == self.current_timeline();
        if *target == Target::Latest && request.timeline.is_none() && !is_current {
            let message = format!(
                "the cluster's timeline {} is not in the archive yet; see `pghactl why`, or add --timeline {} to restore to \
                 the end of that one",
                self.current_timeline(),
                branch.timeline
            );
            return Err(Refusal::new(Cause::AfterWindow, message));
        }
        let earlier: Vec<&Backup> = coverage.backups.iter().rev().copied().filter(|it| precedes(it, target)).collect();
        let mut routes: Vec<Route> =
            earlier.iter().filter_map(|it| route(&coverage, it, target, is_current, written)).collect();
        if matches!(target, Target::Xid(_) | Target::Name(_)) {
            // The position is unknown. The oldest backup of a run of WAL searches all of it, and the later ones stand in if
            // it is damaged.
            let older = routes.get_mut(1..).unwrap_or_default();
            older.sort_by_key(|it| (Reverse(it.wal_end), it.backup.stop_lsn));
        }
        if routes.is_empty() {
            return Err(self.refusal(&coverage, request, earlier.first().copied()));
        }
        Ok((routes.remove(0), routes))
    }

    /// A time belongs to the branch that was the cluster's history at that time.
    fn branch_for(&self, request: &Request) -> Result<Branch, Refusal> {
        let branches = self.branches();
        let Some(timeline) = request.timeline else {
            let began_before = |branch: &Branch| match (&request.target, branch.since) {
                (Target::Time(at), Some(since)) => since <= *at,
                _ => true,
            };
            return Ok(branches.into_iter().find(began_before).unwrap_or_else(|| self.current_branch()));
        };
        if branches.iter().any(|branch| branch.contains(timeline)) {
            return Ok(Branch::of(self, timeline));
        }
        let known: Vec<String> = branches.iter().rev().map(|branch| branch.timeline.to_string()).collect();
        let what =
            if self.histories.contains_key(&timeline) { "was never the cluster's" } else { "is not in the archive" };
        let message = format!("timeline {timeline} {what}; omit --timeline, or use one of {}", known.join(", "));
        Err(Refusal::new(Cause::UnknownTimeline, message))
    }

    /// Why no backup leads to the target. `newest` is the last backup before it.
    fn refusal(&self, coverage: &Coverage<'_>, request: &Request, newest: Option<&Backup>) -> Refusal {
        let (target, timeline) = (&request.target, coverage.branch.timeline);
        let spans = match (target, request.timeline) {
            (Target::Time(_), None) => self.catalog().windows.into_iter().flat_map(|window| window.spans).collect(),
            _ => coverage.spans(),
        };
        let next = next_start(&spans, target);
        let Some(backup) = newest else {
            if let Some(error) = self.repositories.iter().find_map(|repository| repository.error.clone()) {
                return error.with_nearest(next);
            }
            if next.is_none() && coverage.backups.is_empty() {
                let message = format!("there is no backup on timeline {timeline}; take one with `pghactl backup`");
                return Refusal::new(Cause::NoBackup, message);
            }
            let message = format!("{target} is before the recovery window: no backup ended before it");
            return Refusal::new(Cause::BeforeWindow, message).with_nearest(next);
        };
        let run = coverage.run_of(backup);
        let missing = match (coverage.gap_from(backup.start_lsn), run) {
            (Some(gap), _) if gap.first == gap.last => format!("the segment {}", gap.first),
            (Some(gap), _) => format!("the segments {} to {}", gap.first, gap.last),
            (None, None) => "the WAL that makes it consistent".to_owned(),
            (None, Some(run)) => return self.after_end(request, timeline, run),
        };
        let before = coverage.spans().into_iter().rfind(|span| span.from_lsn <= backup.stop_lsn);
        let is_next_nearer = |span: &Span| match (target, &next) {
            (Target::Time(at), Some(Target::Time(next))) => next.duration_since(*at) < at.duration_since(span.to),
            (Target::Lsn(at), Some(Target::Lsn(next))) => next.ahead_of(*at) < at.ahead_of(span.to_lsn),
            _ => false,
        };
        let mut message =
            format!("{target} is in a gap: after the backup {}, the archive lacks {missing}", backup.label);
        // The time of the last commit before the gap is unknown until that WAL is replayed.
        let nearest = match before.filter(|span| !is_next_nearer(span)) {
            Some(span) => {
                message += &format!("; the WAL before the gap ends at about {}", format_time(span.to));
                if request.timeline.is_none() && coverage.branch.abandoned.is_some() {
                    message += &format!(" (add --timeline {timeline} to restore to it)");
                }
                Some(Target::Lsn(span.to_lsn))
            }
            None => next,
        };
        Refusal::new(Cause::Gap, message).with_nearest(nearest)
    }

    /// The target is after `run`, which is the last WAL of `timeline`.
    fn after_end(&self, request: &Request, timeline: Timeline, run: &Run) -> Refusal {
        let (target, end, archived) = (&request.target, run.to, format_time(run.archived()));
        let mut message = format!(
            "{target} is after the end of the archived WAL of timeline {timeline}, which is {end} at about {archived}"
        );
        let is_current = timeline == self.current_timeline();
        if !is_current && request.timeline.is_none() {
            message += &format!(" (add --timeline {timeline} to restore to it)");
        }
        let nearest = if is_current { Target::Latest } else { Target::Lsn(end) };
        Refusal::new(Cause::AfterWindow, message).with_nearest(Some(nearest))
    }
}

/// Whether the backup ended before the target, as far as that is known.
fn precedes(backup: &Backup, target: &Target) -> bool {
    match target {
        Target::Time(at) => backup.ended <= *at,
        Target::Lsn(lsn) => backup.stop_lsn <= *lsn,
        Target::Xid(_) | Target::Name(_) | Target::Latest => true,
    }
}

/// The first target after this one at which a span starts.
fn next_start(spans: &[Span], target: &Target) -> Option<Target> {
    match target {
        Target::Time(at) => spans.iter().map(|span| span.from).filter(|from| from > at).min().map(Target::Time),
        Target::Lsn(lsn) => spans.iter().map(|span| span.from_lsn).find(|from| from > lsn).map(Target::Lsn),
        Target::Xid(_) | Target::Name(_) | Target::Latest => None,
    }
}

/// `None` if the WAL after the backup cannot reach the target. Only the current timeline gets more WAL.
fn route(
    coverage: &Coverage<'_>,
    backup: &Backup,
    target: &Target,
    is_current: bool,
    written: Option<Lsn>,
) -> Option<Route> {
    let run = coverage.run_of(backup)?;
    let ends_at_gap = coverage.gap_from(backup.start_lsn).is_some();
    let continues = is_current && !ends_at_gap;
    let stop = match target {
        Target::Time(at) => position_at(run, backup, *at).or(continues.then_some(run.to))?,
        Target::Lsn(lsn) => (*lsn <= run.to || continues && Some(*lsn) <= written).then_some(*lsn)?,
        Target::Latest => (!ends_at_gap).then_some(run.to)?,
        Target::Xid(_) | Target::Name(_) => run.to,
    };
    let (timeline, wal_bytes) = (coverage.branch.timeline, stop.ahead_of(backup.start_lsn));
    Some(Route { backup: backup.clone(), timeline, wal_bytes, wal_end: run.to, ends_at_gap, earlier_version: None })
}

/// The end of the first segment after the backup that was archived at or after this time, to the second.
fn position_at(run: &Run, backup: &Backup, at: Timestamp) -> Option<Lsn> {
    let mut segments = run.segments.iter().filter(|(end, _)| *end >= backup.stop_lsn);
    segments.find(|(_, archived)| archived.as_second() >= at.as_second()).map(|(end, _)| *end)
}
