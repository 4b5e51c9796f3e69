//! Where the data of both versions is, and how each is disabled and removed.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use pgha_core::upgrade::{Installation, UpgradeState};
use pgha_host::{data_dir, files};
use pgha_postgres::datadir::external;
use pgha_postgres::system::file::{at, found};
use pgha_postgres::system::syncfs::FileSystems;

pub(super) const CONTROL: &str = "global/pg_control";
/// The name that `pg_upgrade --link` gives to the old control file.
const DISABLED_CONTROL: &str = "global/pg_control.old";
/// The logical slots of the old primary, in the state directory.
pub(super) const SAVED_SLOTS: &str = "upgrade-slots.json";
/// Their copy in the new data directory.
pub(super) const SLOTS: &str = "pgha_upgrade_slots.json";
/// The same two files for the pooler's password lookup.
pub(super) const SAVED_LOOKUP: &str = "upgrade-lookup.json";
pub(super) const LOOKUP: &str = "pgha_upgrade_lookup.json";
/// In the old primary's state directory, until the switch or the end of the upgrade.
pub(super) const SAVED: [&str; 2] = [SAVED_SLOTS, SAVED_LOOKUP];
/// In every new data directory until clients are admitted, because a linked standby may become the primary before that.
pub(super) const FOR_WARM_UP: [&str; 2] = [SLOTS, LOOKUP];
/// In every new data directory until the upgrade is finished.
pub(super) const WARNINGS: &str = "pgha_upgrade_warnings.json";
/// In the primary's new data directory, until the switch.
pub(super) const MANIFEST: &str = "pgha.upgrade-manifest";
/// The name of the bootstrap superuser, in a new data directory.
pub(super) const INSTALL_USER: &str = "pgha.install-user";

pub(super) fn data(installation: &Installation) -> PathBuf {
    data_dir::effective(&installation.data_dir)
}

pub(super) fn disable(old: &Path) -> io::Result<()> {
    let control = old.join(CONTROL);
    fs::rename(&control, old.join(DISABLED_CONTROL)).map_err(at(&control))
}

pub(super) fn enable(old: &Path) -> io::Result<()> {
    let control = old.join(CONTROL);
    if !control.try_exists()? {
        fs::rename(old.join(DISABLED_CONTROL), &control).map_err(at(&control))?;
    }
    files::sync_parent(&control)
}

/// Durably prevents any start of this directory.
pub(super) fn invalidate(dir: &Path) -> io::Result<()> {
    let control = dir.join(CONTROL);
    files::remove(&control).and_then(|()| found(files::sync_parent(&control))).map(drop).map_err(at(&control))
}

/// Durably removes one version's data with the leftovers of its clones. It can be repeated after a crash.
pub(super) fn remove(gone: &Installation, kept: &Installation) -> io::Result<()> {
    let with_leftovers = |dir: PathBuf| [dir.with_added_extension("new"), dir.with_added_extension("old"), dir];
    let kept = with_leftovers(data(kept));
    let link_target = gone.data_dir.canonicalize().ok().filter(|_| gone.data_dir.is_symlink());
    for dir in with_leftovers(data(gone)).iter().filter(|dir| dir.exists()) {
        if kept.iter().any(|kept| kept.starts_with(dir)) {
            return Err(io::Error::other(format!("{} contains the other version's data", dir.display())));
        }
        let remove = || {
            let disks = FileSystems::of(dir)?;
            invalidate(dir)?;
            external::remove_version(dir, &kept.each_ref().map(PathBuf::as_path), gone.identity.version)?;
            // The links are the only record of those parts.
            disks.sync()?;
            // `data_dir::effective` finds the directory by this file.
            let last = dir.join("PG_VERSION");
            for entry in fs::read_dir(dir)? {
                let path = entry?.path();
                if path != last {
                    files::remove(&path)?;
                }
            }
            files::remove(if link_target.as_ref() == Some(dir) { &last } else { dir })?;
            disks.sync()
        };
        remove().map_err(at(dir))?;
    }
    Ok(())
}

/// The new version's directories in the tablespaces of the old one.
pub(super) fn new_tablespaces(state: &UpgradeState) -> io::Result<Vec<PathBuf>> {
    let locations = external::tablespaces::of(&data(&state.from))?;
    Ok(locations.iter().map(|it| it.join(state.to.identity.version.tablespace_directory())).collect())
}

/// Also removes the tablespace directories to which an interrupted conversion has no link yet.
pub(super) fn remove_new(state: &UpgradeState) -> io::Result<()> {
    remove(&state.to, &state.from)?;
    new_tablespaces(state)?.iter().try_for_each(|dir| files::remove(dir).map_err(at(dir)))
}
