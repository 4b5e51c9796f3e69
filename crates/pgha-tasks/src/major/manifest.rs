//! What `pg_upgrade --link` has produced: the relations that a standby has already, and the files that it needs.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use pgha_core::postgres::version::PgVersion;
use pgha_postgres::datadir::own_files::is_own;
use pgha_postgres::system::file::at;
use serde::{Deserialize, Serialize};

use super::layout::{FOR_WARM_UP, WARNINGS};
use super::relations::{Relation, first_file, prefetch};

/// All paths are relative to the data directory.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// Parents come first.
    pub(super) directories: Vec<String>,
    pub(super) linked: Vec<Relation>,
    pub(super) copied: Vec<CopiedFile>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CopiedFile {
    pub(super) path: String,
    pub(super) bytes: u64,
    /// The rest is zeros.
    pub(super) sent: u64,
}

impl Manifest {
    pub(crate) fn of(old_data: &Path, new_data: &Path, from: PgVersion, to: PgVersion) -> io::Result<Self> {
        let metadata = |path: &Path| path.metadata().map_err(at(path));
        let inode = |path: &Path| metadata(path).map(|it| (it.dev(), it.ino()));
        let is_first = |path: &String| first_file(path) == Some(path.as_str());
        let mut old = HashMap::new();
        for path in Listing::of_databases(old_data, from)?.files.into_iter().filter(is_first) {
            old.insert(inode(&old_data.join(&path))?, path);
        }
        let mut new = Listing::default();
        new.add(new_data, "", to)?;
        // Of an unlogged relation, a standby has only the initialization fork.
        let mut omitted: HashSet<&str> = new.files.iter().filter_map(|path| path.strip_suffix("_init")).collect();
        let (mut linked, mut copied) = (Vec::new(), Vec::new());
        for path in new.files.iter().filter(|path| is_first(path)) {
            if let Some(source) = old.remove(&inode(&new_data.join(path))?)
                && omitted.insert(path)
            {
                linked.push(Relation::of(new_data, source, path.clone())?);
            }
        }
        for path in &new.files {
            if path.ends_with("_init") || first_file(path).is_none_or(|first| !omitted.contains(first)) {
                let file = new_data.join(path);
                let bytes = metadata(&file)?.len();
                let sent = if path.starts_with("pg_wal/") { written(&file, bytes).map_err(at(&file))? } else { bytes };
                copied.push(CopiedFile { path: path.clone(), bytes, sent });
            }
        }
        Ok(Self { directories: new.directories, linked, copied })
    }

    /// Spares [`Self::of`] a random read for each relation. It can run beside `pg_upgrade`, and its errors do not matter.
    pub(super) fn prefetch(old_data: &Path, from: PgVersion) {
        let files = Listing::of_databases(old_data, from).unwrap_or_default().files;
        let is_main_fork = |path: &&String| first_file(path).is_some_and(|first| !path[first.len()..].starts_with('_'));
        for path in files.iter().filter(is_main_fork) {
            let _ = prefetch(&old_data.join(path));
        }
    }

    /// What each standby fetches.
    pub(crate) fn copied_bytes(&self) -> u64 {
        self.copied.iter().map(|file| file.sent).sum()
    }

    /// A path that leads out of the data directory, or to another version's part of a tablespace.
    pub(super) fn invalid_path(&self, from: PgVersion, to: PgVersion) -> Option<&String> {
        let copied = self.directories.iter().chain(self.copied.iter().map(|file| &file.path)).map(|path| (path, to));
        let mut all = copied.chain(self.linked.iter().flat_map(|it| [(&it.old, from), (&it.new, to)]));
        let escapes = |path: &str| path.split('/').any(|part| matches!(part, "" | "." | ".."));
        all.find(|(path, version)| escapes(path) || is_foreign(path, *version)).map(|(path, _)| path)
    }
}

/// The part of a data directory that is the same on all members.
#[derive(Default)]
pub(super) struct Listing {
    directories: Vec<String>,
    pub(super) files: Vec<String>,
}

impl Listing {
    pub(super) fn of_databases(data: &Path, version: PgVersion) -> io::Result<Self> {
        let mut listing = Self::default();
        ["base/", "pg_tblspc/"].iter().try_for_each(|prefix| listing.add(data, prefix, version))?;
        Ok(listing)
    }

    fn add(&mut self, data: &Path, prefix: &str, version: PgVersion) -> io::Result<()> {
        let directory = data.join(prefix);
        for entry in fs::read_dir(&directory).map_err(at(&directory))? {
            let entry = entry?;
            let (name, kind) = (entry.file_name(), entry.file_type()?);
            let path = format!("{prefix}{}", name.to_string_lossy());
            let is_directory = kind.is_dir() || kind.is_symlink() && entry.path().is_dir();
            let is_shared = match prefix {
                "" if is_directory => !is_own(&name, true),
                "" => ["PG_VERSION", WARNINGS].iter().chain(&FOR_WARM_UP).any(|it| name == *it),
                "pg_replslot/" | "pg_wal/archive_status/" => false,
                _ => name != "pg_internal.init" && name != "pgsql_tmp" && !is_foreign(&path, version),
            };
            if is_shared && is_directory {
                self.directories.push(path.clone());
                self.add(data, &format!("{path}/"), version)?;
            } else if is_shared {
                self.files.push(path);
            }
        }
        Ok(())
    }
}

fn is_foreign(path: &str, version: PgVersion) -> bool {
    let in_tablespace = path.strip_prefix("pg_tblspc/").and_then(|rest| rest.split('/').nth(1));
    in_tablespace.is_some_and(|name| !version.is_tablespace_directory(name))
}

/// The end of the last page that is not all zeros.
fn written(path: &Path, mut end: u64) -> io::Result<u64> {
    const ZEROS: &[u8; 8192] = &[0; 8192];
    let (file, mut page) = (File::open(path)?, *ZEROS);
    while let Some(start) = end.checked_sub(page.len() as u64) {
        file.read_exact_at(&mut page, start)?;
        if page != *ZEROS {
            break;
        }
        end = start;
    }
    Ok(end)
}
