//! The subcommands of `pgha-agent restore`, and their JSON output.

use std::io::Write as _;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use nix::unistd::geteuid;
use pgha_core::config::Config;
use pgha_core::restore::{Answer, Request, Target, TestResult};
use pgha_core::types::lsn::Timeline;
use pgha_host::{data_dir, program};
use pgha_postgres::archive::listing;
use pgha_postgres::archive::site_state::needs_primary;
use pgha_postgres::system::runtime;
use serde::Serialize;

use super::test_turn::{self, Turn};
use super::{last_drop, locks, planning, removal, standby, store, verification, worker};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show the backups and recovery windows of all repositories.
    Catalog,
    /// Show from which backup a target would be restored, or why it cannot be.
    Plan(RequestArgs),
    /// Search the archive for the last DROP DATABASE of a name.
    FindDrop {
        /// The name that the database had when it was dropped.
        #[arg(long)]
        database: String,
    },
    /// Request a copy that is restored to a target; then start pgha-restore.service, which builds it.
    Prepare(RequestArgs),
    /// Build the requested copy and keep it readable (used by the service pgha-restore).
    Run,
    /// Show the state of the copy.
    Status,
    /// End the recovery of a ready copy if it is for one database, or a transaction in progress has locked a table.
    ReleaseLocks,
    /// Stop and remove the copy.
    Remove {
        /// Remove it only if a restore test that was killed has left it.
        #[arg(long)]
        abandoned_test: bool,
    },
    /// Restore the newest backup up to now, check it with `pg_amcheck` and the configured query, and remove it.
    Test {
        /// Do nothing unless this member is the first in line that has room for the cluster's scheduled test.
        #[arg(long)]
        scheduled: bool,
    },
    /// Show the result of the last restore test on this member.
    LastTest,
    /// Restore the data of a standby (used by the agent for a clone).
    #[command(hide = true)]
    Standby(standby::Shape),
}

#[derive(Debug, Args)]
pub struct RequestArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// Stop just before the time, LSN or transaction instead of just after it.
    #[arg(long)]
    exclusive: bool,
    /// Timeline to follow [default: the cluster's at the target time, or else the current one].
    #[arg(long)]
    timeline: Option<u32>,
    /// Turn the stopped member's data directory into the copy, instead of restoring beside it.
    #[arg(long)]
    in_place: bool,
    /// Restore only the files that this database needs.
    #[arg(long, conflicts_with = "in_place")]
    database: Option<String>,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct TargetArgs {
    /// Time with a zone, such as '2026-01-31 12:34:56+00'.
    #[arg(long, value_parser = Target::time)]
    time: Option<Target>,
    /// WAL position, such as 16/B374D848.
    #[arg(long, value_parser = Target::lsn)]
    lsn: Option<Target>,
    /// Transaction ID.
    #[arg(long, value_parser = Target::xid)]
    xid: Option<Target>,
    /// Name of a restore point.
    #[arg(long, value_parser = Target::name)]
    name: Option<Target>,
    /// The end of the WAL.
    #[arg(long)]
    latest: bool,
}

impl From<RequestArgs> for Request {
    fn from(RequestArgs { target, exclusive, timeline, in_place, database }: RequestArgs) -> Self {
        let target = target.time.or(target.lsn).or(target.xid).or(target.name).unwrap_or(Target::Latest);
        Self { target, exclusive, timeline: timeline.map(Timeline), in_place, database }
    }
}

pub fn execute(command: Command, mut config: Config) -> anyhow::Result<()> {
    let only_reads = matches!(command, Command::Status | Command::LastTest);
    ensure!(only_reads || !geteuid().is_root(), "run this as the owner of the data directory (sudo -u postgres)");
    config.postgres.data_dir = data_dir::effective(&config.postgres.data_dir);
    let config = &config;
    if matches!(command, Command::Run | Command::Test { .. }) {
        program::log(&[]);
    }
    runtime::new()?.block_on(async {
        match command {
            Command::Catalog => print(listing::catalog(config).await.map_err(Into::into)).map(drop),
            Command::Plan(request) => print(planning::plan(config, &request.into()).await).map(drop),
            Command::FindDrop { database } => print(Box::pin(last_drop::find(config, &database)).await).map(drop),
            Command::Prepare(request) => print(planning::prepare(config, &request.into()).await).map(drop),
            Command::Run => Box::pin(worker::run(config)).await,
            Command::Status => print(store::read(config).map_err(Into::into)).map(drop),
            Command::ReleaseLocks => print(locks::release(config).await).map(drop),
            Command::Remove { abandoned_test: false } => print(removal::remove(config).await).map(drop),
            Command::Remove { abandoned_test: true } => print(removal::remove_abandoned_test(config).await).map(drop),
            Command::Test { scheduled } => match print(test(config, scheduled).await)?.and_then(|it| it.failure) {
                Some(failure) => bail!("the restore test failed: {failure}"),
                None => Ok(()),
            },
            Command::LastTest => print(Ok(store::last_test(config))).map(drop),
            Command::Standby(shape) => Box::pin(standby::create(config, shape)).await,
        }
    })
}

async fn test(config: &Config, scheduled: bool) -> anyhow::Result<Option<TestResult>> {
    if let Some(why) = needs_primary(config, "a restore test") {
        ensure!(scheduled, "{why}");
        return Ok(None);
    }
    let turn = if scheduled { Box::pin(test_turn::wait(config)).await } else { Ok(Some(Turn::Requested)) };
    let Some(turn) = turn.context("cannot tell which member runs the test")? else { return Ok(None) };
    verification::test(config, turn).await
}

/// Prints the outcome as an [`Answer`], and returns it.
pub(crate) fn print<T: Serialize>(outcome: anyhow::Result<T>) -> anyhow::Result<T> {
    let answer = outcome.map_err(worker::refusal).map_or_else(Answer::Refused, Answer::Ok);
    writeln!(std::io::stdout(), "{}", serde_json::to_string(&answer)?)?;
    Ok(Result::from(answer)?)
}
