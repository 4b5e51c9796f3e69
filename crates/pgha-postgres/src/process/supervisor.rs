//! Starts the postmaster, through its systemd unit or as a child of the agent.

use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use pgha_core::config::{Config, Supervisor};
use pgha_host::files;
use pgha_host::postmaster::Postmaster;
use pgha_host::threads;

use super::environment::Environment;
use super::{library, log};
use crate::config::application_name;
use crate::system::cancellation::step;
use crate::system::systemd;

/// Why PostgreSQL could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot start {unit}: {source}")]
    Systemd { unit: String, source: systemd::SystemdError },
    #[error("cannot cancel a pending start of {unit}: {source}")]
    Settle { unit: String, source: systemd::SystemdError },
    #[error("cannot write {file}: {source}")]
    Environment { file: String, source: io::Error },
    #[error("cannot run {program}: {source}")]
    Spawn { program: String, source: io::Error },
    #[error("the start was canceled, or too little of the lease is left")]
    TooLate,
}

/// A start that has been requested.
#[derive(Debug)]
pub enum PendingStart {
    /// Through this unit.
    Unit(String),
    /// As a child process; the flag is set when it has exited.
    Child(Arc<AtomicBool>),
}

impl PendingStart {
    /// Whether the start has failed or the process has exited.
    pub async fn is_over(&self) -> bool {
        match self {
            // If systemd does not respond, the start eventually times out.
            Self::Unit(unit) => systemd::has_failed(unit).await.unwrap_or(false),
            Self::Child(ended) => ended.load(Ordering::Relaxed),
        }
    }
}

/// Requests the start if `may_start` allows it, which is checked at the last moment. The postmaster itself shows
/// whether it succeeds.
pub async fn start(
    config: &Config,
    environment: &Environment,
    may_start: impl FnOnce() -> bool,
) -> Result<PendingStart, StartError> {
    let postgres = &config.postgres;
    step(|| library::install(config)).await;
    let copy = Environment::copy(config);
    let not_written = |source| StartError::Environment { file: copy.display().to_string(), source };
    environment.write_copy(config).map_err(not_written)?;
    match postgres.supervisor {
        Supervisor::Systemd => {
            // The unit reads it, and has defaults for the directories that the installer knows.
            let file = config.run_dir.join("postgres.env");
            let directories = [("PGDATA", &postgres.data_dir), ("PGHA_BIN_DIR", &postgres.bin_dir)];
            let variables =
                directories.into_iter().map(|(name, path)| (name, path.into())).chain(library::environment(config));
            let mut lines: String = variables.map(|(name, value)| assignment(name, &value)).collect();
            // The installer reads this file, so it only names the one with the operator's values.
            if !environment.variables.is_empty() {
                lines.push_str(&format!(". {}\n", quoted(copy.as_os_str())));
            }
            files::replace(&file, lines.as_bytes())
                .map_err(|source| StartError::Environment { file: file.display().to_string(), source })?;
            match systemd::start(&postgres.unit, may_start).await {
                Ok(true) => Ok(PendingStart::Unit(postgres.unit.clone())),
                Ok(false) => Err(StartError::TooLate),
                Err(source) => Err(StartError::Systemd { unit: postgres.unit.clone(), source }),
            }
        }
        Supervisor::Direct => {
            let program = postgres.bin_dir.join("postgres");
            let failed = |source| StartError::Spawn { program: program.display().to_string(), source };
            let log = std::fs::OpenOptions::new().create(true).append(true).open(log::file(config)).map_err(failed)?;
            let mut command = std::process::Command::new(&program);
            command
                .arg("-D")
                .arg(&postgres.data_dir)
                .stdin(Stdio::null())
                .stdout(log.try_clone().map_err(failed)?)
                .stderr(log)
                // Not our process group: signals to the agent are not for PostgreSQL.
                .process_group(0)
                .env_remove("NOTIFY_SOCKET")
                .envs(environment.variables.clone())
                // For the messages before it has read its configuration.
                .env("LC_MESSAGES", "C")
                .envs(library::environment(config))
                .env(application_name::VARIABLE, application_name::file(&config.run_dir));
            if !may_start() {
                return Err(StartError::TooLate);
            }
            let mut child = command.spawn().map_err(failed)?;
            // Reaps it when it ends, so that a dead postmaster does not look alive.
            let ended = Arc::new(AtomicBool::new(false));
            let mark = Arc::clone(&ended);
            let reaper = threads::spawn("postgres-reaper", move || {
                let _ = child.wait();
                mark.store(true, Ordering::Relaxed);
            });
            reaper.map_err(failed)?;
            Ok(PendingStart::Child(ended))
        }
    }
}

fn assignment(name: &str, value: &OsStr) -> String {
    format!("{name}={}\n", quoted(value))
}

/// For the unit's shell.
fn quoted(value: &OsStr) -> String {
    let escape = |text: String, special| text.replace(special, &format!("\\{special}"));
    format!("\"{}\"", ['\\', '"', '$', '`'].into_iter().fold(value.display().to_string(), escape))
}

/// Prepares a stopped data directory for changes. It cancels a pending start, which systemd could otherwise run on
/// half-changed data, and removes a stale `postmaster.pid`.
pub async fn settle(config: &Config) -> Result<(), StartError> {
    let (unit, data_dir) = (&config.postgres.unit, &config.postgres.data_dir);
    match config.postgres.supervisor {
        Supervisor::Systemd => {
            systemd::settle(unit).await.map_err(|source| StartError::Settle { unit: unit.clone(), source })?;
        }
        // A child process starts at once, so no start can be pending.
        Supervisor::Direct => {}
    }
    match step(|| Postmaster::forget_dead(data_dir)).await {
        Ok(true) => {
            tracing::info!(data_dir = %data_dir.display(), "removed a stale postmaster.pid");
        }
        Ok(false) => {}
        // The next step shows whether it matters; a clone does not need it.
        Err(error) => tracing::warn!(data_dir = %data_dir.display(), %error, "cannot check for a stale postmaster.pid"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_text_in_the_shell() {
        let path = r#"/srv/it's a "disk"/$HOME/`id`/$(id)/\"#;
        let script = assignment("PGDATA", OsStr::new(path)) + r#"printf %s "$PGDATA""#;
        let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), path);
    }
}
