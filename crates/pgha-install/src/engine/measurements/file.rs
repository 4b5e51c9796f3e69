//! The file next to the inventory in which `check` stores its measurements for `status`.

use std::path::{Path, PathBuf};

use crate::output::measurements::SavedMeasurements;

pub(crate) fn path(inventory: &Path) -> PathBuf {
    inventory.with_extension("figures.json")
}

pub(crate) fn save(path: &Path, survey: &SavedMeasurements) -> std::io::Result<()> {
    std::fs::write(path, serde_json::to_string_pretty(survey)? + "\n")
}

/// An unreadable file counts as none: the next `check` replaces it.
pub(crate) fn load(path: &Path) -> Option<SavedMeasurements> {
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}
