//! A scratch server: PostgreSQL on a copy of the data, as a child of this process, beside the member's own server.
//!
//! It is described like a member's, by a [`Config`] with the copy's data directory and socket directory.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;
use pgha_core::config::Config;
use tokio::process::{Child, Command};

use super::environment::Environment;
use super::library;
use crate::datadir::line;
use crate::system::file::found;
use crate::system::wait::Wait;

/// Its `pg_hba.conf`. A user who can reach the socket can also read the data files.
pub const HBA: &str = "local all all trust\n";

/// How long a killed process may take to exit, for example because it waits for the disk.
pub const EXIT: Duration = Duration::from_secs(20);

/// Settings that keep it small and away from everything else.
const ISOLATION: [(&str, &str); 9] = [
    ("archive_mode", "off"),
    ("autovacuum", "off"),
    ("huge_pages", "off"),
    ("lc_messages", "C"),
    ("listen_addresses", ""),
    // With it, the library omits data values too.
    ("log_min_error_statement", "panic"),
    ("max_logical_replication_workers", "0"),
    ("shared_buffers", "128MB"),
    ("unix_socket_permissions", "0700"),
];

/// The lines of its configuration. Later settings override earlier ones, and those that isolate it override all.
pub fn configuration<'a>(server: &Config, settings: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let (port, socket) = (server.postgres.port.to_string(), format!("\"{}\"", server.postgres.socket_dir.display()));
    let mut all: BTreeMap<&str, &str> = BTreeMap::new();
    for (name, value) in settings.chain(ISOLATION) {
        all.insert(name, value);
    }
    all.extend([("port", &*port), ("unix_socket_directories", &*socket)]);
    line::lines(&all)
}

/// Starts it, with the configuration in its data directory unless `config_file` is given.
pub fn spawn(server: &Config, config_file: Option<&Path>, log: &Path) -> anyhow::Result<Child> {
    let data = &server.postgres.data_dir;
    let mut command = Command::new(server.postgres.bin_dir.join("postgres"));
    command.arg("-D").arg(data).args(config_file.map(|file| format!("--config_file={}", file.display())));
    command.envs(Environment::read(server)?.variables);
    command.envs(library::for_copy(server)).env("LC_MESSAGES", "C").env_remove("NOTIFY_SOCKET").current_dir(data);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(log)?);
    command.spawn().context("cannot start PostgreSQL for the copy")
}

/// Whether it accepts connections, by the last line of `postmaster.pid`.
pub fn is_open(data_dir: &Path) -> bool {
    fs::read_to_string(data_dir.join("postmaster.pid")).is_ok_and(|text| text.trim_end().ends_with("\nready"))
}

/// Waits until a server that has just been started accepts connections; `false` if it exits instead.
pub async fn opens(data_dir: &Path, child: &mut Child) -> io::Result<bool> {
    while !is_open(data_dir) {
        if child.try_wait()?.is_some() {
            return Ok(false);
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(true)
}

/// Ends the processes of these programs that work below `root`. They can outlive their parents.
pub async fn end_processes(config: &Config, root: &Path, programs: &[&str]) -> anyhow::Result<()> {
    let root = root.canonicalize().unwrap_or_else(|_| root.to_owned());
    let (begun, wait) = (Instant::now(), Wait::up_to(EXIT, Duration::from_millis(50)));
    let of_copy = |process: fs::DirEntry| {
        let pid = Pid::from_raw(process.file_name().to_str()?.parse().ok()?);
        fs::read_link(process.path().join("cwd")).ok().filter(|cwd| cwd.starts_with(&root))?;
        let name = fs::read_to_string(process.path().join("comm")).ok()?;
        // An immediate shutdown releases the shared memory.
        let may_quit = name.trim() == "postgres" && begun.elapsed() < EXIT / 2;
        programs.contains(&name.trim()).then_some((pid, if may_quit { Signal::SIGQUIT } else { Signal::SIGKILL }))
    };
    loop {
        let processes: Vec<_> = fs::read_dir("/proc")?.flatten().filter_map(of_copy).collect();
        if processes.is_empty() {
            return Ok(());
        }
        for (pid, signal) in processes {
            // It may have exited meanwhile.
            let _ = signal::kill(pid, signal);
        }
        ensure!(wait.again().await, "the processes in {} on {} do not exit", root.display(), config.name);
    }
}

/// The tablespace links of a data directory, with their targets.
pub fn tablespace_links(data_dir: &Path) -> Vec<(PathBuf, PathBuf)> {
    let entries = data_dir.join("pg_tblspc").read_dir().into_iter().flatten().flatten();
    entries.filter_map(|entry| Some((entry.path(), fs::read_link(entry.path()).ok()?))).collect()
}

/// Forbids or allows new tablespace links in the copy.
///
/// Replaying `CREATE TABLESPACE` links to the path in the WAL, which the member itself uses. The copy would then write
/// to the member's files, so that record must fail.
pub fn lock_tablespaces(data_dir: &Path, is_locked: bool) -> io::Result<()> {
    let mode = Permissions::from_mode(if is_locked { 0o500 } else { 0o700 });
    found(fs::set_permissions(data_dir.join("pg_tblspc"), mode)).map(drop)
}

/// The last bytes of a file; empty if it cannot be read.
pub fn tail(path: &Path, bytes: u64) -> String {
    let mut content = Vec::new();
    let _ = File::open(path).and_then(|mut file| {
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(bytes)))?;
        file.read_to_end(&mut content)
    });
    String::from_utf8_lossy(&content).into_owned()
}
