//! The temporary directory of the tests, with copies of the binaries that the user `postgres` can run.
//!
//! That user may have no access to the build directory: home directories have mode 0700 since Debian 12, and so does
//! whatever is created under a umask of 077.

use std::env;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use nix::sys::stat::{Mode, umask};
use nix::unistd::User;
use tempfile::TempDir;

use crate::reaper::{self, Reaper};

const PROGRAMS: [&str; 2] = ["pgha-agent", "pgha-guard"];
/// The name of a socket has at most 107 bytes, of which a member's own directories take the rest.
const LONGEST: usize = 40;

/// One directory serves all worlds of this process; it goes with the last of them.
pub(crate) struct Place {
    dir: TempDir,
    _reaper: Reaper,
}

impl Place {
    pub(crate) fn shared() -> Arc<Self> {
        static SHARED: Mutex<Weak<Place>> = Mutex::new(Weak::new());
        // User `postgres` must be able to read the files and directories that tests create as root.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        shared.upgrade().unwrap_or_else(|| {
            let place = Arc::new(Self::find());
            *shared = Arc::downgrade(&place);
            place
        })
    }

    /// The first directory for temporary files from which user `postgres` can run the programs: that of the caller may be
    /// private, and each may be on a file system from which nothing is run.
    fn find() -> Self {
        let built = built();
        let parents = [env::temp_dir(), "/tmp".into(), "/var/tmp".into()];
        let mut found = parents.iter().filter(|parent| parent.as_os_str().len() <= LONGEST).filter_map(|parent| {
            let dir = tempfile::Builder::new().prefix("pgha-test-").tempdir_in(parent).ok()?;
            let place = Self { _reaper: Reaper::start(dir.path()), dir };
            open(place.dir.path());
            // Not by `fs::copy`: a test that forks meanwhile would hold the program open for writing, and it could not be run.
            let mut install = Command::new("install");
            install.args(["-m", "0755"]).args(PROGRAMS.map(|program| built.join(program))).arg(place.dir.path());
            assert!(install.status().unwrap().success(), "{} lacks a program", built.display());
            let mut try_it = as_postgres(&place.program("pgha-agent"));
            try_it.arg("--version").stdout(Stdio::null()).stderr(Stdio::null());
            try_it.status().is_ok_and(|status| status.success()).then_some(place)
        });
        found.next().unwrap_or_else(|| panic!("user postgres can run no program from any of {parents:?}"))
    }

    pub(crate) fn program(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// A new directory in it.
    pub(crate) fn directory(&self) -> TempDir {
        let dir = tempfile::Builder::new().prefix("").tempdir_in(self.dir.path()).unwrap();
        open(dir.path());
        dir
    }
}

/// Makes a directory readable for all, whatever the umask is.
fn open(directory: &Path) {
    fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).unwrap();
}

/// A program that runs as Postgres' own user, with an environment as systemd would give it.
pub(crate) fn as_postgres(program: &Path) -> Command {
    let user = postgres();
    let mut command = Command::new(program);
    command.uid(user.uid.as_raw()).gid(user.gid.as_raw()).current_dir("/");
    command.env_clear().env("PATH", search_path());
    reaper::mark(&mut command);
    command
}

/// The agent and its `archive_command` find pgBackRest through `PATH`.
pub(crate) fn search_path() -> String {
    let pgbackrest = env::var("PGHA_PGBACKREST_BIN").map(|directory| directory + ":").unwrap_or_default();
    pgbackrest + "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
}

/// Makes a file or a directory that of Postgres' own user.
pub(crate) fn give_to_postgres(path: &Path) {
    let user = postgres();
    chown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw())).unwrap();
}

/// Writes a file that Postgres' own user may read, whatever the umask is.
pub(crate) fn write_for_postgres(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    give_to_postgres(path);
}

fn postgres() -> User {
    User::from_name("postgres").unwrap().expect("the package made it")
}

/// Where the programs of this build are. An agent without systemd starts the guard that is beside it, which a test of this
/// crate alone does not build.
fn built() -> PathBuf {
    if let Some(programs) = env::var_os("PGHA_BIN_DIR") {
        return programs.into();
    }
    let agent = Path::new(env!("CARGO_BIN_EXE_pgha-agent"));
    let beside = agent.parent().unwrap();
    // The directory has the profile's name, but for the profile `dev`.
    let profile = beside.file_name().and_then(OsStr::to_str).map(|it| it.replace("debug", "dev")).unwrap();
    let mut build = Command::new(env!("CARGO"));
    build.args(["build", "--quiet", "--package", "pgha-guard", "--profile", &profile]);
    // It goes beside the agent, also where that was built for a named target, one directory further down.
    build.env_remove("CARGO_BUILD_TARGET").arg("--target-dir").arg(beside.parent().unwrap());
    assert!(build.status().unwrap().success() && beside.join("pgha-guard").exists());
    beside.to_owned()
}
