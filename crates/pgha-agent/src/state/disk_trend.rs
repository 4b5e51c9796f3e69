//! Forecasts when a file system will be full, from the history of its use.

use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::rest::{DiskView, Forecast};

/// Each half has one weekly cycle of backups.
const HISTORY: Millis = Millis::from_secs(14 * DAY);
const SHORTEST_WINDOW: Millis = Millis::from_secs(20);
/// Each half has a nightly backup. A shorter window would take two backups in a row for a rate.
const SHORTEST_WITH_BACKUPS: Millis = Millis::from_secs(2 * DAY);
const DAY: u64 = 24 * 3600;

/// A rate is trusted for this many times as long as it has been observed.
const REACH: u64 = 12;

/// The size and the free space of a file system, in bytes. Like the percentage of `df`, both omit the blocks that are
/// reserved for root.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Space {
    pub(crate) size: u64,
    pub(crate) available: u64,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    at: Instant,
    used: u64,
    /// The growth during all backups so far.
    by_backups: u64,
}

#[derive(Debug, Default)]
pub(crate) struct DiskTrend {
    /// Oldest first, and the sparser the older: there are fewer than a hundred.
    samples: Vec<Sample>,
    was_backing_up: bool,
}

impl DiskTrend {
    /// Returns the soonest forecast that can be trusted, or else that of the whole history.
    pub(crate) fn record(&mut self, now: Instant, space: Space, is_backing_up: bool) -> Option<Forecast> {
        let used = space.size.saturating_sub(space.available);
        let has_backed_up = std::mem::replace(&mut self.was_backing_up, is_backing_up) || is_backing_up;
        let growth = |last: &Sample| if has_backed_up { used.saturating_sub(last.used) } else { 0 };
        let by_backups = self.samples.last().map_or(0, |last| last.by_backups + growth(last));
        let mut kept = None;
        self.samples.retain(|Sample { at, .. }| {
            let age = now.since(*at);
            let keeps = age <= HISTORY && kept.is_none_or(|kept| at.since(kept).0 >= age.0 / 8);
            kept = if keeps { Some(*at) } else { kept };
            keeps
        });
        self.samples.push(Sample { at: now, used, by_backups });
        let windows = (0..self.samples.len()).filter_map(|first| forecast(&self.samples[first..], space.available));
        windows.filter(is_trusted).min().or_else(|| forecast(&self.samples, space.available))
    }
}

/// Uses the slower half of the window, so that a single step, such as a temporary file, predicts nothing.
fn forecast(window: &[Sample], available: u64) -> Option<Forecast> {
    let (first, last) = (*window.first()?, *window.last()?);
    let length = last.at.since(first.at);
    let middle = *window.iter().min_by_key(|it| it.at.since(first.at).0.abs_diff(length.0 / 2))?;
    let full_in = |from: Sample, to: Sample| {
        let millis = u128::from(available) * u128::from(to.at.since(from.at).0);
        let ignored = if length < SHORTEST_WITH_BACKUPS { to.by_backups - from.by_backups } else { 0 };
        u64::try_from(millis.checked_div(to.used.checked_sub(from.used + ignored)?.into())? / 1000).ok()
    };
    let full_in_seconds = full_in(first, middle)?.max(full_in(middle, last)?);
    (length >= SHORTEST_WINDOW).then_some(Forecast { full_in_seconds, window_seconds: length.0 / 1000 })
}

fn is_trusted(forecast: &Forecast) -> bool {
    forecast.full_in_seconds <= REACH * forecast.window_seconds
}

/// It will be full within a day. A bulk load into an empty disk does not count.
pub(crate) fn is_filling(disk: &DiskView) -> bool {
    disk.available_bytes < disk.size_bytes / 5 * 2
        && disk.forecast.is_some_and(|it| is_trusted(&it) && it.full_in_seconds <= DAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1 << 30;
    const HOUR: u64 = 3600;

    /// The state of a disk of 1,000 GB every `step` seconds, given its use at each time.
    fn watch(seconds: u64, step: u64, used: impl Fn(u64) -> u64) -> Vec<DiskView> {
        watch_backup(seconds, step, |_| false, used)
    }

    /// The same with the times of backups.
    fn watch_backup(seconds: u64, step: u64, backup: impl Fn(u64) -> bool, used: impl Fn(u64) -> u64) -> Vec<DiskView> {
        let mut trend = DiskTrend::default();
        let view = |second| {
            let space = Space { size: 1000 * GB, available: 1000 * GB - used(second) };
            let forecast = trend.record(Instant(second * 1000), space, backup(second));
            assert!(trend.samples.len() < 100);
            DiskView {
                volume: String::new(),
                host: None,
                size_bytes: space.size,
                available_bytes: space.available,
                forecast,
            }
        };
        (0..=seconds / step).map(|index| index * step).map(view).collect()
    }

    #[test]
    fn steady_growth_is_forecast_exactly_and_reported_a_day_ahead() {
        let states = watch(29 * DAY, 600, |second| 700 * GB + 10 * GB * second / DAY);
        for (index, state) in (0..).zip(&states).skip(2) {
            let left = 30 * DAY - index * 600;
            assert!(state.forecast.unwrap().full_in_seconds.abs_diff(left) < 10, "{state:?}");
            assert!(left == DAY || !is_filling(state), "{state:?}");
        }
        assert!(is_filling(watch(30 * DAY - HOUR, 600, |second| 700 * GB + 10 * GB * second / DAY).last().unwrap()));
    }

    #[test]
    fn a_runaway_is_reported_after_a_quiet_day_and_a_cleanup() {
        let used = |second: u64| if second < HOUR { 990 * GB } else { 700 * GB + GB * second.saturating_sub(DAY) / 10 };
        let last = watch(DAY + 600, 5, used).pop().unwrap();
        assert!(is_filling(&last) && last.forecast.unwrap().full_in_seconds.abs_diff(2400) < 5, "{last:?}");
    }

    #[test]
    fn a_backup_to_the_same_disk_is_not_reported() {
        let used = |second: u64| 600 * GB + GB * second / DAY + 200 * GB * (second.clamp(HOUR, 2 * HOUR) - HOUR) / HOUR;
        assert!(watch(3 * HOUR, 5, used).iter().any(is_filling));
        assert_eq!(
            watch_backup(3 * HOUR, 5, |second| (HOUR..2 * HOUR).contains(&second), used).into_iter().find(is_filling),
            None
        );
    }

    #[test]
    fn backups_are_a_trend_only_over_days() {
        let every = |period: u64, seconds: u64| {
            let used = |second: u64| 480 * GB + 60 * GB * second.div_ceil(period);
            watch_backup(seconds, 600, |second| second % period == 600, used)
        };
        assert_eq!(every(HOUR, 8 * HOUR).into_iter().find(is_filling), None);
        assert!(is_filling(every(DAY, 7 * DAY + HOUR).last().unwrap()));
    }

    #[test]
    fn steps_cycles_and_loads_into_an_empty_disk_are_not_reported() {
        let step = watch(2 * HOUR, 5, |second| if second < HOUR { 700 * GB } else { 950 * GB });
        assert!(step.iter().all(|state| state.forecast.is_none()));
        let backups = watch(30 * DAY, 600, |second| 700 * GB + second % (7 * DAY) / DAY * 30 * GB);
        let load = watch(500, 5, |second| second * GB);
        assert_eq!(backups.iter().chain(&load).find(|state| is_filling(state)), None);
    }
}
