//! The limits that the data directory and the other members impose on settings such as `max_connections`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use nix::sys::statvfs::statvfs;
use pgha_core::postgres::parameters::Refusal;
use pgha_core::postgres::parameters::value::parse_int;
use pgha_core::types::name::SlotName;

use crate::postgres::datadir::slots;

#[derive(Debug, Clone, Default)]
pub(crate) struct Bounds {
    /// A standby does not replay with less than its primary had.
    pub(crate) least: BTreeMap<&'static str, u64>,
    /// A primary does not run with more than its standbys have.
    pub(super) most: BTreeMap<String, u64>,
    /// Logical slots of a primary: with a lower `wal_level` than they need it does not start (`RestoreSlotFromDisk`).
    pub(super) logical: BTreeSet<SlotName>,
    /// The size of the file system of `pg_wal`, in bytes; 0 if it is unknown.
    pub(super) wal_disk: u64,
    /// A primary retains unarchived WAL by itself.
    pub(super) is_standby: bool,
}

impl Bounds {
    pub(crate) fn of_primary(most: BTreeMap<String, u64>, data_dir: &Path) -> Self {
        Self {
            most,
            logical: slots::logical(data_dir),
            is_standby: false,
            ..Self::of_standby(BTreeMap::new(), data_dir)
        }
    }

    pub(crate) fn of_standby(mut least: BTreeMap<&'static str, u64>, data_dir: &Path) -> Self {
        least.insert("max_replication_slots", slots::count(data_dir));
        let wal_disk = statvfs(&data_dir.join("pg_wal")).map_or(0, |disk| disk.blocks() * disk.fragment_size());
        Self { least, wal_disk, is_standby: true, ..Self::default() }
    }

    /// Why a start would fail with this value.
    pub(crate) fn refuse(&self, name: &str, value: &str) -> Option<Refusal> {
        if name == "wal_level" && !self.logical.is_empty() && !value.eq_ignore_ascii_case(LOGICAL) {
            let why = format!("`{value}` is too low for the logical slots on this member: {}", listed(&self.logical));
            return Some(Refusal::Start(why));
        }
        let least = *self.least.get(name)?;
        let is_less = parse_int(value, None).is_ok_and(|value| u64::try_from(value).is_ok_and(|value| value < least));
        is_less.then(|| {
            Refusal::Start(format!("`{value}` is less than the {least} that this member's data directory requires"))
        })
    }
}

/// The `wal_level` that has everything in it.
pub(super) const LOGICAL: &str = "logical";

pub(super) fn listed(slots: &BTreeSet<SlotName>) -> String {
    slots.iter().map(SlotName::as_str).collect::<Vec<_>>().join(", ")
}
