//! Collects the files of a report in a private directory, and packs that.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use tempfile::NamedTempFile;

use super::args::ReportArgs;
use super::redact::{self, Redactor};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::stages;
use crate::gitignore;
use crate::host::json_lines::JsonLines;
use crate::host::remote::Remote;
use crate::host::run_log;
use crate::operations::logs::entry::{Entry, Level, printable};
use crate::operations::logs::timeline::{self, Problems, Selection};

/// The directory in the archive.
const TOP: &str = "pgha-report";

const TIMEOUT: Duration = Duration::from_secs(60);

/// What describes any host.
const SYSTEM: [&str; 13] = [
    "date --utc",
    "uptime",
    "uname -a",
    "cat /etc/os-release",
    "pgha-agent --version",
    "haproxy -v",
    "pgbouncer --version",
    "keepalived --version",
    "pgbackrest version",
    "java -version",
    "free -m",
    "df -h --local",
    "systemctl list-units --all --no-pager 'pgha-*' 'haproxy*'",
];

/// The commands of `pghactl`, for a member's view of the cluster.
const CLUSTER: [&str; 7] =
    ["version", "list", "why --verbose", "history", "history --timing", "history --requests", "config show"];

/// `version` is that of the installer.
pub(crate) async fn run(context: &Context, arguments: &ReportArgs, version: &str) -> Result<Outcome, CommandError> {
    let (path, inventory) = (&context.options.inventory, context.inventory_text()?);
    let cluster = context.parse(&inventory)?;
    let redactor = Redactor::new(context.secrets(&cluster)?.confidential());
    let output = arguments.output.clone().unwrap_or_else(|| path.with_extension("report.tar.gz"));
    let failed = |error: io::Error| CommandError::Failed(format!("cannot write {}: {error}", output.display()));
    // Both are private. The files can be too large for /tmp.
    let archive = NamedTempFile::new_in(output.with_file_name(".")).map_err(failed)?;
    let mut private = tempfile::Builder::new();
    private.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    let directory = private.tempdir_in(output.with_file_name(".")).map_err(failed)?;
    let files = Files { directory: &directory.path().join(TOP), redactor };

    let mut problems = Problems::default();
    let remotes = Box::pin(timeline::connect(context, &cluster, cluster.hosts.iter(), &mut problems)).await?;
    let collected = join_all(remotes.iter().map(|remote| Box::pin(collect(remote, &files, arguments.period.since))));
    for (remote, result) in remotes.iter().zip(collected.await) {
        if let Err(error) = result {
            problems.add(&remote.name(), &error.to_string());
        }
    }
    let mut logs = files.create("logs.txt").map_err(failed)?;
    let selection = Selection { services: &[], level: Level::Info, text: String::new() };
    let write = |entry: &Entry| writeln!(logs, "{}", redact::log_line(files.redactor.text(entry.to_string())));
    Box::pin(timeline::merge(&remotes, &selection, arguments.period, &mut problems, write)).await.map_err(failed)?;
    logs.flush().map_err(failed)?;
    stages::disconnect(&remotes).await;

    let summary = format!("pgha-install {version}\ncollected at {:.0}\n{}", Timestamp::now(), problems.0.join("\n"));
    files.write("summary.txt", summary).map_err(failed)?;
    files.write("inventory.toml", redact::configuration(&inventory).unwrap_or_default()).map_err(failed)?;
    pack(directory.path(), archive, &output).map_err(failed)?;
    if let Err(error) = gitignore::named_by(path, [output.as_path()].into_iter()) {
        context.remark(error.to_string());
    }
    context.remark(format!("wrote {}; it has no secrets, but read it before you publish it", output.display()));
    Ok(if problems.0.is_empty() { Outcome::Done(0) } else { Outcome::Partly })
}

/// The content of the archive.
struct Files<'a> {
    directory: &'a Path,
    redactor: Redactor,
}

impl Files<'_> {
    fn create(&self, name: &str) -> io::Result<BufWriter<File>> {
        let path = self.directory.join(name);
        fs::create_dir_all(path.with_file_name(""))?;
        File::create(path).map(BufWriter::new)
    }

    fn write(&self, name: &str, text: String) -> io::Result<()> {
        let mut file = self.create(name)?;
        self.redactor.text(text).lines().try_for_each(|line| writeln!(file, "{}", printable(line)))?;
        file.flush()
    }
}

/// The files of one host. A command that fails leaves its error there.
async fn collect(remote: &Remote<'_>, files: &Files<'_>, since: Timestamp) -> io::Result<()> {
    let name = |file: &str| format!("{}/{file}", remote.name());
    let run = async |script: String| {
        Box::pin(remote.session.run(&script, &[], TIMEOUT)).await.map(|output| output.stdout).map_err(io::Error::other)
    };
    let system = SYSTEM.into_iter().map(str::to_owned).chain([format!("cat {}", run_log::path())]);
    files.write(&name("system.txt"), run(transcript(system)).await?)?;
    if !remote.host.is_member() {
        return Ok(());
    }
    // Without a credential, the agents return neither query texts nor settings that may be secret.
    let cluster = CLUSTER.into_iter().map(|command| format!("runuser -u nobody -- pghactl {command}"));
    files.write(&name("cluster.txt"), run(transcript(cluster)).await?)?;
    let settings = run("cat /etc/pgha/agent.toml".to_owned()).await?;
    files.write(&name("agent.toml"), redact::configuration(&settings).unwrap_or_default())?;

    // Whole files, because each begins with what a replay needs.
    let find = format!("find /var/lib/pgha/journal -name '*.jsonl' -newermt @{}", since.as_second());
    let command = format!("{find} | sort | xargs -r grep -ah ''");
    let mut lines = Box::pin(JsonLines::start(&remote.session, &command, TIMEOUT)).await.map_err(io::Error::other)?;
    let mut journal = files.create(&name("journal.jsonl"))?;
    while let Some(line) = lines.next().await.map_err(io::Error::other)? {
        writeln!(journal, "{}", files.redactor.text(redact::journal_line(line)))?;
    }
    journal.flush()
}

/// A script that prints each command and its output.
fn transcript(commands: impl Iterator<Item = String>) -> String {
    let step = |command: String| {
        format!("echo; echo {}; timeout 20 {command} 2>&1\n", pgha_ssh::quote(&format!("$ {command}")))
    };
    commands.map(step).collect()
}

fn pack(directory: &Path, archive: NamedTempFile, output: &Path) -> io::Result<()> {
    let status = Command::new("tar").args(["-czf", "-", TOP]).current_dir(directory).stdout(archive.reopen()?).status();
    if !status.map_err(|error| io::Error::other(format!("cannot run tar: {error}")))?.success() {
        return Err(io::Error::other("tar has failed"));
    }
    archive.persist(output).map(drop).map_err(io::Error::from)
}
