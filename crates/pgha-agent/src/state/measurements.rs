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

/// The latest figures.
#[derive(Debug, Default)]
pub(crate) struct Measurements {
    activity: Mutex<Vitals>,
    /// By volume: its history, and when it was last measured.
    disks: Mutex<BTreeMap<String, (DiskTrend, Instant, DiskView)>>,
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
        disks.values().filter(|(_, at, _)| now.since(*at) < OUTDATED).map(|(_, _, view)| view.clone()).collect()
    }

    pub(crate) fn record_space(&self, volume: &str, space: Space, is_backing_up: bool) {
        let (mut disks, now) = (self.disks.lock().unwrap_or_else(PoisonError::into_inner), clock::now());
        let mut trend = disks.remove(volume).map(|(trend, ..)| trend).unwrap_or_default();
        let forecast = trend.record(now, space, is_backing_up);
        let view =
            DiskView { volume: volume.to_owned(), size_bytes: space.size, available_bytes: space.available, forecast };
        disks.insert(volume.to_owned(), (trend, now, view));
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
