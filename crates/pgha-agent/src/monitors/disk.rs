//! Checks that the disk of the data directory accepts writes, and measures the free space of all disks with data. Each
//! runs on a thread of its own, which may hang with a disk.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use nix::sys::statvfs::statvfs;
use pgha_core::config::{Archive, Config};
use pgha_core::observation::Disk;
use pgha_core::types::time::{Instant, Millis};
use pgha_host::clock;
use pgha_host::threads;
use pgha_postgres::archive::backup_lock;
use pgha_postgres::datadir::external::tablespaces;

use crate::state::disk_trend::Space;
use crate::state::measurements::Measurements;

/// Between two tries while all is well: each is a write that the disk has to take.
const NORMAL_INTERVAL: Duration = Duration::from_secs(5);
/// Between two writes after a failure. Free space is always checked this often, because that needs no disk I/O.
const FAST_INTERVAL: Duration = Duration::from_millis(500);
/// How long the other file systems' figures wait for that of a tablespace.
const TABLESPACE_TIMEOUT: Duration = Duration::from_secs(1);
/// The test data: too large for a file system to store in the inode.
static CONTENT: [u8; 64 << 10] = [0x5A; 64 << 10];

/// The probe.
#[derive(Debug, Clone)]
pub(crate) struct DiskProbe {
    state: Arc<Mutex<State>>,
    timeout: Millis,
}

#[derive(Debug, Default)]
struct State {
    /// A write that has not come back.
    pending: Option<Instant>,
    found: Disk,
}

impl DiskProbe {
    /// Starts the probe. A write that takes longer than `ttl` means that the disk is hung.
    pub(crate) fn begin(config: &Config, measurements: Arc<Measurements>) -> io::Result<Self> {
        let state = Arc::new(Mutex::new(State::default()));
        let probe = Self { state: state.clone(), timeout: config.timing().ttl };
        let data_dir = config.postgres.data_dir.clone();
        let lock = match &config.archive {
            Some(Archive::Pgbackrest { config, .. }) => backup_lock::path(config),
            Some(Archive::Directory { .. }) | None => None,
        };
        let measured = data_dir.clone();
        // A tablespace that hangs must neither count as a hung data disk nor stop the probe.
        threads::spawn("space", move || {
            let mut gauge = TablespaceGauge::default();
            loop {
                // A repository on this host may share the file system.
                let is_backing_up = lock.as_deref().is_some_and(backup_lock::is_held);
                for (volume, space) in disk_space(&measured, &mut gauge) {
                    measurements.record_space(&volume, space, is_backing_up);
                }
                std::thread::sleep(NORMAL_INTERVAL);
            }
        })?;
        threads::spawn("disk", move || {
            let set = |pending, found: Option<Disk>| {
                let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
                state.pending = pending;
                state.found = found.unwrap_or(state.found);
            };
            let mut last = Disk::Sound;
            loop {
                set(Some(clock::now()), None);
                let found = look(&data_dir);
                let watched: Vec<PathBuf> = places(&data_dir).collect();
                // One failure is none: a query that fills the disk with temporary files fails, and they are gone.
                set(None, Some(if found == last { found } else { Disk::Sound }));
                last = found;
                std::thread::sleep(FAST_INTERVAL);
                let tried = std::time::Instant::now();
                while found == Disk::Sound && tried.elapsed() < NORMAL_INTERVAL {
                    // A file system on the network may not answer this, either.
                    set(Some(clock::now()), None);
                    let has_room = has_room(&watched);
                    set(None, None);
                    if !has_room {
                        break;
                    }
                    std::thread::sleep(FAST_INTERVAL);
                }
            }
        })?;
        Ok(probe)
    }

    /// The last result.
    pub(crate) fn state(&self, now: Instant) -> Disk {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        match state.pending {
            Some(since) if now.since(since) >= self.timeout => Disk::Hung,
            _ => state.found,
        }
    }
}

fn look(data_dir: &Path) -> Disk {
    let mut found = places(data_dir).filter_map(|dir| place_beside(&dir)).map(|place| of(try_write(&place)));
    found.find(|found| *found != Disk::Sound).unwrap_or_default()
}

/// The data directory, and `pg_wal` where that is elsewhere: on a disk of its own, perhaps.
fn places(data_dir: &Path) -> impl Iterator<Item = PathBuf> {
    let wal = std::fs::canonicalize(data_dir.join("pg_wal")).ok();
    let inside = |wal: &PathBuf| std::fs::canonicalize(data_dir).is_ok_and(|data| wal.starts_with(data));
    [Some(data_dir.to_path_buf()), wal.filter(|wal| !inside(wal))].into_iter().flatten()
}

/// Whether the file system reports enough free space for a test write. Quotas do not show here.
fn has_room(places: &[PathBuf]) -> bool {
    places.iter().all(|dir| space(dir).is_none_or(|space| space.available >= CONTENT.len() as u64))
}

/// Measures each tablespace on a thread of its own, and holds the measurements that have not returned yet.
#[derive(Debug, Default)]
struct TablespaceGauge(BTreeMap<PathBuf, Receiver<Option<(u64, Space)>>>);

impl TablespaceGauge {
    /// The device and its space. A directory that hangs takes one thread, and delays only the first call.
    fn measure(&mut self, dir: &Path) -> Option<(u64, Space)> {
        let (result, timeout) = if let Some(pending) = self.0.remove(dir) {
            (pending, Duration::ZERO)
        } else {
            let ((sender, result), dir) = (mpsc::channel(), dir.to_owned());
            threads::spawn("tablespace", move || {
                let _ = sender.send(device(&dir).zip(space(&dir)));
            })
            .ok()?;
            (result, TABLESPACE_TIMEOUT)
        };
        let received = result.recv_timeout(timeout);
        if received == Err(RecvTimeoutError::Timeout) {
            self.0.insert(dir.to_owned(), result);
        }
        received.ok()?
    }
}

/// Any other file system with tablespaces is named after the directory of the first.
fn disk_space(data_dir: &Path, gauge: &mut TablespaceGauge) -> Vec<(String, Space)> {
    let mut devices: BTreeSet<_> = places(data_dir).filter_map(|dir| device(&dir)).collect();
    let own = ["data", "wal"].map(str::to_owned).into_iter().zip(places(data_dir));
    let others = tablespaces::of(data_dir).unwrap_or_default().into_iter().filter_map(|dir| {
        let (device, space) = gauge.measure(&dir)?;
        devices.insert(device).then(|| (dir.display().to_string(), space))
    });
    own.filter_map(|(volume, dir)| Some((volume, space(&dir)?))).chain(others).collect()
}

fn device(dir: &Path) -> Option<u64> {
    dir.metadata().ok().map(|it| it.dev())
}

fn space(dir: &Path) -> Option<Space> {
    let disk = statvfs(dir).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.fragment_size());
    let (used, available) = (bytes(disk.blocks().saturating_sub(disk.blocks_free())), bytes(disk.blocks_available()));
    Some(Space { size: used.saturating_add(available), available })
}

/// Where to write: next to the directory, if that is on the same disk. `pg_rewind` fails if a file that it is about to
/// remove disappears, so a file inside is used only while a server is running.
fn place_beside(dir: &Path) -> Option<PathBuf> {
    let parent = dir.parent()?;
    let same_disk = parent.metadata().ok()?.dev() == dir.metadata().ok()?.dev();
    let may_write = nix::unistd::access(parent, nix::unistd::AccessFlags::W_OK).is_ok();
    if same_disk && may_write {
        return Some(parent.join(".pgha.probe"));
    }
    dir.join("postmaster.pid").exists().then(|| dir.join("pgha.probe"))
}

fn try_write(path: &Path) -> io::Result<()> {
    let written = (|| {
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).open(path)?;
        file.write_all(&CONTENT)?;
        file.sync_data()
    })();
    let removed = std::fs::remove_file(path);
    written.and(removed)
}

fn of(tried: io::Result<()>) -> Disk {
    use nix::libc::{EDQUOT, EIO, ENOSPC, EROFS};
    match tried.err().and_then(|error| error.raw_os_error()) {
        Some(ENOSPC | EDQUOT) => Disk::Full,
        Some(EROFS | EIO) => Disk::ReadOnly,
        // Too many open files, no right to write, a directory that was taken away: not the disk's fault.
        _ => Disk::Sound,
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_sound_disk_keeps_nothing_of_the_probe() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        std::fs::create_dir_all(data.join("pg_wal")).unwrap();
        assert_eq!(place_beside(&data), Some(dir.path().join(".pgha.probe")));
        assert_eq!(look(&data), Disk::Sound);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
        assert_eq!(look(&dir.path().join("gone")), Disk::Sound);
    }

    fn measured(data_dir: &Path) -> Vec<(String, Space)> {
        disk_space(data_dir, &mut TablespaceGauge::default())
    }

    fn volumes(data_dir: &Path) -> Vec<String> {
        measured(data_dir).into_iter().map(|(volume, _)| volume).collect()
    }

    #[test]
    fn each_file_system_with_tablespaces_is_measured_once() {
        let dir = tempfile::tempdir().unwrap();
        let (data, missing) = (dir.path().join("data"), dir.path().join("missing"));
        std::fs::create_dir_all(data.join("pg_tblspc")).unwrap();
        let targets = [dir.path(), missing.as_path(), Path::new("/proc"), Path::new("/proc/self")];
        for (oid, target) in targets.into_iter().enumerate() {
            std::os::unix::fs::symlink(target, data.join(format!("pg_tblspc/{oid}"))).unwrap();
        }
        assert_eq!(volumes(&data), ["data", "/proc"]);
        assert_eq!(measured(&data)[1].1, Space { size: 0, available: 0 });
    }

    #[test]
    #[ignore = "needs root and /dev/fuse: cargo xtask test --long slow"]
    fn a_tablespace_that_hangs_leaves_the_other_figures() {
        let fuse = OpenOptions::new().read(true).write(true).open("/dev/fuse").unwrap();
        let dir = tempfile::tempdir().unwrap();
        let (data, hung) = (dir.path().join("data"), dir.path().join("hung"));
        std::fs::create_dir_all(data.join("pg_tblspc")).unwrap();
        std::fs::create_dir(&hung).unwrap();
        std::os::unix::fs::symlink(&hung, data.join("pg_tblspc/1")).unwrap();
        std::os::unix::fs::symlink("/proc", data.join("pg_tblspc/2")).unwrap();
        // No server reads the device, so each request waits until it is closed.
        let mut mount = Command::new("mount");
        mount.args(["-i", "-t", "fuse", "-o", "fd=0,rootmode=40000,user_id=0,group_id=0", "pgha-test"]).arg(&hung);
        assert!(mount.stdin(fuse.try_clone().unwrap()).status().unwrap().success());
        let mut gauge = TablespaceGauge::default();
        let rounds = [disk_space(&data, &mut gauge), disk_space(&data, &mut gauge)];
        drop((mount, fuse));
        nix::mount::umount2(hung.as_path(), nix::mount::MntFlags::MNT_DETACH).unwrap();
        for round in rounds {
            assert_eq!(round.into_iter().map(|(volume, _)| volume).collect::<Vec<_>>(), ["data", "/proc"]);
        }
        assert_eq!(gauge.0.into_keys().collect::<Vec<_>>(), [hung]);
    }

    #[test]
    fn pg_wal_is_measured_only_outside_the_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        assert_eq!(measured(&data), []);
        std::fs::create_dir_all(data.join("pg_wal")).unwrap();
        assert_eq!(volumes(&data), ["data"]);
        assert!(measured(&data).iter().all(|(_, space)| space.size > 0 && space.available <= space.size));
        std::fs::rename(data.join("pg_wal"), dir.path().join("wal")).unwrap();
        std::os::unix::fs::symlink("../wal", data.join("pg_wal")).unwrap();
        assert_eq!(volumes(&data), ["data", "wal"]);
    }

    #[test]
    fn errors_are_told_apart() {
        let of_errno = |errno| of(Err(io::Error::from_raw_os_error(errno)));
        assert_eq!(of_errno(nix::libc::ENOSPC), Disk::Full);
        assert_eq!(of_errno(nix::libc::EDQUOT), Disk::Full);
        assert_eq!(of_errno(nix::libc::EROFS), Disk::ReadOnly);
        assert_eq!(of_errno(nix::libc::EIO), Disk::ReadOnly);
        assert_eq!(of_errno(nix::libc::EMFILE), Disk::Sound);
    }

    #[test]
    fn a_write_that_does_not_come_back_is_a_disk_that_hangs() {
        let state = Arc::new(Mutex::new(State { pending: Some(Instant(100)), found: Disk::Sound }));
        let probe = DiskProbe { state, timeout: Millis(6000) };
        assert_eq!(probe.state(Instant(6099)), Disk::Sound);
        assert_eq!(probe.state(Instant(6100)), Disk::Hung);
    }
}
