//! Figures that background checks measure for the REST API, which must not wait for a disk.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::rest::{DiskView, Vitals};
use pgha_host::clock;

use super::disk_trend::{DiskTrend, Space};
use super::table_counters::TableCounters;

/// A file system that has not been measured for this long is no longer this member's.
const OUTDATED: Millis = Millis::from_secs(180);

/// The history of a file system, and its last measurement with the time.
#[derive(Debug, Default)]
struct Volume {
    trend: DiskTrend,
    last: Option<(Instant, DiskView)>,
}

/// The latest figures.
#[derive(Debug, Default)]
pub(crate) struct Measurements {
    activity: Mutex<Vitals>,
    disks: Mutex<BTreeMap<String, Volume>>,
    failovers: AtomicU64,
    newest_backup: Mutex<Option<Timestamp>>,
    table_counters: Mutex<TableCounters>,
}

impl Measurements {
    pub(crate) fn vitals(&self) -> Vitals {
        Vitals { disks: self.disks(), ..self.activity.lock().unwrap_or_else(PoisonError::into_inner).clone() }
    }

    /// Sets all vitals but the disks.
    pub(crate) fn set_activity(&self, vitals: Vitals) {
        *self.activity.lock().unwrap_or_else(PoisonError::into_inner) = vitals;
    }

    pub(crate) fn disks(&self) -> Vec<DiskView> {
        let (disks, now) = (self.disks.lock().unwrap_or_else(PoisonError::into_inner), clock::now());
        let measured = disks.values().filter_map(|volume| volume.last.as_ref());
        measured.filter(|(at, _)| now.since(*at) < OUTDATED).map(|(_, view)| view.clone()).collect()
    }

    pub(crate) fn record_space(&self, volume: &str, space: Space, is_backing_up: bool) {
        self.record(volume.to_owned(), None, space, is_backing_up);
    }

    pub(crate) fn record_repository(&self, number: u32, host: String, space: Space, is_backing_up: bool) {
        self.record(format!("repo{number}"), Some(host), space, is_backing_up);
    }

    /// Only the primary reports the repositories. Their histories stay, in case this member leads again.
    pub(crate) fn withdraw_repositories(&self) {
        for volume in self.disks.lock().unwrap_or_else(PoisonError::into_inner).values_mut() {
            volume.last.take_if(|(_, view)| view.host.is_some());
        }
    }

    fn record(&self, volume: String, host: Option<String>, space: Space, is_backing_up: bool) {
        let (mut disks, now) = (self.disks.lock().unwrap_or_else(PoisonError::into_inner), clock::now());
        let known = disks.entry(volume.clone()).or_default();
        let forecast = known.trend.record(now, space, is_backing_up);
        let view = DiskView { volume, host, size_bytes: space.size, available_bytes: space.available, forecast };
        known.last = Some((now, view));
    }

    pub(crate) fn table_counters(&self) -> MutexGuard<'_, TableCounters> {
        self.table_counters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When the newest backup ended, as of this member's last check as the primary.
    pub(crate) fn newest_backup(&self) -> Option<Timestamp> {
        *self.newest_backup.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_newest_backup(&self, ended: Option<Timestamp>) {
        *self.newest_backup.lock().unwrap_or_else(PoisonError::into_inner) = ended;
    }

    /// The automatic failovers to this member since the agent started.
    pub(crate) fn failovers(&self) -> u64 {
        self.failovers.load(Ordering::Relaxed)
    }

    pub(crate) fn count_failover(&self) {
        self.failovers.fetch_add(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_former_primary_reports_only_its_own_disks() {
        let (measurements, space) = (Measurements::default(), Space { size: 2, available: 1 });
        let volumes = || measurements.disks().into_iter().map(|it| it.volume).collect::<Vec<_>>();
        measurements.record_space("data", space, false);
        measurements.record_repository(3, "db3".to_owned(), space, false);
        assert_eq!(volumes(), ["data", "repo3"]);
        measurements.withdraw_repositories();
        assert_eq!(volumes(), ["data"]);
    }
}
