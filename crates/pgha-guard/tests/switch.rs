//! Runs the guard against processes that look like a postmaster, and checks which of them it kills, and when.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on says where")]

use std::fs;
use std::io::Write as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use pgha_core::lease::Lease;
use pgha_core::lease::timing::Timing;
use pgha_core::types::name::Epoch;
use pgha_core::types::time::{Instant, Millis};
use pgha_host::fence_record::FenceRecord;
use pgha_host::lease_file::LeaseFile;
use pgha_host::postmaster::Postmaster;
use pgha_host::{cgroup, clock, heartbeat};
use serde::Serialize;
use tempfile::TempDir;

/// A member's directories, and what runs on them.
struct Member {
    dir: TempDir,
    postmaster: Child,
    guard: Child,
    /// The other end of the guard's standard error. It is full and never read, like that of a hung journald.
    _journal: UnixStream,
}

impl Member {
    /// A postmaster, a standby or not, and whatever `before` says about its lease; then the guard.
    fn new(standby: bool, before: impl FnOnce(&LeaseFile, Option<Postmaster>)) -> Self {
        Self::with(Command::new("sleep").arg("600"), standby, before)
    }

    /// The same with a process of one's own.
    fn with(process: &mut Command, standby: bool, before: impl FnOnce(&LeaseFile, Option<Postmaster>)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (data, run) = (dir.path().join("data"), dir.path().join("run"));
        fs::create_dir(&data).unwrap();
        fs::create_dir(&run).unwrap();
        let postmaster = process.current_dir(&data).spawn().unwrap();
        fs::write(data.join("postmaster.pid"), format!("{}\n", postmaster.id())).unwrap();
        if standby {
            fs::write(data.join("standby.signal"), "").unwrap();
        }
        before(&LeaseFile::in_dir(&run), Postmaster::find(&data));
        let config = dir.path().join("agent.toml");
        let (data, run) = (data.display(), run.display());
        let text = format!(
            "cluster = \"main\"\nname = \"db1\"\nrun_dir = \"{run}\"\n[zookeeper]\nhosts = [\"127.0.0.1:1\"]\n\
             [rest]\nadvertise = \"127.0.0.1:2\"\n[postgres]\nadvertise = \"127.0.0.1:3\"\ndata_dir = \"{data}\"\n"
        );
        fs::write(&config, text).unwrap();
        let (mut log, journal) = UnixStream::pair().unwrap();
        log.set_nonblocking(true).unwrap();
        while log.write_all(b"\n").is_ok() {}
        log.set_nonblocking(false).unwrap();
        let guard = Command::new(env!("CARGO_BIN_EXE_pgha-guard"))
            .arg("--config")
            .arg(&config)
            .stderr(Stdio::from(OwnedFd::from(log)))
            .spawn()
            .unwrap();
        Self { dir, postmaster, guard, _journal: journal }
    }

    fn run_dir(&self) -> PathBuf {
        self.dir.path().join("run")
    }

    fn lease_file(&self) -> LeaseFile {
        LeaseFile::in_dir(&self.run_dir())
    }

    /// Whether the postmaster is dead within `patience`.
    fn dies_within(&mut self, patience: Duration) -> bool {
        let begun = std::time::Instant::now();
        while begun.elapsed() < patience {
            if self.postmaster.try_wait().unwrap().is_some() {
                return true;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        false
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        for child in [&mut self.guard, &mut self.postmaster] {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// What the guard goes by.
#[derive(Serialize)]
struct Record {
    lease: Lease,
    fence_at: Instant,
    postmaster: Option<Postmaster>,
}

/// A lease that has to be fenced that much later.
fn lease(left: Millis, postmaster: Option<Postmaster>) -> Record {
    let now = clock::now();
    Record { lease: Lease::taken(Epoch(7), now, &Timing::default()), fence_at: now + left, postmaster }
}

/// The same as an agent of another version may write it.
fn foreign(record: &Record) -> serde_json::Value {
    let mut value = serde_json::to_value(record).unwrap();
    value["electorate"] = serde_json::json!([["whom this guard does not know", null], 7]);
    value["addresses"] = serde_json::json!("of another type");
    value["lease"]["counted_from"] = serde_json::json!({ "promised": [true] });
    value["lease"]["later"] = serde_json::json!({});
    value
}

const LONG: Millis = Millis(600_000);
/// More than a busy machine needs.
const SOON: Duration = Duration::from_secs(20);
/// How late a guard may be on a busy machine; on hosts it runs in real time.
const IN_TIME: Millis = Millis(3000);
/// Several looks of the guard.
const A_WHILE: Duration = Duration::from_millis(2500);

#[test]
fn a_lease_that_holds_is_left_alone_and_one_that_ends_is_not() {
    let mut member = Member::new(false, |file, postmaster| file.write(&lease(LONG, postmaster)).unwrap());
    assert!(!member.dies_within(A_WHILE));
    assert!(heartbeat::is_alive(&member.run_dir()));

    let record = lease(Millis(3000), None);
    member.lease_file().write(&record).unwrap();
    assert!(member.dies_within(SOON));
    let late = clock::now().since(record.fence_at);
    assert!(clock::now() >= record.fence_at && late < IN_TIME, "{late:?}");

    // The guard writes its record after the kill.
    let fence = loop {
        if let Some(fence) = FenceRecord::read(&member.run_dir(), clock::now()) {
            break fence;
        }
        assert!(clock::now().since(record.fence_at).duration() < SOON, "the guard did not record the fence");
        std::thread::sleep(Duration::from_millis(10));
    };
    assert_eq!(fence.why, "the lease of epoch 7 was not renewed in time");
}

/// SIGQUIT is not enough for one that is stopped, or that takes it for something else.
#[test]
fn who_does_not_listen_is_killed_all_the_same() {
    let mut deaf = Command::new("sh");
    deaf.args(["-c", "trap '' QUIT; while :; do sleep 1 & wait; done"]);
    let mut member = Member::with(&mut deaf, false, |file, it| file.write(&lease(Millis(1500), it)).unwrap());
    let mut stopped = Member::new(false, |file, it| file.write(&lease(Millis(1500), it)).unwrap());
    let pid = nix::unistd::Pid::from_raw(stopped.postmaster.id().cast_signed());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGSTOP).unwrap();
    assert!(member.dies_within(SOON) && stopped.dies_within(SOON));
}

#[test]
fn a_lease_of_another_boot_is_over() {
    let mut member = Member::new(false, |file, it| {
        let mut record = lease(LONG, it);
        record.lease.sent = record.lease.sent + LONG;
        file.write(&record).unwrap();
    });
    assert!(member.dies_within(SOON));
}

#[test]
fn a_guard_is_alive_until_it_is_not() {
    let mut member = Member::new(true, |_, _| {});
    let begun = std::time::Instant::now();
    while !heartbeat::is_alive(&member.run_dir()) {
        assert!(begun.elapsed() < SOON);
        std::thread::sleep(Duration::from_millis(10));
    }
    member.guard.kill().unwrap();
    member.guard.wait().unwrap();
    assert!(!heartbeat::is_alive(&member.run_dir()), "its process is gone");
    // As the file of a host that was started anew would look.
    heartbeat::give(&member.run_dir(), clock::now() + LONG).unwrap();
    assert!(!heartbeat::is_alive(&member.run_dir()));
}

#[test]
fn a_postmaster_whose_directory_does_not_say_so_dies_with_its_lease() {
    let mut member = Member::new(false, |file, postmaster| file.write(&lease(Millis(1500), postmaster)).unwrap());
    fs::remove_file(member.dir.path().join("data/postmaster.pid")).unwrap();
    assert!(member.dies_within(SOON));
}

#[test]
fn without_a_lease_only_a_standby_may_run() {
    let mut standby = Member::new(true, |_, _| {});
    let mut primary = Member::new(false, |_, _| {});
    assert!(primary.dies_within(SOON));
    assert!(!standby.dies_within(A_WHILE));
    // Promoted by somebody who has no lease.
    fs::remove_file(standby.dir.path().join("data/standby.signal")).unwrap();
    assert!(standby.dies_within(SOON));
}

#[test]
fn a_lease_that_cannot_be_read_is_none() {
    let mut member = Member::new(true, |_, _| {});
    fs::write(member.run_dir().join("lease.json"), "{\"lease\":").unwrap();
    assert!(member.dies_within(SOON));
}

#[test]
fn a_lease_that_cannot_be_read_any_more_counts_until_its_end() {
    let mut member = Member::new(false, |file, it| file.write(&lease(Millis(8000), it)).unwrap());
    while !heartbeat::is_alive(&member.run_dir()) {
        std::thread::sleep(Duration::from_millis(10));
    }
    fs::write(member.run_dir().join("lease.json"), "{\"lease\":").unwrap();
    assert!(!member.dies_within(A_WHILE));
    assert!(member.dies_within(SOON));
}

#[test]
fn a_lease_of_another_version_is_guarded_by_its_numbers() {
    let mut member = Member::new(false, |file, it| file.write(&foreign(&lease(LONG, it))).unwrap());
    assert!(!member.dies_within(A_WHILE));
    let record = lease(Millis(1500), None);
    member.lease_file().write(&foreign(&record)).unwrap();
    assert!(member.dies_within(SOON));
    assert!(clock::now() >= record.fence_at);
}

/// A data directory that does not answer, as one on a disk that hangs: here a pipe in the place of its `postmaster.pid`.
#[test]
fn a_disk_that_hangs_does_not_keep_the_guard_from_the_lease() {
    let mut member = Member::new(false, |_, _| {});
    assert!(member.dies_within(SOON), "it ran without a lease");
    let pid_file = member.dir.path().join("data/postmaster.pid");
    fs::remove_file(&pid_file).unwrap();
    nix::unistd::mkfifo(&pid_file, nix::sys::stat::Mode::S_IRUSR | nix::sys::stat::Mode::S_IWUSR).unwrap();
    // The look at the directory hangs from here on, and nobody counts on this guard.
    let begun = std::time::Instant::now();
    while heartbeat::is_alive(&member.run_dir()) {
        assert!(begun.elapsed() < SOON, "a guard that hangs shows a sign of life");
        std::thread::sleep(Duration::from_millis(50));
    }
    let elsewhere = tempfile::tempdir().unwrap();
    let mut next = Command::new("sleep").arg("600").current_dir(elsewhere.path()).spawn().unwrap();
    fs::write(elsewhere.path().join("postmaster.pid"), format!("{}\n", next.id())).unwrap();
    let postmaster = Postmaster::find(elsewhere.path()).unwrap();
    member.lease_file().write(&lease(Millis(1500), Some(postmaster))).unwrap();
    let begun = std::time::Instant::now();
    while next.try_wait().unwrap().is_none() {
        assert!(begun.elapsed() < SOON, "the lease is over and the guard waits for a disk");
        std::thread::sleep(Duration::from_millis(20));
    }
    // Lets the look end.
    fs::write(&pid_file, "").unwrap();
}

#[test]
fn another_process_with_the_number_of_a_postmaster_is_left_alone() {
    let mut member = Member::new(true, |_, _| {});
    let mut other = Command::new("sleep").arg("600").current_dir("/").spawn().unwrap();
    fs::write(member.dir.path().join("data/postmaster.pid"), format!("{}\n", other.id())).unwrap();
    member.lease_file().write(&lease(Millis(200), None)).unwrap();
    assert!(!member.dies_within(A_WHILE));
    assert!(other.try_wait().unwrap().is_none());
    other.kill().unwrap();
    other.wait().unwrap();
}

/// A cgroup with the name of PostgreSQL's unit. Creating one needs root.
struct Unit(PathBuf);

impl Unit {
    fn new() -> Self {
        let mount = cgroup::MOUNTS.iter().map(PathBuf::from).find(|it| it.join("cgroup.controllers").exists()).unwrap();
        let directory = mount.join("pgha-guard-test").join(UNIT).join(cgroup::CHILD);
        fs::create_dir_all(&directory).unwrap();
        // A test that was killed may have left it frozen.
        fs::write(directory.join("cgroup.freeze"), "0").unwrap();
        Self(directory)
    }

    fn is_frozen(&self) -> bool {
        fs::read_to_string(self.0.join("cgroup.events")).unwrap().contains("frozen 1")
    }

    fn await_frozen(&self, frozen: bool) {
        let begun = std::time::Instant::now();
        while self.is_frozen() != frozen {
            assert!(begun.elapsed() < SOON, "frozen is not {frozen}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Unit {
    fn drop(&mut self) {
        let _ = self.0.ancestors().take(3).try_for_each(fs::remove_dir);
    }
}

const UNIT: &str = "pgha-postgres.service";

/// Writes a lease that allows a freeze of this length.
fn write_resumable(member: &Member, left: Millis, frozen: Millis, thaw: bool) {
    let record = lease(left, Postmaster::find(&member.dir.path().join("data")));
    let mut value = serde_json::to_value(&record).unwrap();
    (value["kill_at"], value["thaw"]) = ((record.fence_at + frozen).0.into(), thaw.into());
    member.lease_file().write(&value).unwrap();
}

#[test]
fn a_frozen_server_runs_again_only_with_a_lease_and_the_agents_consent() {
    let unit = Unit::new();
    let mut member = Member::new(false, |file, postmaster| file.write(&lease(LONG, postmaster)).unwrap());
    fs::write(unit.0.join("cgroup.procs"), member.postmaster.id().to_string()).unwrap();
    for (left, thaw) in [(Millis(0), true), (LONG, false)] {
        write_resumable(&member, left, LONG, thaw);
        unit.await_frozen(true);
        assert!(!member.dies_within(A_WHILE) && unit.is_frozen());
    }
    write_resumable(&member, LONG, LONG, true);
    unit.await_frozen(false);

    write_resumable(&member, Millis(0), LONG, false);
    unit.await_frozen(true);
    write_resumable(&member, Millis(0), Millis(0), false);
    assert!(member.dies_within(SOON));
    assert_eq!(member.postmaster.wait().unwrap().signal(), Some(9), "it must not run to handle SIGQUIT");
}

#[test]
fn a_server_that_cannot_be_frozen_is_killed() {
    let mut member = Member::new(false, |file, postmaster| file.write(&lease(LONG, postmaster)).unwrap());
    write_resumable(&member, Millis(0), LONG, false);
    assert!(member.dies_within(SOON));
}
