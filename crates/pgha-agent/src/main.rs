//! `pgha-agent`: the daemon that manages one member of a highly available PostgreSQL cluster.
//!
//! Each module imports only those below it:
//!
//! ```text
//!  rest            the REST API, health checks, metrics and the status page
//!  ha_loop         observes, and performs the member's effects
//!  jobs            slow actions beside the loop
//!  monitors        background checks
//!  site            watches the other site
//!  pooler          drains and sizes the poolers
//!  superseded      keeps a superseded host down
//!  context         what all of the above share
//!  state           what monitors record for the loop and the REST API
//!  prewarm         reads the primary's hot blocks into a standby's page cache
//!  fitness         tries the preconditions of a start and a promotion
//!  hooks           the operator's hooks
//!  fencing         the lease file, the watchdog and the failsafe promise
//!  journal         records the member's inputs for replay
//!  dcs             the cluster's znodes
//!  packet_loss     measures lost packets
//!  system          the boot ID, systemd's keepalive and disk I/O that may hang
//! ```

mod context;
mod dcs;
mod fencing;
mod fitness;
mod ha_loop;
mod hooks;
mod jobs;
mod journal;
mod monitors;
mod packet_loss;
mod pooler;
mod prewarm;
#[cfg(test)]
mod released;
mod rest;
mod site;
mod state;
mod superseded;
mod system;

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use pgha_core::config::{Config, Supervisor};
use pgha_core::observation::Request;
use pgha_host::{heartbeat, program};
use pgha_postgres::archive::{directory, fence, other_site, s3};
use pgha_postgres::system::runtime;
use pgha_tasks::{backup, major, restore};

use crate::context::Context;
use crate::ha_loop::Ending;
use crate::superseded::Supersession;
use crate::system::fd_store;

/// Manages one member of a highly available PostgreSQL cluster.
///
/// Runs as the systemd service pgha-agent. It holds the leader lock in ZooKeeper, starts, promotes, fences and rejoins
/// the local PostgreSQL, and serves health checks and the REST API. See also: pghactl.
#[derive(Debug, Parser)]
#[command(version = env!("PGHA_VERSION"))]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the agent (used by the service pgha-agent).
    Run {
        /// Configuration file.
        #[arg(long, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
    /// Run the hooks of `hooks.toml`, which is beside the configuration file (used by the service pgha-hooks).
    Hooks {
        /// Configuration file.
        #[arg(long, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
    /// Validate a configuration file; if it is invalid, print the cause and exit with status 2.
    CheckConfig {
        /// Configuration file.
        #[arg(long, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
    /// Print the logs of this host's services. Operator accounts may run it with sudo.
    Logs(pgha_tasks::host::logs::Arguments),
    /// Delete the cluster's state from ZooKeeper, for a manual recovery or after the loss of all database hosts.
    ///
    /// All agents must be stopped. The data directories of the members are not changed.
    Forget {
        /// Name of the cluster, as confirmation.
        cluster: String,
        /// Succeed if ZooKeeper has no state of the cluster.
        #[arg(long)]
        if_exists: bool,
        /// Configuration file.
        #[arg(long, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
    /// Record in an empty ZooKeeper that the declared logical slots have existed (used by `pgha-install recover`).
    RecordSlots {
        /// Configuration file.
        #[arg(long, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
    /// Create the data of a new cluster from another cluster's repository (used by `pgha-install`).
    Clone {
        /// File with the request, in JSON.
        request: PathBuf,
        /// Configuration file.
        #[arg(long, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
    /// Check or claim the S3 repository (used by `pgha-install`).
    S3 {
        #[command(subcommand)]
        command: s3::cli::Command,
    },
    /// Restore a backup beside this member's data (used by `pgha-install restore`).
    ///
    /// Run it as the owner of the data directory. It prints one line of JSON: {"ok": ...}, or {"refused": ...} with exit
    /// status 1.
    Restore {
        #[command(subcommand)]
        command: restore::cli::Command,
        /// Configuration file.
        #[arg(long, global = true, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
    /// Prepare, rehearse and complete a major upgrade (used by `pgha-install upgrade --major`).
    ///
    /// Run it as the owner of the data directory. It prints one line of JSON, like `restore`.
    Major {
        #[command(subcommand)]
        command: major::cli::Command,
        /// Configuration file.
        #[arg(long, global = true, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
    /// Take and check backups (used by the services of the archive host).
    Backup {
        #[command(subcommand)]
        command: backup::cli::Command,
    },
    /// Commands of pgha's units.
    #[command(hide = true)]
    Host {
        #[command(subcommand)]
        command: pgha_tasks::host::cli::Command,
    },
    /// Access the WAL archive of this site or the other one (used as `archive_command` and `restore_command`).
    Archive {
        #[command(subcommand)]
        command: ArchiveCommand,
    },
    /// Serve one request of `pgha-install`, which is on standard input.
    #[command(hide = true)]
    Task { name: String },
}

#[derive(Debug, Subcommand)]
enum ArchiveCommand {
    /// Archive a WAL file; fails if the archive has a different file of that name.
    Put {
        /// Archive directory.
        archive: PathBuf,
        /// Path of the WAL file.
        segment: PathBuf,
        /// File that lists the hosts without which the cluster was recovered; fails if the archive knows of further ones.
        #[arg(long)]
        lost_hosts: Option<PathBuf>,
    },
    /// Run pgBackRest, unless another cluster or a recovery has superseded this host.
    Push(fence::Push),
    /// Restore a WAL file from the archive.
    Get {
        /// Path of the file in the archive.
        archived: PathBuf,
        /// Destination path.
        target: PathBuf,
    },
    /// Restore a WAL file from the other site's archive.
    #[command(name = other_site::SUBCOMMAND)]
    GetFromSite {
        /// Name of the WAL segment or history file.
        name: String,
        /// Destination path.
        target: PathBuf,
        /// Configuration file.
        #[arg(long, default_value = "/etc/pgha/agent.toml")]
        config: PathBuf,
    },
}

fn main() -> ExitCode {
    match Cli::parse().command {
        Command::Run { config: path } => program::with_matching_config(&path, |config| run(config, &path)),
        Command::Hooks { config: path } => {
            program::with_written_config(&path, |config| hooks::runner::run(config, &path))
        }
        Command::CheckConfig { config } => program::check_config(&config),
        Command::Logs(arguments) => program::outcome(pgha_tasks::host::logs::run(&arguments)),
        Command::Forget { cluster, if_exists, config } => {
            program::with_config(&config, |config| forget(&config, &cluster, if_exists))
        }
        Command::RecordSlots { config } => program::with_config(&config, |config| record_slots(&config)),
        Command::Clone { request, config } => {
            program::with_config(&config, |config| restore::clone::command::execute(config, &request))
        }
        Command::S3 { command } => program::outcome(s3::cli::execute(&command)),
        Command::Restore { command, config } => {
            program::with_config(&config, |config| restore::cli::execute(command, config))
        }
        Command::Major { command, config: file } => {
            program::with_config(&file, |config| major::cli::execute(command, &config, &file))
        }
        Command::Backup { command } => program::outcome(backup::cli::execute(&command)),
        Command::Task { name } => pgha_tasks::task::execute(&name),
        Command::Host { command } => pgha_tasks::host::cli::execute(&command),
        Command::Archive { command } => program::outcome(match command {
            ArchiveCommand::Put { archive, segment, lost_hosts } => {
                fence::put(&archive, &segment, lost_hosts.as_deref())
            }
            ArchiveCommand::Push(push) => fence::push(&push),
            ArchiveCommand::Get { archived, target } => directory::get(&archived, &target),
            ArchiveCommand::GetFromSite { name, target, config } => {
                program::read(&config).and_then(|config| other_site::get(&config, &name, &target))
            }
        }),
    }
}

fn forget(config: &Config, cluster: &str, if_exists: bool) -> anyhow::Result<()> {
    if config.cluster.as_str() != cluster {
        anyhow::bail!("this host belongs to the cluster {}, not to {cluster}", config.cluster);
    }
    runtime::new()?.block_on(dcs::forget(config, if_exists))
}

fn record_slots(config: &Config) -> anyhow::Result<()> {
    runtime::new()?.block_on(dcs::record_slots(config, ha_loop::kept_config(&config.state_dir)))
}

fn run(config: Config, path: &std::path::Path) -> anyhow::Result<()> {
    program::log(&["zbus"]);
    program::lock_memory();
    let kept = fd_store::take();
    let own_binary = std::env::current_exe()?;
    major::records::complete(&config).context("cannot reset the state of the previous PostgreSQL version")?;
    let context = Arc::new(Context::open(config, path)?);
    // Without systemd there is no service pgha-guard.
    let direct = context.config.postgres.supervisor == Supervisor::Direct;
    if direct && !heartbeat::is_alive(&context.config.run_dir) {
        heartbeat::spawn(path).context("cannot start the guard")?;
    }
    // The loop and its I/O share one thread, because handing results between threads would cost more than the work
    // itself.
    let runtime = runtime::new()?;
    let mut supersession = Supersession::watch(&context).context("cannot start a thread")?;
    runtime.block_on(supersession.await_clearance(&context, kept.watchdog.is_some()));
    let (agent, published) = {
        let _within = runtime.enter();
        ha_loop::Agent::new(context.clone(), kept.watchdog).context("cannot start a thread")?
    };
    let (commands, inbox) = tokio::sync::mpsc::channel(16);
    rest::serve(&context, kept.rest, published, commands.clone())?;
    runtime.spawn(async move {
        if supersession.detected().await {
            // A shutdown request is always accepted.
            let _ =
                commands.send(ha_loop::Command::Request(Request::Shutdown, tokio::sync::oneshot::channel().0)).await;
        }
    });
    tracing::info!(
        version = env!("PGHA_VERSION"),
        cluster = %context.config.cluster,
        name = %context.config.name,
        "pgha-agent started"
    );
    let ended = runtime.block_on(agent.run(inbox));
    if matches!(ended, Ok(Ending::Stopped)) && direct {
        heartbeat::end(&context.config.run_dir);
    }
    // A read from a failed disk may never return, so the process does not wait for it.
    runtime.shutdown_background();
    if matches!(ended?, Ending::VersionChanged) && direct {
        let error = std::process::Command::new(own_binary).args(std::env::args_os().skip(1)).exec();
        return Err(error).context("cannot restart the agent for another major version");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    /// Jitter measurements would delay the first handshake of a restarted agent; see `.cargo/config.toml`.
    #[test]
    fn tls_is_seeded_without_cpu_jitter() {
        assert!(aws_lc_rs::try_fips_cpu_jitter_entropy().is_err());
    }
}
