//! Builds the hosts' root file system and package repository, cached by a hash of their inputs.

use std::{
    fmt::Write as _,
    fs,
    io::{BufRead, BufReader},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant, UNIX_EPOCH},
};

use nix::sys::stat::{Mode, umask};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{
    apt, cgroup, command,
    error::{Error, Result},
    lock::Lock,
    mount, process,
    release::{self, Debian},
    topology::CACHE,
};

/// What a bare host has beside Debian's packages of priority `important`.
const INCLUDED: [&str; 12] = [
    "ca-certificates",
    "curl",
    "dbus",
    "iproute2",
    "iputils-ping",
    "locales",
    "openssh-server",
    "passwd",
    "procps",
    "sudo",
    "systemd",
    "systemd-sysv",
];
/// The packages that hosts can install, with their dependencies; named as on the default release.
const OFFERED: [&str; 29] = [
    "acl",
    "chrony",
    "dbus",
    "default-jre-headless",
    "haproxy",
    "hatop",
    "jq",
    "keepalived",
    "ldap-utils",
    "libpam-systemd",
    "libpostgresql-jdbc-java",
    "locales",
    "lz4",
    "netcat-openbsd",
    "pgbackrest",
    "pgbouncer",
    "polkitd",
    "postgresql-15",
    "postgresql-15-cron",
    "postgresql-15-pgaudit",
    "postgresql-client-15",
    "postgresql-contrib",
    "prometheus",
    "prometheus-postgres-exporter",
    "rsync",
    "slapd",
    "strace",
    "zookeeper",
    "zstd",
];
/// Large dependencies that Debian 13's hosts have already, because most groups run there and each member would unpack them.
/// The other releases show that the installer needs none of them in advance.
const UNPACKED_ONCE: [&str; 8] = [
    "default-jre-headless",
    "libguava-java",
    "libicu76",
    "libjackson2-databind-java",
    "libjetty9-extra-java",
    "libllvm19",
    "libnetty-java",
    "perl",
];
/// What hosts with Debian testing can install beyond that.
const OFFERED_BY_TESTING: [&str; 8] =
    ["firewalld", "needrestart", "patroni", "python3-kazoo", "rust-coreutils", "sudo-rs", "ufw", "unattended-upgrades"];
/// What the operator of a host without apt has installed, apart from PostgreSQL.
const PREINSTALLED: [&str; 10] = [
    "default-jre-headless",
    "haproxy",
    "keepalived",
    "liblogback-java",
    "libzookeeper-java",
    "nftables",
    "pgbackrest",
    "pgbouncer",
    "polkitd",
    "rpm",
];
/// What makes a bare host one that boots on a machine of its own.
const KERNEL: [&str; 2] = ["initramfs-tools", "linux-image-amd64"];
/// Fast installs: no fsync for each file (the disk is thrown away anyway), no manuals.
const DPKG: [&str; 4] = [
    "force-unsafe-io",
    "path-exclude=/usr/share/man/*",
    "path-exclude=/usr/share/doc/*",
    "path-include=/usr/share/doc/*/copyright",
];
/// Changed whenever the same ingredients are put together in another way.
const FORMAT: &str = "1";
const CUSTOMISE: Hook = Hook { stage: "customize", name: "customise.sh", text: include_str!("../image/customise.sh") };
const PREVIOUS: Hook = Hook { stage: "customize", name: "previous.sh", text: include_str!("../image/previous.sh") };
const MACHINE: Hook = Hook { stage: "essential", name: "machine.sh", text: include_str!("../image/machine.sh") };
/// Java's package needs this directory, which [`DPKG`] excludes.
const MANUALS: Hook =
    Hook { stage: "essential", name: "manuals.sh", text: "#!/bin/sh\nmkdir -p \"$1/usr/share/man/man1\"\n" };
const NO_APT: Hook = Hook { stage: FINISHED, name: "no-apt.sh", text: include_str!("../image/no-apt.sh") };
/// The stage after mmdebstrap, which needs apt to its end.
const FINISHED: &str = "finished";
/// The kind of the virtual machines' image.
const MACHINES: &str = "machine";
/// Apart from the hosts' group: an image may be built while they run.
const GROUP: &str = "/pgha-lab-image";

/// A script that gets the root directory at a stage of the build.
struct Hook {
    stage: &'static str,
    name: &'static str,
    text: &'static str,
}

/// What an image is made of.
struct Recipe {
    /// The cache keeps one image of each kind.
    kind: &'static str,
    release: Debian,
    included: Vec<&'static str>,
    offered: Vec<String>,
    hooks: &'static [Hook],
    /// The day for which the image is valid, if its packages change daily.
    day: Option<u64>,
}

impl Recipe {
    fn containers(release: Debian) -> Self {
        let offered = OFFERED.iter().map(|package| release::with_postgres(package, release.own_postgres())).collect();
        let included = INCLUDED.to_vec();
        let mut recipe = Self { kind: release.codename(), release, included, offered, hooks: &[CUSTOMISE], day: None };
        if release != Debian::Bookworm {
            recipe.offered.push("tzdata-legacy".to_owned());
        }
        match release {
            Debian::Bookworm => {}
            Debian::Trixie => {
                recipe.included.extend(UNPACKED_ONCE);
                recipe.hooks = &[MANUALS, PREVIOUS, CUSTOMISE];
            }
            Debian::NoApt => {
                recipe.included.extend(PREINSTALLED);
                recipe = Self { kind: "noapt", offered: Vec::new(), hooks: &[MANUALS, CUSTOMISE, NO_APT], ..recipe };
            }
            Debian::Testing => {
                recipe.offered.extend(OFFERED_BY_TESTING.map(str::to_owned));
                recipe.day = Some(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / (24 * 60 * 60));
            }
        }
        recipe
    }

    /// The packages are those of the containers' image.
    fn machines() -> Self {
        let included = [&INCLUDED[..], &KERNEL].concat();
        let hooks = &[CUSTOMISE, MACHINE];
        Self { kind: MACHINES, included, offered: Vec::new(), hooks, ..Self::containers(Debian::default()) }
    }

    /// The name of the image: a digest of everything that it is made of.
    fn name(&self) -> String {
        let mut hasher = Sha256::new();
        let scripts: Vec<_> = self.hooks.iter().map(|hook| hook.text).collect();
        let offered: Vec<_> = self.offered.iter().map(String::as_str).collect();
        let platform = [FORMAT, self.release.codename(), std::env::consts::ARCH];
        for part in [&platform, &scripts[..], &self.included, &offered, &DPKG] {
            for text in part {
                hasher.update(text.len().to_le_bytes());
                hasher.update(text);
            }
        }
        if let Some(day) = self.day {
            hasher.update(day.to_le_bytes());
        }
        hasher.finalize()[..8].iter().fold(format!("{}-", self.kind), |mut text, byte| {
            // Writing to a String cannot fail.
            let _ = write!(text, "{byte:02x}");
            text
        })
    }
}

/// A complete image in the cache.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Image {
    dir: PathBuf,
    #[serde(default)]
    pub(crate) release: Debian,
}

impl Image {
    /// Finds the containers' image of the current release, and builds it first if the cache lacks it.
    pub fn ensure() -> Result<Self> {
        Self::ensure_for(release::current())
    }

    /// The same for any release.
    pub(crate) fn ensure_for(release: Debian) -> Result<Self> {
        Self::ensure_by(&Recipe::containers(release))
    }

    /// The same for the image from which virtual machines' disks are made.
    pub fn ensure_for_machines() -> Result<Self> {
        Self::ensure_by(&Recipe::machines())
    }

    fn ensure_by(recipe: &Recipe) -> Result<Self> {
        // What this process and its commands write from here on into the image, and onto hosts, is for all of their users:
        // the caller's umask, for files of their own, may be 077.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        let cache = Path::new(CACHE);
        fs::create_dir_all(cache).map_err(Error::io("creating", cache))?;
        let image = Self { dir: cache.join(recipe.name()), release: recipe.release };
        if image.dir.is_dir() {
            return Ok(image);
        }
        let _lock = Lock::take(&cache.join("lock"), "the image cache")?;
        clean(cache)?;
        if !image.dir.is_dir() {
            image.build(recipe)?;
            cgroup::remove(GROUP)?;
            forget_others(cache, &image.dir, recipe.kind)?;
        }
        Ok(image)
    }

    /// The root file system below every host's own disk.
    pub(crate) fn root(&self) -> PathBuf {
        self.dir.join("root")
    }

    /// The offline package repository.
    pub fn packages(&self) -> PathBuf {
        self.dir.join("packages")
    }

    /// Builds beside the final place and moves there in one step, so that a killed build leaves no half image.
    fn build(&self, recipe: &Recipe) -> Result<()> {
        let started = Instant::now();
        let whose = if recipe.kind == MACHINES { "virtual machines" } else { "hosts" };
        tracing::info!("building the image of Debian {} {whose} (once; about a minute)", recipe.release.name());
        let temporary = self.dir.with_extension("building");
        let (packages, previous) = (temporary.join("packages"), temporary.join("previous"));
        fs::create_dir_all(&packages).map_err(Error::io("creating", &packages))?;
        let apt = apt::settings(recipe.release)?;
        let mut bootstrap = vec!["--variant=important".to_owned(), format!("--include={}", recipe.included.join(","))];
        let (root, mut afterwards) = (temporary.join("root"), Vec::new());
        for hook in recipe.hooks {
            let script = temporary.join(hook.name);
            fs::write(&script, hook.text).map_err(Error::io("writing", &script))?;
            fs::set_permissions(&script, fs::Permissions::from_mode(0o755))
                .map_err(Error::io("making executable", &script))?;
            if hook.stage == FINISHED {
                afterwards.push(script);
            } else {
                bootstrap.push(format!("--{}-hook={}", hook.stage, script.display()));
            }
        }
        bootstrap.extend(DPKG.iter().map(|option| format!("--dpkgopt={option}")));
        bootstrap.extend(apt.options.iter().map(|option| format!("--aptopt={option}")));
        bootstrap.extend([recipe.release.codename().to_owned(), root.display().to_string()]);
        bootstrap.extend(apt.sources);
        follow(
            grouped("mmdebstrap")?
                .args(&bootstrap)
                .env("packages", &packages)
                .env("previous", &previous)
                .env("wanted", recipe.offered.join(" ")),
            started,
        )?;
        for script in afterwards {
            let postgres = recipe.release.own_postgres().to_string();
            command::run(grouped("sh")?.arg(script).arg(&root).env("postgres", postgres))?;
        }

        tracing::info!("indexing the packages ({:.0} s)", started.elapsed().as_secs_f64());
        index(&packages, &[])?;
        // Moved in only now, because an index includes subdirectories.
        if previous.is_dir() {
            index(&previous, &["-o", "APT::FTPArchive::Release::Codename=bookworm"])?;
            fs::rename(&previous, packages.join("previous")).map_err(Error::io("moving", &previous))?;
        }
        // apt reads as its own user.
        for dir in [&temporary, &packages] {
            fs::set_permissions(dir, fs::Permissions::from_mode(0o755)).map_err(Error::io("opening", dir))?;
        }
        nix::unistd::sync();
        fs::rename(&temporary, &self.dir).map_err(Error::io("completing", &self.dir))?;
        tracing::info!("image complete after {:.0} s", started.elapsed().as_secs_f64());
        Ok(())
    }
}

/// Makes a directory of packages a repository.
fn index(dir: &Path, options: &[&str]) -> Result<()> {
    for (kind, name) in [("packages", "Packages"), ("release", "Release")] {
        let index = command::run(grouped("apt-ftparchive")?.args(options).args([kind, "."]).current_dir(dir))?;
        let file = dir.join(name);
        fs::write(&file, index).map_err(Error::io("writing", &file))?;
    }
    Ok(())
}

/// Deletes every image and package.
pub(crate) fn purge() -> Result<()> {
    let cache = Path::new(CACHE);
    if !cache.is_dir() {
        return Ok(());
    }
    let lock = Lock::take(&cache.join("lock"), "the image cache")?;
    clean(cache)?;
    remove(cache)?;
    drop(lock);
    Ok(())
}

/// Ends what a killed build left: processes, mounts, half an image.
fn clean(cache: &Path) -> Result<()> {
    process::end("an abandoned image build", Duration::from_secs(30), |process| process.in_cgroup(GROUP))?;
    cgroup::remove(GROUP)?;
    for entry in entries(cache)? {
        if entry.extension().is_some_and(|kind| kind == "building" || kind == "deleting") {
            remove(&entry)?;
        }
    }
    Ok(())
}

/// Drops images of the same kind and of earlier versions, unless a host still runs on one.
fn forget_others(cache: &Path, current: &Path, kind: &str) -> Result<()> {
    let is_of_kind = |dir: &Path| {
        let name = dir.file_name().unwrap_or_default().to_string_lossy();
        name.split_once('-').is_none_or(|(other, _)| other == kind)
    };
    for entry in entries(cache)? {
        let outdated = entry != current && is_of_kind(&entry) && entry.is_dir();
        if outdated && !mount::in_use(&entry)? {
            let doomed = entry.with_extension("deleting");
            fs::rename(&entry, &doomed).map_err(Error::io("removing", &entry))?;
            remove(&doomed)?;
        }
    }
    Ok(())
}

fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let list = fs::read_dir(dir).map_err(Error::io("reading", dir))?;
    Ok(list.filter_map(|entry| Some(entry.ok()?.path())).collect())
}

/// Never through a mount: below one could be the machine's own /dev.
fn remove(dir: &Path) -> Result<()> {
    mount::release(dir)?;
    fs::remove_dir_all(dir).map_err(Error::io("removing", dir))
}

/// A command that can be found again when the build is killed.
fn grouped(program: &str) -> Result<Command> {
    let mut command = cgroup::command(GROUP, program)?;
    command.stdin(Stdio::null());
    Ok(command)
}

/// Runs mmdebstrap and passes its milestones on.
fn follow(command: &mut Command, started: Instant) -> Result<()> {
    let failed = |source| Error::Io { what: "running mmdebstrap".to_owned(), source };
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().map_err(failed)?;
    let mut seen = String::new();
    if let Some(pipe) = child.stderr.take() {
        for line in BufReader::new(pipe).split(b'\n') {
            let line = line.map_err(failed)?;
            let line = String::from_utf8_lossy(&line);
            if let Some(milestone) = line.strip_prefix("I: ") {
                tracing::info!("{milestone} ({:.0} s)", started.elapsed().as_secs_f64());
            }
            seen.push_str(&line);
            seen.push('\n');
        }
    }
    let code = command::exit_code(child.wait().map_err(failed)?);
    if code == 0 {
        Ok(())
    } else {
        let output = command::Output { code, stdout: String::new(), stderr: seen };
        Err(command::failure("mmdebstrap".to_owned(), &output))
    }
}
