//! The arguments of `restart`, `reboot`, `remove`, `replace` and `destroy`.

use std::path::PathBuf;

use clap::Args;
use pgha_behavior::Name;
use pgha_inventory::Role;

#[derive(Debug, Args)]
pub(crate) struct RestartArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// Only these hosts
    #[arg(value_name = "HOST")]
    pub(crate) hosts: Vec<String>,

    /// Only the services of this role; may be repeated
    #[arg(long, value_parser = Role::ALL.map(Role::as_str))]
    pub(crate) role: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RebootArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// Only these hosts
    #[arg(value_name = "HOST")]
    pub(crate) hosts: Vec<String>,

    /// Only hosts that need a reboot for a kernel or library update
    #[arg(long)]
    pub(crate) needed: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// Names of the hosts; they may be unreachable
    #[arg(value_name = "HOST", required = true)]
    pub(crate) hosts: Vec<String>,

    /// Also delete databases, backups and other data
    #[arg(long)]
    pub(crate) with_data: bool,

    /// Go ahead even if no other repository can restore a part of the recovery window
    #[arg(long)]
    pub(crate) abandon_backups: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ReplaceArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// The host to replace
    pub(crate) old: String,

    /// The name of the new host
    pub(crate) new: String,

    /// Its address [default: its name]
    #[arg(long)]
    pub(crate) address: Option<String>,

    /// Its address on the cluster network, if different
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) cluster_address: Option<String>,

    /// Go ahead despite this difference in behavior; may be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) accept: Vec<Name>,

    /// Go ahead even if no other repository can restore a part of the recovery window
    #[arg(long)]
    pub(crate) abandon_backups: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DestroyArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// Confirm with the cluster's name instead of at the prompt; --yes is not enough
    #[arg(long)]
    pub(crate) name: Option<String>,

    /// Also delete databases, backups and other data
    #[arg(long)]
    pub(crate) with_data: bool,
}
