//! Lists processes, and reads their `/proc/PID/stat`.

use std::io::{self, Read as _};
use std::path::Path;

use nix::errno::Errno;

/// The IDs of all processes.
pub(crate) fn processes() -> impl Iterator<Item = i32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten();
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

/// The fields of `/proc/PID/stat` that are used here.
pub(crate) struct Stat {
    /// Its program is called `postgres`.
    pub(crate) is_postgres: bool,
    pub(crate) state: char,
    pub(crate) is_exiting: bool,
    pub(crate) parent: i32,
    /// In clock ticks.
    pub(crate) used: u64,
    pub(crate) used_by_dead_children: u64,
    pub(crate) started: u64,
}

/// Clock ticks in a second, as the kernel tells processes (`USER_HZ`, time(7)).
pub(crate) const TICKS: u64 = 100;

/// Among the flags of a process (`include/linux/sched.h`).
const PF_EXITING: u64 = 0x4;

pub(crate) fn stat(pid: i32) -> Option<Stat> {
    read_stat(pid).ok()?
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

/// Reads `/proc/PID/stat` (`proc(5)`).
pub(crate) fn read_stat(pid: i32) -> io::Result<Option<Stat>> {
    Ok(parse_stat(&read(format!("/proc/{pid}/stat"))?))
}

/// The name in brackets may hold anything.
fn parse_stat(text: &str) -> Option<Stat> {
    let name_ends = text.rfind(')')?;
    let fields: Vec<&str> = text[name_ends + 1..].split_ascii_whitespace().collect();
    Some(Stat {
        is_postgres: text[..name_ends].ends_with("(postgres"),
        state: fields.first()?.chars().next()?,
        is_exiting: fields.get(6)?.parse::<u64>().ok()? & PF_EXITING != 0,
        parent: fields.get(1)?.parse().ok()?,
        used: fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?,
        used_by_dead_children: fields.get(13)?.parse::<u64>().ok()? + fields.get(14)?.parse::<u64>().ok()?,
        started: fields.get(19)?.parse().ok()?,
    })
}
