//! The arguments of `pgha-install upgrade --major`, and its help text.

use clap::Args;
use pgha_behavior::Name;

use super::plan::Goal;
use super::request::Request;
use super::selection::Reserve;

pub(crate) const HELP: &str = "\
EXAMPLES
  pgha-install upgrade inventory.toml                     minor versions
  pgha-install upgrade inventory.toml --major --rehearse  try it on a side copy
  pgha-install upgrade inventory.toml --major             rehearse and upgrade
  pgha-install upgrade inventory.toml --major --finish    give up the way back

For --major, change `postgres` in the inventory first. After an interruption,
run the same command again. See docs/guides/major-upgrade.md.";

const FORWARD: [&str; 7] = ["rehearse", "reserve", "no_reserve", "query", "database", "accept_losses", "accept"];

#[derive(Debug, Args)]
#[group(conflicts_with = "hosts")]
pub(crate) struct MajorArgs {
    /// Upgrade PostgreSQL to the inventory's major version instead
    #[arg(long)]
    major: bool,
    /// Stop after the rehearsal on a side copy
    #[arg(long, requires = "major")]
    rehearse: bool,
    /// Reclone the reserve standby, and delete the other version's data
    #[arg(long, requires = "major", conflicts_with_all = FORWARD)]
    finish: bool,
    /// Promote the reserve standby; every commit since the upgrade is lost
    #[arg(long, requires = "major", conflicts_with = "finish", conflicts_with_all = FORWARD)]
    back: bool,
    /// The standby that keeps the old version as the way back
    #[arg(long, value_name = "HOST", requires = "major")]
    reserve: Option<String>,
    /// Upgrade all standbys, and keep no way back
    #[arg(long, requires = "major", conflicts_with = "reserve")]
    no_reserve: bool,
    /// A query that must succeed in the rehearsal [default: that of the restore test]
    #[arg(long, value_name = "SQL", requires = "major")]
    query: Option<String>,
    /// The database of that query [default: that of the restore test]
    #[arg(long, value_name = "NAME", requires = "major")]
    database: Option<String>,
    /// Upgrade although the checks report that something is lost
    #[arg(long, requires = "major")]
    accept_losses: bool,
    /// Go ahead despite this difference in behavior; may be repeated
    #[arg(long, value_name = "NAME", requires = "major")]
    pub(crate) accept: Vec<Name>,
}

impl MajorArgs {
    /// `None` for a minor upgrade.
    pub(crate) fn request(&self) -> Option<Request> {
        let goal = match (self.rehearse, self.back, self.finish) {
            (true, _, _) => Goal::Rehearse,
            (_, true, _) => Goal::Back,
            (_, _, true) => Goal::Finish,
            _ => Goal::Upgrade,
        };
        let unnamed = if self.no_reserve { Reserve::None } else { Reserve::Automatic };
        self.major.then(|| Request {
            goal,
            reserve: self.reserve.clone().map_or(unnamed, Reserve::Named),
            query: self.query.clone(),
            database: self.database.clone(),
            accepts_losses: self.accept_losses,
        })
    }
}
