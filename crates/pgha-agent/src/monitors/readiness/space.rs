//! Whether the disks have the space that a rewind or a clone needs.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

use super::scan::{DATA, WAL};

/// A file system with too little free space.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Shortage {
    /// A directory on it.
    pub(super) directory: PathBuf,
    pub(super) needed: u64,
    pub(super) free: u64,
}

/// For a clone of data with these sizes, which is made next to the old data. It takes little of the source's WAL.
pub(super) fn for_clone(data_dir: &Path, source: &BTreeMap<String, u64>) -> Option<Shortage> {
    shortage(data_dir, source.iter().filter(|(part, _)| *part != WAL).map(|(part, bytes)| (part, i128::from(*bytes))))
}

/// For a rewind, which makes the data directory as large as the source's, including its WAL.
pub(super) fn for_rewind(
    data_dir: &Path,
    own: &BTreeMap<String, u64>,
    source: &BTreeMap<String, u64>,
) -> Option<Shortage> {
    let added = source.iter().map(|(part, bytes)| (part, i128::from(*bytes)));
    shortage(data_dir, added.chain(own.iter().map(|(part, bytes)| (part, -i128::from(*bytes)))))
}

/// Adds up the growth of the parts that share a file system.
fn shortage<'a>(data_dir: &Path, growth: impl Iterator<Item = (&'a String, i128)>) -> Option<Shortage> {
    let mut by_device = BTreeMap::new();
    for (part, bytes) in growth {
        // The keys of tablespaces are absolute paths.
        let path = if part == DATA { data_dir.to_owned() } else { data_dir.join(part) };
        if let Some((directory, metadata)) = path.ancestors().find_map(|it| Some((it, it.metadata().ok()?))) {
            by_device.entry(metadata.dev()).or_insert((directory.to_owned(), 0)).1 += bytes;
        }
    }
    by_device.into_values().find_map(|(directory, needed)| {
        let (needed, disk) = (u64::try_from(needed).ok()?, statvfs(&directory).ok()?);
        let free = disk.blocks_available().saturating_mul(disk.fragment_size());
        (free < needed).then_some(Shortage { directory, needed, free })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clone_needs_space_for_everything_and_a_rewind_for_the_growth() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("not-yet-there");
        let sizes = |data: u64, wal: u64| BTreeMap::from([(DATA.to_owned(), data), (WAL.to_owned(), wal)]);
        let huge = 1 << 60;
        assert_eq!(for_clone(&data_dir, &sizes(1, huge)), None);
        assert_eq!(for_clone(&data_dir, &sizes(huge, 0)).unwrap().directory, dir.path());
        assert_eq!(for_rewind(&data_dir, &sizes(huge, 0), &sizes(huge, 1)), None);
        assert_eq!(for_rewind(&data_dir, &sizes(huge, 0), &sizes(huge, huge)).unwrap().needed, huge);
    }
}
