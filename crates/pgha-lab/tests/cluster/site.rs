//! The controller's side: the inventory, the programs, and what they print.

use std::{
    env, fs,
    io::{BufRead as _, BufReader, Write as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{Host, Lab, cluster::Cluster, release};
use tempfile::TempDir;
use toml::{Table, Value};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

pub(crate) struct Site<'a> {
    pub(crate) lab: &'a Lab,
    directory: PathBuf,
    /// Removes the directory, unless that is the lab's own.
    _temporary: Option<TempDir>,
    text: String,
    reverts: AtomicBool,
}

/// What a program said, and how it ended.
pub(crate) struct Said {
    pub(crate) code: Option<i32>,
    /// Standard output, then standard error.
    pub(crate) text: String,
}

impl<'a> Site<'a> {
    /// Copies the inventory, so that the secrets of a test do not become those of a demonstration. With `keep`, the
    /// files last as long as the lab.
    pub(crate) fn new(lab: &'a Lab, keep: bool) -> Result<Self> {
        let original = Path::new(REPOSITORY).join(release::current().inventory());
        let mut text = fs::read_to_string(&original).with_context(|| format!("reading {}", original.display()))?;
        if lab.hosts().iter().all(|host| host.address().is_ipv6()) {
            text = text.replace("10.77.0.0/24", "fd77::/64").replace("10.77.0.", "fd77::");
        }
        let temporary = (!keep).then(tempfile::tempdir).transpose()?;
        let directory = match &temporary {
            Some(temporary) => temporary.path().to_owned(),
            None => lab.controller_directory()?,
        };
        let site = Self { lab, directory, _temporary: temporary, text, reverts: AtomicBool::new(false) };
        if !site.inventory().exists() {
            fs::write(site.inventory(), &site.text)?;
        }
        Ok(site)
    }

    /// The installed cluster, with its current passwords.
    pub(crate) fn cluster(&self) -> Result<Cluster<'a>> {
        Ok(Cluster::open(self.lab, &self.secrets())?)
    }

    /// The inventory as it is in the repository.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn inventory(&self) -> PathBuf {
        self.file("lab.toml")
    }

    pub(crate) fn secrets(&self) -> PathBuf {
        self.file("lab.secrets.toml")
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// The inventory with one place changed, under another name.
    pub(crate) fn variant(&self, name: &str, from: &str, to: &str) -> Result<PathBuf> {
        ensure!(self.text.contains(from), "the inventory has no `{from}` to change");
        let path = self.file(name);
        fs::write(&path, self.text.replace(from, to))?;
        Ok(path)
    }

    /// Adds TOML to the inventory. Values replace those of the same key.
    pub(crate) fn extend(&self, addition: &str) -> Result<()> {
        let mut inventory: Table = fs::read_to_string(self.inventory())?.parse()?;
        merge(&mut inventory, addition.parse()?);
        Ok(fs::write(self.inventory(), inventory.to_string())?)
    }

    /// Runs the installer, which must succeed.
    pub(crate) fn converge(&self) -> Result<Said> {
        let said = self.install(&self.inventory(), &["--yes"])?;
        ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
        Ok(said)
    }

    /// Every file of the inventory's directory.
    pub(crate) fn files(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    /// The programs under test.
    pub(crate) fn programs() -> PathBuf {
        env::var_os("PGHA_BIN_DIR").map_or_else(|| Path::new(REPOSITORY).join("target/release"), PathBuf::from)
    }

    /// Runs the installer on the controller, with nobody there to be asked.
    pub(crate) fn install(&self, inventory: &Path, options: &[&str]) -> Result<Said> {
        said(&mut self.installer(inventory, options)?, "")
    }

    /// Runs the installer of another version, which is in a directory with its other binaries.
    pub(crate) fn install_by(&self, binaries: &Path, options: &[&str]) -> Result<Said> {
        said(self.lab.controller(binaries.join("pgha-install")).arg(self.inventory()).args(options), "")
    }

    /// Asks the installer how the hosts are.
    pub(crate) fn status(&self) -> Result<Said> {
        said(&mut self.installer(Path::new("status"), &[&self.inventory().to_string_lossy()])?, "")
    }

    /// Has it do what a verb says.
    pub(crate) fn order(&self, verb: &str, options: &[&str]) -> Result<Said> {
        let mut command = self.installer(Path::new(verb), &["--yes"])?;
        said(command.arg(self.inventory()).args(options), "")
    }

    /// Begins to; nobody hears what it says.
    pub(crate) fn start(&self, inventory: &Path, options: &[&str]) -> Result<Child> {
        let mut command = self.installer(inventory, options)?;
        Ok(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?)
    }

    /// Runs a verb with `--json` and kills the installer at the first `event` of that name, which is returned.
    pub(crate) fn kill_at(&self, verb: &str, options: &[&str], event: &str) -> Result<serde_json::Value> {
        let mut command = self.installer(Path::new(verb), &["--yes", "--json"])?;
        let mut child =
            command.arg(self.inventory()).args(options).stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
        let mut seen = String::new();
        let lines = BufReader::new(child.stdout.take().context("no standard output")?).lines();
        let found = lines.map_while(Result::ok).find_map(|line| {
            seen.push_str(&format!("{line}\n"));
            serde_json::from_str::<serde_json::Value>(&line).ok().filter(|line| line["event"] == event)
        });
        child.kill()?;
        child.wait()?;
        found.with_context(|| format!("the installer exited without the event {event}:\n{seen}"))
    }

    /// Whether later runs of the installer may go back to an earlier inventory, and recreate what was dropped.
    pub(crate) fn allow_reverts(&self, is_allowed: bool) {
        self.reverts.store(is_allowed, Ordering::Relaxed);
    }

    pub(crate) fn installer(&self, inventory: &Path, options: &[&str]) -> Result<Command> {
        let reverts: &[&str] = if self.reverts.load(Ordering::Relaxed) { &["--rollback", "--recreate"] } else { &[] };
        self.plain_installer(inventory, &[reverts, options].concat())
    }

    /// Runs the installer with only these options, even in a section that reverts.
    pub(crate) fn run_plain(&self, inventory: &Path, options: &[&str]) -> Result<Said> {
        said(&mut self.plain_installer(inventory, options)?, "")
    }

    fn plain_installer(&self, inventory: &Path, options: &[&str]) -> Result<Command> {
        let program = Self::programs().join("pgha-install");
        ensure!(
            program.exists(),
            "{} is missing: cargo build --release, or name another directory in PGHA_BIN_DIR",
            program.display()
        );
        let mut command = self.lab.controller(program);
        // The sections look for single changes and steps. The group `manual` checks the summary.
        command.arg(inventory).arg("--verbose").args(options);
        Ok(command)
    }
}

/// Runs a script on a host, as root, with `input` on its standard input.
pub(crate) fn feed(host: &Host, script: &str, input: &str) -> Result<Said> {
    said(host.command("bash")?.args(["-c", script]), input)
}

fn merge(table: &mut Table, addition: Table) {
    for (key, value) in addition {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(inner)), Value::Table(more)) => merge(inner, more),
            (_, value) => _ = table.insert(key, value),
        }
    }
}

fn said(command: &mut Command, input: &str) -> Result<Said> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("starting {}", command.get_program().display()))?;
    if let Some(mut pipe) = child.stdin.take() {
        pipe.write_all(input.as_bytes())?;
    }
    let output = child.wait_with_output()?;
    let text = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    Ok(Said { code: output.status.code(), text: text.concat() })
}
