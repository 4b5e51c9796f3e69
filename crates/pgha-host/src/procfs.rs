//! Lists processes, and reads their `/proc/PID/stat`.

use std::io::{self, Read as _};
use std::path::Path;

use nix::errno::Errno;
use procfs_core::FromRead as _;
use procfs_core::process::Stat;

/// The IDs of all processes.
pub(crate) fn processes() -> impl Iterator<Item = i32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten();
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

/// Clock ticks in a second, as the kernel tells processes (`USER_HZ`, time(7)).
pub(crate) const TICKS: u64 = 100;

pub(crate) fn stat(pid: i32) -> Option<Stat> {
    read_stat(pid).ok()
}

/// Whether the process does not exist, or exited during the read.
pub(crate) fn is_gone(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound || error.raw_os_error() == Some(Errno::ESRCH as i32)
}

/// Reads a small file. Those in `/proc` report a size of 0, for which `fs::read_to_string` needs six calls of `read`.
pub(crate) fn read(path: impl AsRef<Path>) -> io::Result<String> {
    let mut text = String::with_capacity(1024);
    std::fs::File::open(path)?.take(u64::MAX).read_to_string(&mut text)?;
    Ok(text)
}

/// Reads `/proc/PID/stat`. The error keeps its number, which [`is_gone`] needs.
pub(crate) fn read_stat(pid: i32) -> io::Result<Stat> {
    Stat::from_read(read(format!("/proc/{pid}/stat"))?.as_bytes()).map_err(io::Error::other)
}
