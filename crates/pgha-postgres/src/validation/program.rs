//! Lets the `postgres` binary check a configuration file (`postgres -C`), without starting a server.

use std::fs::DirBuilder;
use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use pgha_core::config::Config;
use pgha_host::files;

use crate::datadir::line::quote;
use crate::process::environment::Environment;

/// The program, and a directory in which it is shown files.
pub(super) struct Program {
    postgres: PathBuf,
    data_dir: PathBuf,
    scratch: PathBuf,
    /// A library may need it in order to load.
    environment: Environment,
    /// How far the scratch directory is prepared.
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// There is none.
    Absent,
    /// Files in it can be read.
    Empty,
    /// It looks like this member's data, from which a server could start.
    Furnished,
    /// The binary could not be run, and is not tried again.
    Silent,
}

/// The value that `postgres -C` printed, or its error message.
pub(super) type Verdict = Result<String, String>;

/// It takes some 20 ms, and 40 with libraries and certificates.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A setting that is known once the file is read.
const ANY: &str = "server_version";

impl Program {
    pub(super) fn of(config: &Config) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let scratch = config.run_dir.join(format!("try-out.{}", NEXT.fetch_add(1, Ordering::Relaxed)));
        let postgres = config.postgres.bin_dir.join("postgres");
        // An agent does not start if the file is invalid.
        let environment = Environment::read(config).unwrap_or_default();
        Self { postgres, data_dir: config.postgres.data_dir.clone(), scratch, environment, state: State::Absent }
    }

    /// Checks each of these settings by itself; `None` if the binary cannot be run.
    pub(super) fn reads(&mut self, lines: &[(&str, &str)]) -> Option<Verdict> {
        let text: String = lines.iter().map(|(name, value)| format!("{name} = {}\n", quote(value))).collect();
        self.ask(State::Empty, &text, ANY)
    }

    /// Checks a complete file as far as a start goes before it allocates shared memory: consistent settings, libraries
    /// and certificates (`PostmasterMain`). Returns the computed setting `shown`; `None` also if there is no data
    /// directory.
    pub(super) fn starts(&mut self, text: &str, shown: &str) -> Option<Verdict> {
        let has_data = self.data_dir.join(CONTROL).exists();
        if has_data { self.ask(State::Furnished, text, shown) } else { None }
    }

    fn ask(&mut self, needed: State, text: &str, shown: &str) -> Option<Verdict> {
        if self.state == State::Silent {
            return None;
        }
        match self.furnish(needed).and_then(|()| self.run_check(text, shown)) {
            Ok(verdict) => Some(verdict),
            Err(error) => {
                tracing::warn!(%error, program = %self.postgres.display(), "cannot validate the settings with postgres -C");
                self.state = State::Silent;
                None
            }
        }
    }

    fn furnish(&mut self, needed: State) -> io::Result<()> {
        if self.state == State::Absent {
            files::remove(&self.scratch)?;
            // With more rights for others PostgreSQL refuses it (`checkDataDir`).
            DirBuilder::new().mode(0o700).recursive(true).create(&self.scratch)?;
            self.state = State::Empty;
        }
        if needed == State::Furnished && self.state == State::Empty {
            furnish(&self.scratch, &self.data_dir)?;
            self.state = State::Furnished;
        }
        Ok(())
    }

    fn run_check(&self, text: &str, shown: &str) -> io::Result<Verdict> {
        std::fs::write(self.scratch.join("postgresql.conf"), text)?;
        let mut command = Command::new(&self.postgres);
        // `-C` comes first, or the program refuses to be run by root.
        command.args(["-C", shown, "-D"]).arg(&self.scratch);
        // The settings under test must not hide or redirect the error messages.
        for option in [
            "log_destination=stderr",
            "log_line_prefix=",
            "log_min_messages=warning",
            "log_error_verbosity=default",
            "lc_messages=C",
            // Its postmaster.pid need not last (`CreateLockFile`).
            "fsync=off",
        ] {
            command.args(["-c", option]);
        }
        command.envs(self.environment.variables.clone());
        command.current_dir("/").env("LC_ALL", "C").env_remove("NOTIFY_SOCKET");
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let begun = Instant::now();
        let status = loop {
            match child.try_wait()? {
                Some(status) => break status,
                None if begun.elapsed() > TIMEOUT => {
                    child.kill()?;
                    child.wait()?;
                    return Err(io::Error::new(io::ErrorKind::TimedOut, format!("no response within {TIMEOUT:?}")));
                }
                None => std::thread::sleep(Duration::from_millis(2)),
            }
        };
        let (mut printed, mut said) = (String::new(), String::new());
        child.stdout.take().map_or(Ok(0), |mut stdout| stdout.read_to_string(&mut printed))?;
        child.stderr.take().map_or(Ok(0), |mut stderr| stderr.read_to_string(&mut said))?;
        // Libraries may have printed something first.
        Ok(if status.success() { Ok(printed.lines().last().unwrap_or_default().to_owned()) } else { Err(gist(&said)) })
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        if let Err(error) = files::remove(&self.scratch) {
            tracing::debug!(%error, path = %self.scratch.display(), "cannot remove the scratch directory of the validation");
        }
    }
}

const CONTROL: &str = "global/pg_control";

/// Makes the scratch directory pass for the data directory in the early checks of a start. The control file is copied;
/// certificates and included files are linked.
fn furnish(scratch: &Path, data_dir: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(scratch.join("global"))?;
    std::fs::write(scratch.join(CONTROL), whole(&data_dir.join(CONTROL))?)?;
    std::fs::copy(data_dir.join("PG_VERSION"), scratch.join("PG_VERSION"))?;
    let of_postgres = |name: &str| {
        ["pg_", "postmaster.", "PG_VERSION"].iter().any(|begin| name.starts_with(begin))
            || ["base", "global", "postgresql.conf", "postgresql.auto.conf"].contains(&name)
    };
    for entry in std::fs::read_dir(data_dir)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(|name| !of_postgres(name)) {
            symlink(entry.path(), scratch.join(entry.file_name()))?;
        }
    }
    Ok(())
}

/// A file that a running server may write at this moment.
fn whole(path: &Path) -> io::Result<Vec<u8>> {
    let mut read = std::fs::read(path)?;
    loop {
        let again = std::fs::read(path)?;
        if again == read {
            return Ok(read);
        }
        read = again;
    }
}

/// PostgreSQL's error message, without the lines that it always prints.
fn gist(said: &str) -> String {
    let told = |line: &str| {
        let (level, words) = line.trim().split_once(":  ")?;
        let words = match level {
            "LOG" | "ERROR" | "FATAL" => words.to_owned(),
            "DETAIL" | "HINT" => words.trim_end_matches('.').to_owned(),
            _ => return None,
        };
        let is_news = !words.starts_with("skipping missing configuration file") && !words.ends_with("contains errors");
        is_news.then_some(words)
    };
    let words: Vec<String> = said.lines().filter_map(told).collect();
    if words.is_empty() { said.trim().trim_start_matches("postgres: ").to_owned() } else { words.join("; ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gist_is_what_is_wrong() {
        let said = "LOG:  skipping missing configuration file \"/x/postgresql.auto.conf\"\n\
                    LOG:  invalid value for parameter \"log_destination\": \"foo\"\nDETAIL:  Unrecognized key word: \"foo\".\n\
                    FATAL:  configuration file \"/x/postgresql.conf\" contains errors\n";
        assert_eq!(
            gist(said),
            "invalid value for parameter \"log_destination\": \"foo\"; Unrecognized key word: \"foo\""
        );
        assert_eq!(gist("FATAL:  could not set the cipher list\n"), "could not set the cipher list");
        assert_eq!(gist("postgres: odd\n"), "odd");
    }
}
