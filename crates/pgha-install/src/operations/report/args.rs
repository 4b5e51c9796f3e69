//! The arguments of `report`.

use std::path::PathBuf;

use clap::Args;

use crate::operations::logs::args::Period;

pub(crate) const HELP: &str = "\
The archive has the inventory, the logs of the period, and of each host its
versions, units, agent.toml, decision journals, and the output of pghactl
list, why, history and config. It has no passwords, keys or values of
settings that may be secret. It does have the names of hosts, users,
databases and tables, and whatever you have had PostgreSQL or a hook log.";

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    #[command(flatten)]
    pub(crate) period: Period,

    /// Write the archive to this file [default: STEM.report.tar.gz]
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
}
