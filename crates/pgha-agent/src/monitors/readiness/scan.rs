//! Walks a data directory the way `pg_rewind`, `pg_basebackup` and pgBackRest do, and finds what they would fail on.
//!
//! An ordinary file costs one `statx`. Files that disappear during the walk are ignored, as those programs ignore them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{AccessFlags, access, geteuid};
use pgha_core::postgres::version::PgVersion;
use pgha_postgres::datadir::own_files;

use super::obstacle::{Blocks, Obstacle};

/// The key of the data directory itself in [`Scan::bytes`].
pub(super) const DATA: &str = ".";

/// The key of the WAL there.
pub(super) const WAL: &str = "pg_wal";

/// The longest name, and link target, in the tar stream of a base backup (`tarCreateHeader`).
const TAR_NAME: usize = 99;

/// Directories whose contents are never copied (`excludeDirContents` in `basebackup.c` and `filemap.c`).
const EXCLUDED: [&str; 7] =
    ["pg_dynshmem", "pg_notify", "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat_tmp", "pg_subtrans"];

/// PostgreSQL needs these to start or to checkpoint. Most are empty, so cleanup jobs remove them.
const REQUIRED: [&str; 13] = [
    "PG_VERSION",
    "global/pg_control",
    "pg_commit_ts",
    "pg_logical/mappings",
    "pg_logical/snapshots",
    "pg_multixact/members",
    "pg_multixact/offsets",
    "pg_notify",
    "pg_replslot",
    "pg_snapshots",
    "pg_subtrans",
    "pg_tblspc",
    "pg_twophase",
];

/// How many obstacles with the same effect are kept: one `chown -R` can create thousands.
const OF_A_KIND: usize = 3;

/// How far to walk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// The entries of the data directory itself, which is where operators leave files.
    TopLevel,
    /// Everything, including `pg_wal` and tablespaces.
    Full,
}

/// The result of one walk.
#[derive(Debug, Default)]
pub(super) struct Scan {
    pub(super) obstacles: Vec<Obstacle>,
    /// The disk space that a copy needs for [`DATA`], [`WAL`] and each tablespace directory.
    pub(super) bytes: BTreeMap<String, u64>,
    /// The number of entries.
    pub(super) files: u64,
}

impl Scan {
    /// Finds nothing if there is no data in `data_dir`.
    pub(super) fn of(data_dir: &Path, depth: Depth, version: PgVersion) -> Self {
        if matches!(data_dir.join("global").try_exists(), Ok(false)) {
            return Self::default();
        }
        let root = Entry {
            path: data_dir.to_owned(),
            part: DATA.to_owned(),
            level: 0,
            tar_name: Some(0),
            is_own: false,
            is_excluded: false,
        };
        let mut walk = Walk {
            data_dir,
            version,
            real: fs::canonicalize(data_dir).unwrap_or_else(|_| data_dir.to_owned()),
            uid: geteuid().as_raw(),
            followed: BTreeSet::new(),
            pending: Vec::new(),
            scan: Self::default(),
        };
        walk.start_conditions(&root);
        walk.directory(root);
        while let Some(directory) = walk.pending.pop() {
            if depth == Depth::Full || directory.level == 0 {
                walk.list(&directory);
            }
        }
        walk.scan
    }

    /// The first obstacle to a job.
    pub(super) fn blocking(&self, job: impl Fn(Blocks) -> bool) -> Option<&Obstacle> {
        self.obstacles.iter().find(|obstacle| job(obstacle.blocks))
    }
}

/// A file or directory, and how the programs treat it.
#[derive(Debug, Clone)]
struct Entry {
    path: PathBuf,
    /// Its key in [`Scan::bytes`].
    part: String,
    /// 0 for the data directory.
    level: usize,
    /// The length of its name in a base backup; `None` if a base backup leaves it out.
    tar_name: Option<usize>,
    /// It is moved aside during a rewind; see [`own_files`].
    is_own: bool,
    /// `pg_rewind` lists it, but does not read it.
    is_excluded: bool,
}

impl Entry {
    fn child(&self, name: &OsStr, is_directory: bool, version: PgVersion) -> Self {
        let named = |names: &[&str]| names.iter().any(|known| name == *known);
        let is_temporary = name.as_bytes().starts_with(b"pgsql_tmp");
        let is_excluded = self.is_excluded || is_temporary || self.level == 0 && named(&EXCLUDED);
        let is_wal = self.level == 0 && name == WAL;
        // Of a tablespace's directory, a base backup takes only the subdirectory of this version.
        let is_beside =
            self.level > 0 && self.tar_name == Some(0) && !version.is_tablespace_directory(&name.to_string_lossy());
        let in_backup = self.tar_name.filter(|_| !is_excluded && !is_wal && !is_beside);
        Self {
            path: self.path.join(name),
            part: if is_wal { WAL.to_owned() } else { self.part.clone() },
            level: self.level + 1,
            tar_name: in_backup.map(|length| length + usize::from(length > 0) + name.len()),
            is_own: self.is_own || self.level == 0 && own_files::is_own(name, is_directory),
            is_excluded,
        }
    }

    /// The effect of being unreadable.
    fn as_source(&self) -> Blocks {
        Blocks { rewind_source: true, clone_source: self.tar_name.is_some(), ..Blocks::default() }
    }
}

struct Walk<'a> {
    data_dir: &'a Path,
    version: PgVersion,
    /// The same without symbolic links.
    real: PathBuf,
    uid: u32,
    /// Targets of links that were followed.
    followed: BTreeSet<PathBuf>,
    pending: Vec<Entry>,
    scan: Scan,
}

impl Walk<'_> {
    fn report(&mut self, entry: &Entry, problem: impl Into<String>, blocks: Blocks) {
        let is_deep = entry.level > 1;
        let alike = self.scan.obstacles.iter().filter(|known| (known.blocks, known.is_deep) == (blocks, is_deep));
        if alike.count() < OF_A_KIND {
            self.scan.obstacles.push(Obstacle { path: entry.path.clone(), problem: problem.into(), blocks, is_deep });
        }
    }

    /// What a running server tolerates and the next start does not (`checkDataDir`).
    fn start_conditions(&mut self, root: &Entry) {
        let Ok(metadata) = fs::metadata(&root.path) else { return };
        // pg_rewind starts the server for crash recovery.
        let blocks = Blocks { rewind_target: true, ..Blocks::default() };
        if metadata.uid() != self.uid {
            self.report(root, "is not owned by the user that runs PostgreSQL, which refuses to start", blocks);
        } else if metadata.mode() & 0o027 != 0 {
            let mode = metadata.mode() & 0o777;
            self.report(root, format!("has mode {mode:04o}, and PostgreSQL starts only with 0700 or 0750"), blocks);
        }
        let path = root.path.join("recovery.conf");
        if path.exists() {
            let blocks = Blocks { rewind_source: true, clone_source: true, ..blocks };
            self.report(
                &Entry { path, ..root.clone() },
                "is obsolete, and PostgreSQL refuses to start with it",
                blocks,
            );
        }
        // `pg_upgrade` has renamed the control file, so that this directory cannot start. An operator must not put it back.
        let is_upgraded = root.path.join("global/pg_control.old").exists();
        for name in REQUIRED.into_iter().filter(|_| !is_upgraded) {
            let path = root.path.join(name);
            if matches!(path.try_exists(), Ok(false)) {
                // A clone of this member would lack it, too.
                let blocks = Blocks { rewind_source: true, clone_source: true, ..Blocks::default() };
                self.report(&Entry { path, ..root.clone() }, "is missing, and PostgreSQL needs it", blocks);
            }
        }
    }

    fn list(&mut self, directory: &Entry) {
        let listing = match fs::read_dir(&directory.path) {
            Ok(listing) => listing,
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => return self.report(directory, format!("cannot be listed: {error}"), directory.as_source()),
        };
        let has_tablespaces = directory.level == 1 && directory.path.ends_with("pg_tblspc");
        let (mut bytes, mut unlogged) = (0, 0);
        for found in listing.map_while(Result::ok) {
            self.scan.files += 1;
            let name = found.file_name();
            let metadata = found.metadata();
            // Nearly all files are forks of relations, and the pause between scans depends on what they cost.
            if let Ok(metadata) = &metadata
                && directory.level > 0
                && directory.tar_name.is_some_and(|length| length > 0 && length + name.len() < TAR_NAME)
                && matches!(name.as_bytes(), [b'0'..=b'9', .., b'0'..=b'9' | b'm'])
                && name.is_ascii()
                && self.is_plain(metadata)
            {
                bytes += size(metadata);
                continue;
            }
            let entry = directory.child(&name, metadata.as_ref().is_ok_and(Metadata::is_dir), self.version);
            let metadata = match metadata {
                Ok(metadata) => metadata,
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => {
                    self.report(&entry, format!("cannot be examined: {error}"), entry.as_source());
                    continue;
                }
            };
            if metadata.is_symlink() {
                self.link(entry, has_tablespaces);
                continue;
            }
            self.name(&entry, &name);
            if metadata.is_dir() {
                self.directory(entry);
                continue;
            }
            self.file(&entry, &metadata);
            if entry.tar_name.is_some() || entry.part == WAL {
                bytes += size(&metadata);
                let relation = name.to_str().and_then(|name| name.strip_suffix("_init"));
                unlogged += relation.map_or(0, |relation| relation_size(&directory.path, relation));
            }
        }
        // A base backup leaves out the contents of unlogged relations.
        *self.scan.bytes.entry(directory.part.clone()).or_default() += u64::saturating_sub(bytes, unlogged);
    }

    /// A regular file that PostgreSQL owns, and can read and write.
    fn is_plain(&self, metadata: &Metadata) -> bool {
        metadata.is_file() && metadata.uid() == self.uid && metadata.mode() & 0o600 == 0o600
    }

    fn name(&mut self, entry: &Entry, name: &OsStr) {
        if entry.tar_name.is_some_and(|length| length > TAR_NAME) {
            let problem = format!("has a path of more than {TAR_NAME} bytes, which a base backup cannot store");
            self.report(entry, problem, Blocks { clone_source: true, ..Blocks::default() });
        }
        if name.to_str().is_none() && !entry.is_excluded {
            let blocks = Blocks { rewind_source: true, ..Blocks::default() };
            self.report(entry, "has a name that is not valid UTF-8, which pg_rewind cannot request", blocks);
        }
    }

    fn directory(&mut self, entry: Entry) {
        // A directory cannot be moved aside without write permission; its contents move with it.
        let as_target = Blocks { rewind_target: !entry.is_own || entry.level == 1, removal: true, ..Blocks::default() };
        if let Some(why) = denied(&entry.path, AccessFlags::R_OK | AccessFlags::X_OK) {
            let blocks = Blocks { rewind_source: true, clone_source: entry.tar_name.is_some(), ..as_target };
            return self.report(&entry, format!("is a directory that postgres cannot read ({why})"), blocks);
        }
        // A file system that is read-only for the agent has the findings `disk_broken` and `directory_closed`.
        if let Some(why) = denied(&entry.path, AccessFlags::W_OK).filter(|why| *why != Errno::EROFS.desc()) {
            self.report(&entry, format!("is a directory that postgres cannot write to ({why})"), as_target);
        }
        self.pending.push(entry);
    }

    fn file(&mut self, entry: &Entry, metadata: &Metadata) {
        if entry.is_excluded {
            return;
        }
        if !metadata.is_file() {
            let problem = "is a socket, FIFO or device, on which pg_rewind fails or hangs";
            return self.report(entry, problem, Blocks { rewind_source: true, ..Blocks::default() });
        }
        // At the top level the kernel is asked anyway: the mode does not show an immutable configuration file.
        if entry.level > 1 && self.is_plain(metadata) {
            return;
        }
        let unwritable = denied(&entry.path, AccessFlags::W_OK);
        let unwritable = unwritable.filter(|why| !entry.is_own && *why != Errno::EROFS.desc());
        if let Some(why) = denied(&entry.path, AccessFlags::R_OK) {
            let blocks = Blocks { rewind_target: unwritable.is_some(), ..entry.as_source() };
            self.report(entry, format!("cannot be read by postgres ({why})"), blocks);
        } else if let Some(why) = unwritable {
            let blocks = Blocks { rewind_target: true, ..Blocks::default() };
            self.report(entry, format!("cannot be written by postgres ({why}), so pg_rewind would fail"), blocks);
        }
    }

    /// A base backup skips links other than `pg_wal` and tablespaces. `pg_rewind` follows them on the source, and so does
    /// pgBackRest.
    fn link(&mut self, entry: Entry, is_tablespace: bool) {
        let Ok(written) = fs::read_link(&entry.path) else { return };
        let (target, metadata) = match fs::canonicalize(&entry.path).and_then(|it| Ok((fs::metadata(&it)?, it))) {
            Ok((metadata, target)) => (target, metadata),
            Err(_) if !entry.path.is_symlink() => return,
            Err(error) => {
                let is_fatal = error.kind() != ErrorKind::NotFound || !entry.is_own;
                let problem = format!("is a symbolic link to {}, which cannot be followed: {error}", written.display());
                return self.report(&entry, problem, Blocks { rewind_source: is_fatal, ..Blocks::default() });
            }
        };
        if is_tablespace {
            if written.as_os_str().len() > TAR_NAME {
                let problem =
                    format!("links to a path of more than {TAR_NAME} bytes, which a base backup cannot store");
                self.report(&entry, problem, Blocks { clone_source: true, ..Blocks::default() });
            }
            let part = written.display().to_string();
            return self.directory(Entry { path: target, part, tar_name: Some(0), ..entry });
        }
        if entry.path == self.data_dir.join(WAL) {
            return self.directory(entry);
        }
        if target.starts_with(&self.real) || self.real.starts_with(&target) {
            let problem = "is a symbolic link into the data directory or to a parent of it, which pgBackRest refuses";
            let is_loop = entry.path.ancestors().skip(1).any(|above| above.canonicalize().is_ok_and(|it| it == target));
            let is_data = !entry.is_own && entry.tar_name.is_some();
            let blocks =
                Blocks { rewind_target: is_data, rewind_source: is_loop, clone_source: is_data, removal: false };
            return self.report(&entry, problem, blocks);
        }
        if !entry.is_own && entry.tar_name.is_some() {
            let blocks = Blocks { rewind_target: true, clone_source: true, ..Blocks::default() };
            return self.report(&entry, "is a symbolic link, which a clone would silently leave out", blocks);
        }
        let entry = Entry { tar_name: None, is_own: true, ..entry };
        if !metadata.is_dir() {
            self.file(&entry, &metadata);
        } else if let Some(why) = denied(&target, AccessFlags::R_OK | AccessFlags::X_OK) {
            self.report(&entry, format!("links to a directory that postgres cannot read ({why})"), entry.as_source());
        } else if self.followed.insert(target) {
            self.pending.push(entry);
        }
    }
}

/// Why this access is denied; `None` if it is allowed, or the file is gone.
fn denied(path: &Path, mode: AccessFlags) -> Option<&'static str> {
    access(path, mode).err().filter(|errno| *errno != Errno::ENOENT).map(Errno::desc)
}

/// Sparse and compressed files count with the space that they occupy.
fn size(metadata: &Metadata) -> u64 {
    metadata.len().min(metadata.blocks() * 512)
}

/// The size of a relation's main fork.
fn relation_size(directory: &Path, relation: &str) -> u64 {
    let later = (1..=u32::MAX).map(|segment| format!("{relation}.{segment}"));
    let segments = std::iter::once(relation.to_owned()).chain(later);
    segments.map_while(|name| fs::metadata(directory.join(name)).ok()).map(|metadata| size(&metadata)).sum()
}
