//! Runs `pg_upgrade --link`, keeps its warnings, and explains its failure.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::process::{Output, Stdio};

use anyhow::{Context as _, ensure};
use pgha_core::config::Config;
use pgha_core::postgres::version::PgVersion;
use pgha_host::{files, priority};
use pgha_postgres::process::environment::Environment;
use pgha_postgres::system::file::at;
use tokio::process::Command;

use super::layout::INSTALL_USER;
use super::warnings::{self, entries};
use super::{processes, server_options};

/// They override the settings of roles and databases. The agent's sandbox forbids JIT compilation.
const SESSION: &str = "-c jit=off -c statement_timeout=0 -c lock_timeout=0 -c idle_session_timeout=0 \
    -c idle_in_transaction_session_timeout=0 -c default_transaction_read_only=off";

/// In the new data directory. It has a directory for each run, with the dumps, the reports and the logs.
const OUTPUT: &str = "pg_upgrade_output.d";

/// Each job needs a connection.
const MAX_JOBS: usize = 8;
/// How many lines of each report or log an error quotes.
const QUOTED_LINES: usize = 20;

/// One run. `config` has the old version's programs and settings, and `new_data` is from [`super::new_cluster`].
pub(crate) struct Run<'a> {
    pub(crate) config: &'a Config,
    pub(crate) old_data: &'a Path,
    pub(crate) to: PgVersion,
    pub(crate) new_bin: &'a Path,
    pub(crate) new_data: &'a Path,
}

impl Run<'_> {
    /// Upgrades a cleanly stopped cluster, without syncing the result. No process survives a failure or a cancellation.
    pub(crate) async fn execute(&self) -> anyhow::Result<()> {
        self.run(false).await
    }

    /// `pg_upgrade --check` against the running server.
    pub(super) async fn check(&self) -> anyhow::Result<()> {
        // `pg_hba.conf` may not admit an adopted cluster's bootstrap superuser. The rehearsal runs the same checks.
        if self.user()? != self.config.postgres.superuser {
            return Ok(());
        }
        self.run(true).await
    }

    fn user(&self) -> std::io::Result<String> {
        let path = self.new_data.join(INSTALL_USER);
        fs::read_to_string(&path).map_err(at(&path))
    }

    async fn run(&self, is_live: bool) -> anyhow::Result<()> {
        let (postgres, host) = (&self.config.postgres, &self.config.name);
        let real = |path: &Path| path.canonicalize().map_err(at(path));
        let (old, new) = (real(self.old_data)?, real(self.new_data)?);
        // The path of a socket must be short.
        let work = std::env::temp_dir().join(format!("pgha-upgrade.{:x}", rand::random::<u64>()));
        let program = self.new_bin.join("pg_upgrade");
        let mut command = Command::new(&program);
        for (option, path) in [
            ("--old-bindir", postgres.bin_dir.as_path()),
            ("--new-bindir", self.new_bin),
            ("--old-datadir", &old),
            ("--new-datadir", &new),
            ("--socketdir", &work),
        ] {
            ensure!(
                !path.to_string_lossy().contains(['"', '$', '`', '\\', '\n']),
                "pg_upgrade would pass {} on {host} to a shell: use a path without \", $, ` and \\",
                path.display()
            );
            command.arg(option).arg(path);
        }
        DirBuilder::new().mode(0o700).create(&work).map_err(at(&work))?;
        let mut cleanup = Cleanup { work: &work, old: (!is_live).then_some(&old), new: &new, has_processes: false };
        let jobs = std::thread::available_parallelism().map_or(1, usize::from).min(MAX_JOBS);
        command.args(server_options::prepare(postgres, &old, self.to, &new, &work).await?);
        // Otherwise it deletes the reports that its warnings refer to.
        command.args(["--link", "--no-sync", if is_live { "--check" } else { "--retain" }]);
        command.args([format!("--jobs={jobs}"), format!("--username={}", self.user()?)]);
        // The ports only name sockets, and must differ for a check.
        let new_port = if postgres.port == 50432 { 50433 } else { 50432 };
        command.args([format!("--old-port={}", postgres.port), format!("--new-port={new_port}")]);
        // The servers must not notify systemd in the agent's name.
        let is_inherited = |name: &str| !name.starts_with("PG") && name != "NOTIFY_SOCKET";
        command.env_clear().envs(std::env::vars_os().filter(|(name, _)| is_inherited(&name.to_string_lossy())));
        command.envs(Environment::read(self.config)?.variables.into_iter().filter(|(name, _)| is_inherited(name)));
        command.env("LC_ALL", "C").env("PGOPTIONS", SESSION).env(processes::MARKER, &new).current_dir(&work);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let child = command.spawn().with_context(|| format!("cannot run {} on {host}", program.display()))?;
        cleanup.has_processes = true;
        if let Some(id) = child.id() {
            priority::reset(id);
        }
        let output = child.wait_with_output().await?;
        ensure!(
            output.status.success(),
            "pg_upgrade failed on {host} with {}: {}",
            output.status,
            cause(&output, &new)
        );
        cleanup.has_processes = false;
        if !is_live {
            let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
            let (all, last_run) = (new.join(OUTPUT), entries(&new.join(OUTPUT)).into_iter().max());
            warnings::store(&new, &stdout, &stderr, &work, last_run.as_deref())?;
            // The dumps have password hashes.
            files::remove(&all).map_err(at(&all))?;
        }
        Ok(())
    }
}

struct Cleanup<'a> {
    work: &'a Path,
    old: Option<&'a Path>,
    new: &'a Path,
    has_processes: bool,
}

impl Drop for Cleanup<'_> {
    fn drop(&mut self) {
        let ended = if self.has_processes { processes::end(self.old, self.new) } else { Ok(()) };
        if let Err(error) = ended.and_then(|()| Ok(files::remove(self.work)?)) {
            tracing::warn!("cannot clean up after pg_upgrade: {error:#}");
        }
    }
}

/// The output after the last successful step, and the files that it refers to, which are removed with the new cluster.
fn cause(output: &Output, new: &Path) -> String {
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let failure = stdout.rsplit(" ok\n").next().unwrap_or_default();
    let words = failure.lines().filter(|line| !line.contains(" -c config_file=")).flat_map(str::split_whitespace);
    let mut text = words.chain(stderr.split_whitespace()).collect::<Vec<_>>().join(" ");
    let last_run = entries(&new.join(OUTPUT)).into_iter().max();
    for path in last_run.into_iter().flat_map(|run| [entries(&run.join("log")), entries(&run)].concat()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let Some(Ok(content)) = stdout.contains(&*name).then(|| fs::read(&path)) else { continue };
        // A log also has statements, which can contain passwords.
        let is_log = path.extension().is_some_and(|it| it == "log");
        let is_error =
            |line: &str| ["error:", "ERROR:", "FATAL:", "PANIC:", "HINT:"].iter().any(|it| line.contains(it));
        let content = String::from_utf8_lossy(&content);
        let mut lines = content.lines().filter(|line| !is_log || is_error(line));
        text.extend(lines.by_ref().take(QUOTED_LINES).flat_map(|line| ["\n", line]));
        if let more @ 1.. = lines.count() {
            text.push_str(&format!("\nand {more} more lines"));
        }
    }
    text
}
