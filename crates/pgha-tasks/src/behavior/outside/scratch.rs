//! An empty cluster in single-user mode. It has no socket and no background workers, and each script gets a new process,
//! so a library that crashes spoils only its own answer.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use pgha_behavior::outside::{Answer, Refusal};
use pgha_commands::Failure;

use super::installation::{Installation, TIMED_OUT};
use crate::system::files::{self, At as _};
use crate::system::program;

const SETTINGS: [&str; 7] = [
    "fsync=off",
    "huge_pages=off",
    "jit=off",
    "log_error_verbosity=verbose",
    "log_min_error_statement=panic",
    "shared_buffers=16MB",
    "work_mem=32MB",
];

/// `undefined_file`.
const MISSING: &str = "58P01";

pub(super) struct Scratch<'a> {
    installation: &'a Installation,
    directory: PathBuf,
    /// Removes the directory when its standard input is closed, which the kernel does if this process is killed.
    reaper: Child,
    has_cluster: bool,
    parameters: BTreeMap<String, String>,
}

impl<'a> Scratch<'a> {
    /// The cluster is only created when it is first needed.
    pub(super) fn new(installation: &'a Installation) -> Result<Self, Failure> {
        // Root's TMPDIR may be closed to others.
        let parent = Path::new("/tmp");
        let directory = tempfile::Builder::new().prefix("pgha-scratch.").tempdir_in(parent).at("write to", parent)?;
        let mut reaper = program::new("sh");
        reaper.args(["-c", r#"read -r _; rm -rf "$0""#]).arg(directory.path()).process_group(0);
        let reaper = reaper.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let reaper = reaper.at("prepare", directory.path())?;
        Ok(Self { installation, directory: directory.keep(), reaper, has_cluster: false, parameters: BTreeMap::new() })
    }

    /// For private files, which go with the cluster.
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Adds an item to a list parameter, and keeps it if the server starts with it.
    pub(super) fn add(&mut self, name: &str, item: &str) -> Result<Answer, Failure> {
        let before = self.parameters.clone();
        let list = before.get(name).map_or_else(|| item.to_owned(), |list| format!("{list},{item}"));
        self.parameters.insert(name.to_owned(), list);
        let answer = self.run("SELECT")?;
        if answer.is_err() {
            self.parameters = before;
        }
        Ok(answer)
    }

    /// Runs statements, and rolls them back.
    pub(super) fn run(&mut self, script: &str) -> Result<Answer, Failure> {
        let (data, facts) = (self.directory.join("data"), self.directory.join("facts"));
        if !self.has_cluster {
            let mut initdb = self.installation.command("initdb");
            initdb.args(["--no-sync", "--no-locale", "--encoding=UTF8", "--wal-segsize=1", "--auth=reject"]);
            let created = program::run(initdb.arg(&data).env("TZ", "GMT"));
            created.map_err(|it| Failure { what: format!("cannot create a cluster in {}", data.display()), ..it })?;
            self.has_cluster = true;
        }
        let mut server = self.installation.command("postgres");
        server.args(["--single", "-j", "-D"]).arg(&data).args(SETTINGS.map(|it| format!("--{it}")));
        server.args(self.parameters.iter().map(|(name, value)| format!("--{name}={value}"))).arg("postgres");
        // An empty line after a semicolon would end the input, even in a literal.
        let script = script.replace(";\n\n", ";\n \n");
        let input = format!(
            "BEGIN; CREATE TABLE facts (name text, value text); {script}; COPY facts TO '{}'; ROLLBACK",
            facts.display()
        );
        let output = program::output(&mut server, input.as_bytes())?;
        // An error does not show in the exit status. `exit_on_error` would also end the server for those that are caught.
        if !facts.exists() {
            return refusal(&server, &output).map(Err);
        }
        let text = files::read_text(&facts)?;
        fs::remove_file(&facts).at("remove", &facts)?;
        Ok(Ok(text.lines().filter_map(|it| it.split_once('\t')).map(|(name, it)| (name.into(), it.into())).collect()))
    }
}

impl Drop for Scratch<'_> {
    fn drop(&mut self) {
        let _removed = self.reaper.wait();
    }
}

/// A timeout is no answer: on the old side it would hide a difference.
fn refusal(server: &Command, output: &Output) -> Result<Refusal, Failure> {
    if output.status.code() == Some(TIMED_OUT) {
        let what = "a scratch server has not answered within a minute".to_owned();
        return Err(Failure { what, ..program::failure(server, output) });
    }
    let log = program::text(&output.stderr);
    let error = log
        .lines()
        .find_map(|line| line.split_once("ERROR:  ").or_else(|| line.split_once("FATAL:  "))?.1.split_once(": "));
    Ok(match error {
        Some((code, message)) => Refusal { message: message.to_owned(), is_missing: code == MISSING },
        None => Refusal { message: format!("the server has crashed ({})", output.status), is_missing: false },
    })
}
