//! A module a command.

mod backup;
mod backups;
mod config;
mod continue_alone;
mod discarded;
mod failover;
mod history;
mod list;
mod long_transaction;
mod members;
mod pause;
mod pooler;
mod reinit;
mod rejoining;
mod restart;
mod rolling_restart;
mod strict;
mod switchover;
mod top;
mod unlogged;
mod version;
mod why;

use clap::CommandFactory as _;

use crate::cli::{Cli, Command, shown};
use crate::failure::Failure;
use crate::settings::Settings;

/// Does what the command line asks for.
pub(crate) async fn run(cli: &Cli) -> Result<(), Failure> {
    if let Command::Generate(generate) = &cli.command {
        return Ok(generate.run(Cli::command(), shown)?);
    }
    let settings = Settings::load(cli)?;
    match &cli.command {
        Command::List(list) => list::list(&settings, list).await,
        Command::Topology(watch) => list::topology(&settings, watch).await,
        Command::History(output) => history::history(&settings, output).await,
        Command::Why(why) => why::why(&settings, why).await,
        Command::Top(arguments) => top::top(&settings, arguments).await,
        Command::Discarded(arguments) => discarded::discarded(&settings, arguments).await,
        Command::Backup(arguments) => backup::backup(&settings, arguments).await,
        Command::Backups(arguments) => backups::backups(&settings, arguments).await,
        Command::Version => version::version(&settings).await,
        Command::Generate(_) => unreachable!("handled above, because it needs no configuration file"),
        Command::Switchover(arguments) => switchover::switchover(&settings, arguments).await,
        Command::Failover(arguments) => failover::failover(&settings, arguments).await,
        Command::Pause => pause::pause(&settings, true).await,
        Command::Resume => pause::pause(&settings, false).await,
        Command::ContinueAlone { yes } => continue_alone::continue_alone(&settings, *yes).await,
        Command::Config(arguments) => config::config(&settings, arguments).await,
        Command::Pooler(arguments) => pooler::pooler(&settings, arguments).await,
        Command::Reinit(arguments) => reinit::reinit(&settings, arguments).await,
        Command::Wait(arguments) => rolling_restart::wait(&settings, arguments).await,
        Command::Restart(arguments) => match &arguments.member {
            Some(member) => restart::restart(&settings, member, arguments).await,
            None => rolling_restart::restart_cluster(&settings, arguments).await,
        },
    }
}
