//! Directories that the inventory cannot hand over to PostgreSQL.

use std::path::{Component, Path};

/// The installer gives a directory to `postgres` with mode 0700, which would break the host for these and their parents.
const SHARED: [&str; 8] = [
    "/usr/local",
    "/var/log",
    "/var/cache",
    "/var/spool",
    "/var/lib/pgha",
    "/var/lib/pgha-install",
    "/var/lib/pgha-zookeeper",
    "/var/lib/postgresql/15",
];
/// The agent's unit hides these, or they hold no data.
const HIDDEN: [&str; 10] =
    ["/home", "/root", "/run/user", "/tmp", "/var/tmp", "/boot", "/dev", "/etc", "/proc", "/sys"];

/// Data directories, and what a copy makes beside one.
const DATA_DIRS: [&str; 3] =
    ["/var/lib/postgresql/15/pgha", "/var/lib/postgresql/15/pgha.new", "/var/lib/postgresql/15/pgha.old"];

pub(super) fn crosses_data(path: &Path) -> Option<(&'static str, &'static str)> {
    let crosses = DATA_DIRS.iter().any(|data| path.starts_with(data) || Path::new(data).starts_with(path));
    crosses.then_some(("overlaps the data directory", "cloning replaces the data directory: use a path outside it"))
}

/// What is wrong with an absolute path, and what to do. Releases accepted these paths, so it is the preflight that judges them.
pub(crate) fn unfit(path: &Path) -> Option<(&'static str, &'static str)> {
    if path.components().any(|part| part == Component::ParentDir) {
        Some(("contains `..`", "systemd ignores such paths: write it without `..`"))
    } else if SHARED.iter().any(|shared| Path::new(shared).starts_with(path)) {
        Some(("is a system directory", "only `postgres` would have access to it: use a subdirectory"))
    } else if HIDDEN.iter().any(|hidden| path.starts_with(hidden)) {
        Some(("is not available to the agent's systemd unit", "use a directory below /srv, /mnt or /var/lib"))
    } else {
        crosses_data(path)
    }
}
