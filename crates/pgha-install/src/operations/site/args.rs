//! The arguments of `pgha-install site`, and its help text.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use pgha_behavior::Name;

pub(crate) const HELP: &str = "\
EXIT STATUS
  0  done, or nothing to do (status: both sites are healthy)
  1  failed, declined or refused; the message says how to go on
  2  invalid usage or inventory
  3  with --plan --check: there is something to do
  4  the site has its new role, but a host or the other site needs attention
     (status: a site needs attention)

EXAMPLES
  pgha-install site status dr.toml          show both sites
  pgha-install site switchover dr.toml      make dr the primary site
  pgha-install site promote dr.toml --plan  main is lost: show what may be lost
  pgha-install site promote dr.toml         go on without main
  pgha-install site rejoin main.toml        main is back: let it follow dr

To resume an interrupted command, run it again. See docs/guides/sites.md.";

#[derive(Debug, Subcommand)]
pub(crate) enum SiteVerb {
    /// Show the mode, members and lag of both sites
    #[command(after_help = HELP)]
    Status(SiteArgs),
    /// Make this site the primary site without losing a commit; the other site follows it
    #[command(after_help = HELP)]
    Switchover {
        #[command(flatten)]
        site: SiteArgs,

        /// Go ahead despite this difference in behavior; may be repeated
        #[arg(long, value_name = "NAME")]
        accept: Vec<Name>,
    },
    /// Make this site the primary site after its source is lost; commits that it lacks are lost
    #[command(after_help = HELP)]
    Promote(SiteArgs),
    /// Rewind this site so that it follows the primary site; its diverged WAL is saved
    #[command(after_help = HELP)]
    Rejoin(SiteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct SiteArgs {
    /// The inventory of this site
    #[arg(value_name = "INVENTORY")]
    inventory: PathBuf,
}

impl SiteVerb {
    pub(crate) fn inventory(&self) -> &Path {
        let (Self::Status(site) | Self::Switchover { site, .. } | Self::Promote(site) | Self::Rejoin(site)) = self;
        &site.inventory
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Status(_) => "site status",
            Self::Switchover { .. } => "site switchover",
            Self::Promote(_) => "site promote",
            Self::Rejoin(_) => "site rejoin",
        }
    }
}
