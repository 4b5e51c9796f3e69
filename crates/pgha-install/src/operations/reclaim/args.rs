//! The arguments of `pgha-install reclaim`, and its help text.

use std::path::PathBuf;

use clap::Args;

use super::command::Request;

pub(crate) const HELP: &str = "\
WHAT IT DOES
  Rebuilds the secrets file, the PKI directory and the files that the
  inventory names from the copies on the hosts. It overwrites no secret.
  Then it brings the hosts up to date, and renews without downtime what no
  host has: ZooKeeper's password and the keys of the CAs. The passwords of
  applications do not change. To resume, run the same command again.

  Clients that verify the server's certificate need the new CA, so the
  servers keep their certificates until you pass --reissue.

EXIT STATUS
  0  done, or only --reissue is left (--plan: the plan was printed)
  1  failed or refused, for example because the hosts disagree
  2  invalid usage, inventory or binaries
  3  with --plan --check: there is something to change
  4  a host is unreachable or failed; what the others have was saved

EXAMPLES
  pgha-install reclaim inventory.toml --plan     show what the hosts have
  pgha-install reclaim inventory.toml            all that clients do not notice
  pgha-install reclaim inventory.toml --reissue  also switch to the new CA

See docs/guides/disaster-recovery.md#replace-the-control-node.";

#[derive(Debug, Args)]
pub(crate) struct ReclaimArgs {
    /// The inventory, as it was last applied
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// Switch the servers to the new CA, which locks out clients that trust only the old one; --yes is not enough
    #[arg(long)]
    reissue: bool,

    /// If the hosts disagree, use the copies of this one; may be repeated
    #[arg(long, value_name = "HOST")]
    from: Vec<String>,

    /// Renew everything at once without the unreachable hosts, and start the cluster; all agents must be stopped
    #[arg(long, requires = "reissue")]
    offline: bool,
}

impl ReclaimArgs {
    pub(crate) fn request(&self) -> Request<'_> {
        Request { from: &self.from, reissue: self.reissue, offline: self.offline }
    }
}
