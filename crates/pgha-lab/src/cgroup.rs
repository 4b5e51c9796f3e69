//! A cgroup for each host, which separates their systemd instances and lets the lab find all its processes.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use crate::{
    command,
    error::{Error, Result},
    metrics::Metrics,
    topology::Node,
};

/// A group whose processes have ended is empty within this time.
const EMPTY: Duration = Duration::from_secs(5);
/// The control group above those of all hosts.
pub(crate) const GROUP: &str = "/pgha-lab";
const MOUNT: &str = "/sys/fs/cgroup";
/// Controllers that a host's systemd may use, where the kernel offers them in the unified hierarchy.
const CONTROLLERS: [&str; 4] = ["cpu", "io", "memory", "pids"];

/// The control group of a host.
pub(crate) fn of(node: &Node) -> String {
    format!("{GROUP}/{}", node.name)
}

/// The hierarchies in which systemd keeps its units: the unified one alone, or both of a hybrid machine.
fn hierarchies() -> Result<Vec<PathBuf>> {
    let mount = Path::new(MOUNT);
    if mount.join("cgroup.controllers").exists() {
        return Ok(vec![mount.to_owned()]);
    }
    let hybrid: Vec<PathBuf> =
        ["systemd", "unified"].iter().map(|name| mount.join(name)).filter(|dir| dir.is_dir()).collect();
    if hybrid.is_empty() {
        Err(Error::Unsupported(format!("no control groups are mounted at {MOUNT}; systemd hosts need them")))
    } else {
        Ok(hybrid)
    }
}

/// The group's directory in each hierarchy.
pub(crate) fn directories(group: &str) -> Result<Vec<PathBuf>> {
    Ok(hierarchies()?.iter().map(|hierarchy| hierarchy.join(group.trim_start_matches('/'))).collect())
}

/// A command that runs in the group (a path such as `/pgha-lab/db1`).
///
/// A shell joins the group before it becomes the program: there is no moment at which the program runs outside of it.
pub(crate) fn command(group: &str, program: &str) -> Result<Command> {
    let joins: Vec<_> = create(group)?.iter().map(|file| format!("echo $$ > {}\n", file.display())).collect();
    let mut shell = Command::new("sh");
    shell.env(command::MARK, "1").args(["-ec", &(joins.concat() + "exec \"$@\""), "sh", program]);
    Ok(shell)
}

/// Makes the group and returns the files that take its processes.
fn create(group: &str) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for hierarchy in hierarchies()? {
        let dir = hierarchy.join(group.trim_start_matches('/'));
        fs::create_dir_all(&dir).map_err(Error::io("creating control group", &dir))?;
        for level in dir.ancestors().skip(1).take_while(|level| level.starts_with(&hierarchy)) {
            offer_controllers(level);
        }
        files.push(dir.join("cgroup.procs"));
    }
    Ok(files)
}

/// Freezes or thaws a group with the cgroup v2 freezer. A group below it that was frozen on its own stays frozen.
pub(crate) fn set_frozen(group: &str, frozen: bool) -> Result<()> {
    let file = directories(group)?.iter().map(|dir| dir.join("cgroup.freeze")).find(|file| file.exists());
    let file = file
        .ok_or_else(|| Error::State(format!("{group} has no freezer: the host is off, or cgroup v2 is not mounted")))?;
    fs::write(&file, if frozen { "1" } else { "0" }).map_err(Error::io("writing", &file))
}

/// Removes the group and those below it; its processes must be gone.
pub(crate) fn remove(group: &str) -> Result<()> {
    ["blkio", "cpu", "memory"].iter().try_for_each(|controller| remove_tree(&v1_directory(controller, group)))?;
    directories(group)?.iter().try_for_each(|dir| remove_tree(dir))
}

/// Where a hybrid machine has a controller, out of the reach of a host's systemd.
fn v1_directory(controller: &str, group: &str) -> PathBuf {
    Path::new(MOUNT).join(controller).join(group.trim_start_matches('/'))
}

/// Gives these processes and their future children the CPU share of one process, unless the hosts have the controller themselves.
pub(crate) fn share_cpu(group: &str, pids: &[i32]) -> Result<()> {
    if !v1_directory("cpu", "/").join("cpu.shares").exists() {
        return Ok(());
    }
    join(&v1_directory("cpu", group), pids)
}

/// Limits a group with these processes to `bytes` more than the memory that it has already, until it is removed.
pub(crate) fn limit_memory(group: &str, pids: &[i32], bytes: u64) -> Result<()> {
    if let [unified] = &directories(group)?[..] {
        let current = unified.join("memory.current");
        let used = fs::read_to_string(&current).map_err(Error::io("reading", &current))?;
        return set(&unified.join("memory.max"), &(used.trim().parse::<u64>().unwrap_or_default() + bytes).to_string());
    }
    let memory = v1_directory("memory", group);
    // Pages stay charged to the previous group.
    join(&memory, pids)?;
    set(&memory.join("memory.limit_in_bytes"), &bytes.to_string())
}

/// The `memory.stat` of a group that [`limit_memory`] has limited.
pub(crate) fn memory_statistics(group: &str) -> Result<Metrics> {
    let file = match &directories(group)?[..] {
        [unified] => unified.join("memory.stat"),
        _ => v1_directory("memory", group).join("memory.stat"),
    };
    Ok(Metrics::parse(&fs::read_to_string(&file).map_err(Error::io("reading", &file))?))
}

/// Limits the reads and bytes per second of a group with these processes. `device` is the `MAJOR:MINOR` of its disk.
pub(crate) fn limit_reads(group: &str, pids: &[i32], device: &str, reads: u64, bytes: u64) -> Result<()> {
    if let [unified] = &directories(group)?[..] {
        return set(&unified.join("io.max"), &format!("{device} riops={reads} rbps={bytes}"));
    }
    let blkio = v1_directory("blkio", group);
    join(&blkio, pids)?;
    set(&blkio.join("blkio.throttle.read_iops_device"), &format!("{device} {reads}"))?;
    set(&blkio.join("blkio.throttle.read_bps_device"), &format!("{device} {bytes}"))
}

fn set(file: &Path, value: &str) -> Result<()> {
    fs::write(file, value).map_err(Error::io("writing", file))
}

fn join(dir: &Path, pids: &[i32]) -> Result<()> {
    fs::create_dir_all(dir).map_err(Error::io("creating control group", dir))?;
    let file = dir.join("cgroup.procs");
    pids.iter().try_for_each(|pid| match fs::write(&file, pid.to_string()) {
        Err(error) if error.raw_os_error() == Some(nix::libc::ESRCH) => Ok(()),
        moved => moved.map_err(Error::io("writing", &file)),
    })
}

fn remove_tree(dir: &Path) -> Result<()> {
    let started = Instant::now();
    loop {
        // A host's systemd may have made another one before it died.
        let Ok(entries) = fs::read_dir(dir) else { return Ok(()) };
        for entry in entries.flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                remove_tree(&entry.path())?;
            }
        }
        match fs::remove_dir(dir) {
            Ok(()) => return Ok(()),
            Err(source) if source.kind() == ErrorKind::NotFound => return Ok(()),
            // The kernel takes an ended process out of its group only after it has become a zombie.
            Err(source) if source.kind() == ErrorKind::ResourceBusy && started.elapsed() < EMPTY => {
                thread::sleep(Duration::from_millis(5));
            }
            Err(source) => return Err(Error::io("removing control group", dir)(source)),
        }
    }
}

/// Limits inside hosts are a convenience of the machine, not a need of the lab: what it does not offer is left out.
fn offer_controllers(dir: &Path) {
    let file = dir.join("cgroup.subtree_control");
    for controller in CONTROLLERS {
        if let Err(why) = fs::write(&file, format!("+{controller}")) {
            tracing::debug!("controller {controller} is not offered in {}: {why}", dir.display());
        }
    }
}
