//! Keeps a copy from filling the member's disks: an estimate before the restore, and a floor during it.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nix::sys::statvfs::statvfs;
use pgha_core::config::Config;
use pgha_core::restore::{Cause, Refusal, Route};
use pgha_postgres::datadir::external;
use pgha_postgres::process::scratch;
use pgha_postgres::system::directory::size;

use super::layout;

const MIB: u64 = 1 << 20;

/// Restartpoints recycle replayed WAL at about this size (the default `max_wal_size`).
const KEPT_WAL: u64 = 1024 * MIB;

/// What a copy needs on one file system.
#[derive(Debug)]
pub(crate) struct Room {
    pub(crate) directory: PathBuf,
    pub(crate) needed: u64,
    pub(crate) available: u64,
}

/// The free space of a directory's file system, and how much of it must stay free.
pub(crate) fn free_and_floor(config: &Config, directory: &Path) -> anyhow::Result<(u64, u64)> {
    let stat = statvfs(directory).with_context(|| format!("cannot get the free space in {}", directory.display()))?;
    let default = (stat.blocks() * stat.fragment_size() / 20).clamp(256 * MIB, 10 * 1024 * MIB);
    Ok((stat.blocks_available() * stat.fragment_size(), config.restore.min_free_bytes.unwrap_or(default)))
}

/// The file system with the least room to spare. The member's own tablespaces tell how the backup is distributed.
/// `skipped` bytes of the backup are not restored.
pub(super) fn tightest(config: &Config, route: &Route, skipped: u64, in_place: bool) -> anyhow::Result<Room> {
    let (own, copy) = (&config.postgres.data_dir, layout::data(config));
    let home = own.parent().unwrap_or(own).to_path_buf();
    let mut rest = route.backup.database_bytes.saturating_sub(skipped);
    // Each part: where it goes, its size, and the space that the copy can reuse there.
    let mut parts = Vec::new();
    for (_, directory) in scratch::tablespace_links(own) {
        let used = size(&directory);
        parts.push((directory, used.min(rest), if in_place { used } else { 0 }));
        rest = rest.saturating_sub(used);
    }
    let wal = external::wal::home(config.postgres.wal_dir.as_deref(), &[own]).unwrap_or_else(|| home.clone());
    parts.push((home, rest, size(&copy) + if in_place { size(own) } else { 0 }));
    parts.push((wal, route.wal_bytes.min(KEPT_WAL), 0));
    let mut rooms = BTreeMap::new();
    for (directory, needed, reused) in parts {
        let (free, floor) = free_and_floor(config, &directory)?;
        let device = directory.metadata()?.dev();
        let room = rooms.entry(device).or_insert(Room { directory, needed: 0, available: free.saturating_sub(floor) });
        room.needed += needed;
        room.available += reused;
    }
    rooms.into_values().min_by_key(|room| i128::from(room.available) - i128::from(room.needed)).context("no disk")
}

impl Room {
    pub(crate) fn check(&self, config: &Config) -> anyhow::Result<()> {
        if self.needed <= self.available {
            return Ok(());
        }
        let (free, floor) = free_and_floor(config, &self.directory)?;
        let message = format!(
            "there is too little room on {}: the copy needs {} MiB in {}, where {} MiB are free and {} MiB must stay free; \
             free some space, or use another member",
            config.name,
            self.needed.div_ceil(MIB),
            self.directory.display(),
            free / MIB,
            floor / MIB,
        );
        Err(Refusal::new(Cause::NoRoom, message).into())
    }
}

/// A refusal if a file system that the copy writes to is below its floor.
pub(super) fn shortage(config: &Config) -> Option<Refusal> {
    let parts = external::parts(&layout::data(config)).unwrap_or_default();
    shortage_in(config, [layout::root(config)].into_iter().chain(parts))
}

/// The same for a copy in these directories.
pub(crate) fn shortage_in(config: &Config, mut directories: impl Iterator<Item = PathBuf>) -> Option<Refusal> {
    directories.find_map(|directory| {
        let (free, floor) = free_and_floor(config, &directory).ok().filter(|(free, floor)| free < floor)?;
        let (name, directory, free, floor) = (&config.name, directory.display(), free / MIB, floor / MIB);
        let message = format!(
            "the copy on {name} was removed, because only {free} MiB were left in {directory} and {floor} MiB must stay \
             free; free some space, or use another member"
        );
        Some(Refusal::new(Cause::NoRoom, message))
    })
}
