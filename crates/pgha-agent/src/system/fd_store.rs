//! systemd's file descriptor store, which keeps the REST socket and the watchdog open between two agents.
//!
//! The unit sets `FileDescriptorStoreMax=`. Stored descriptors survive a crash, an upgrade and a restart, but not
//! `systemctl stop` (`sd_pid_notify_with_fds(3)`, `systemd.service(5)`).

use std::io;
use std::net::TcpListener;
use std::os::fd::{BorrowedFd, RawFd};

use listenfd::ListenFd;
use sd_notify::NotifyState;

/// Name of the REST port's listener.
pub(crate) const REST: &str = "rest";
/// Name of the kernel watchdog.
pub(crate) const WATCHDOG: &str = "watchdog";

/// The descriptors that the previous agent left with systemd.
#[derive(Debug)]
pub(crate) struct InheritedFds {
    pub(crate) rest: Option<TcpListener>,
    /// Open, with no other owner. Child processes do not inherit it.
    pub(crate) watchdog: Option<RawFd>,
}

/// Call this once, before any other thread exists, because it changes the environment.
pub(crate) fn take() -> InheritedFds {
    let names: Vec<String> =
        sd_notify::listen_fds_with_names().map(|fds| fds.map(|(_, name)| name).collect()).unwrap_or_default();
    let mut fds = ListenFd::from_env();
    let index = |wanted: &str| names.iter().position(|name| name == wanted);
    InheritedFds {
        // A descriptor of another type was not stored by an agent.
        rest: index(REST).and_then(|index| fds.take_tcp_listener(index).ok().flatten()),
        watchdog: index(WATCHDOG).and_then(|index| fds.take_raw_fd(index).ok().flatten()),
    }
}

/// Stores a descriptor with systemd. Without systemd it does nothing.
pub(crate) fn store(name: &str, fd: BorrowedFd<'_>) -> io::Result<()> {
    sd_notify::notify_with_fds(&[NotifyState::FdStore, NotifyState::FdName(name)], &[fd])
}

/// Has systemd close what it keeps under that name.
pub(crate) fn forget(name: &str) {
    let _ = sd_notify::notify(&[NotifyState::FdStoreRemove, NotifyState::FdName(name)]);
}
