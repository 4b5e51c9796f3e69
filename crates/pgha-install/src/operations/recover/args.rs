//! The arguments of `pgha-install recover`, and its help text.

use std::path::PathBuf;

use clap::Args;

pub(crate) const HELP: &str = "\
WHAT IT DOES
  Says whether commits may be lost, and asks for confirmation. Then it starts
  a new ZooKeeper ensemble, excludes the lost hosts, promotes the most
  advanced survivor and updates the inventory. The lost hosts must be powered
  off. To resume, run the same command again.

EXIT STATUS
  0  the cluster has a primary (--plan: the plan was printed)
  1  failed, declined, or refused because a quorum or a named host answers
  2  invalid usage, or the inventory is invalid without the lost hosts
  3  with --plan --check: the recovery is possible
  4  some hosts failed; fix the cause and run again

EXAMPLES
  pgha-install recover inventory.toml db1 db2 --plan     show what may be lost
  pgha-install recover inventory.toml db1 db2            recover without them
  pgha-install recover inventory.toml db1 db2 --readmit  add them again later

See docs/guides/disaster-recovery.md.";

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// The inventory, which lists the lost hosts too
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// The lost hosts
    #[arg(value_name = "HOST", required = true)]
    pub(crate) hosts: Vec<String>,

    /// Promote this member instead of the most advanced one; commits that it lacks are lost
    #[arg(long, value_name = "MEMBER")]
    pub(crate) candidate: Option<String>,

    /// After a recovery: reinstall these hosts, which have returned, and add them to the cluster
    #[arg(long, conflicts_with = "candidate")]
    pub(crate) readmit: bool,

    /// Make the hosts forget the other site, which is lost with its inventory or PKI directory
    #[arg(long, conflicts_with = "readmit")]
    pub(crate) unpair: bool,

    /// Take a surviving repository out of use even if no other one can restore a part of the recovery window
    #[arg(long)]
    pub(crate) abandon_backups: bool,
}
