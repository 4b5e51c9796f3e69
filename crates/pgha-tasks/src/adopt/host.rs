//! The places of an adoption on one host. The names and formats of its state files are released.

use std::path::{Path, PathBuf};

use pgha_commands::Failure;
use pgha_commands::adopt::{Manager, Mark, Server};

use crate::system::files::{self, Access};
use crate::system::program;

/// Has the originals and the marks. `destroy` leaves it alone.
const STATE: &str = "var/lib/pgha-source";
/// The marks that are empty files in [`STATE`].
pub(super) const MARKS: [(Mark, &str); 8] = [
    (Mark::Detached, DETACHED),
    (Mark::Head, HEAD),
    (Mark::Following, FOLLOWING),
    (Mark::Followed, FOLLOWED),
    (Mark::Retired, RETIRED),
    (Mark::Complete, "in-place/complete"),
    (Mark::Returning, "in-place/returning"),
    (Mark::Finished, "in-place/finished"),
];
pub(super) const DETACHED: &str = "detached";
pub(super) const HEAD: &str = "head";
pub(super) const FOLLOWING: &str = "following";
pub(super) const FOLLOWED: &str = "followed";
pub(super) const RETIRED: &str = "retired";
/// Patroni has seen the pause.
pub(super) const PAUSED: &str = "paused";
/// In place, on the head: its timeline at the cutover.
pub(super) const CUTOVER: &str = "in-place/head";
pub(super) const AUTO_CONF: &str = "postgresql.auto.conf";
pub(super) const SIGNAL: &str = "standby.signal";

/// A server, and the host around it.
pub(super) struct Host {
    pub(super) server: Server,
    /// `/`, except in tests.
    pub(super) root: PathBuf,
}

pub(crate) fn state_directory(root: &Path) -> PathBuf {
    root.join(STATE)
}

impl Host {
    pub(super) fn data(&self, name: &str) -> PathBuf {
        self.server.data_dir.join(name)
    }

    pub(super) fn bin(&self, name: &str) -> PathBuf {
        self.server.bin_dir.join(name)
    }

    pub(super) fn state(&self, name: &str) -> PathBuf {
        state_directory(&self.root).join(name)
    }

    pub(super) fn unit_file(&self, name: &str) -> PathBuf {
        self.root.join("etc/systemd/system").join(name)
    }

    /// Has the links of the enabled units.
    pub(super) fn wants(&self) -> PathBuf {
        self.unit_file("multi-user.target.wants")
    }

    pub(super) fn manager(&self) -> Result<&Manager, Failure> {
        self.server.manager.as_ref().ok_or_else(|| Failure::new("this host is not part of the source"))
    }

    pub(super) fn has_patroni(&self) -> bool {
        self.server.manager.as_ref().is_some_and(|manager| manager.patroni_config.is_some())
    }

    /// An adoption to new hosts ignores what an abandoned one in place has left.
    pub(super) fn has(&self, name: &str) -> bool {
        (self.server.link.is_some() || !name.starts_with("in-place/")) && self.state(name).exists()
    }

    pub(super) fn mark(&self, name: &str) -> Result<(), Failure> {
        self.store(name, "")
    }

    pub(super) fn store(&self, name: &str, content: impl AsRef<[u8]>) -> Result<(), Failure> {
        files::put(&self.state(name), content, Access::PRIVATE)
    }

    pub(super) fn forget(&self, names: &[&str]) -> Result<(), Failure> {
        names.iter().try_for_each(|name| files::remove(&self.state(name)))
    }

    /// Whether pgha manages the source's data directory.
    pub(super) fn is_linked(&self) -> bool {
        let target = self.server.link.as_ref().and_then(|link| link.read_link().ok());
        self.server.manager.is_some() && target.is_some_and(|target| target == self.server.data_dir)
    }

    pub(super) fn has_control_file(&self) -> bool {
        self.data("global/pg_control").exists()
    }

    pub(super) fn has_data(&self) -> bool {
        self.has_control_file() || (self.data("PG_VERSION").exists() && self.data("pg_wal").is_dir())
    }

    pub(super) fn systemctl(&self, arguments: &[&str]) -> Result<String, Failure> {
        let result = program::run(program::new(self.root.join("bin/systemctl")).args(arguments));
        result.map_err(|failure| Failure { what: format!("`systemctl {}` failed", arguments.join(" ")), ..failure })
    }
}
