//! The arguments of `pgha-install restore`, and its help text.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use pgha_core::restore::{Request, Target};
use pgha_core::types::lsn::Timeline;

use super::table::Mode;
use super::{database, tables};

const AFTER_HELP: &str = "\
WHAT IT DOES
  Restores a backup beside the data of one member and replays WAL up to the
  target, while the cluster keeps serving. It then shows what would be
  discarded and asks. The copy becomes the primary, the other members follow,
  and a full backup starts. Run the same command again to resume it.

  With --database or --table, only that is taken from the copy, and the cluster
  keeps all other commits.

  `pghactl backups` lists the times that can be restored.

EXAMPLES
  pgha-install restore inventory.toml --time '2027-01-31 12:34:56+00' --plan
  pgha-install restore inventory.toml --time '2027-01-31 12:34:56+00'
  pgha-install restore inventory.toml --time 2027-01-31T12:34:56Z --table orders
  pgha-install restore inventory.toml --database shop --before-drop
  pgha-install restore inventory.toml --database shop --latest --as shop_dev
  pgha-install restore inventory.toml --xid 7403 --exclusive --copy db3
  pgha-install restore inventory.toml --remove-copy
  pgha-install restore inventory.toml --test";

/// Each option for tables or a database lists these, because clap waives `requires` if the required option has a conflict.
const WITHOUT_TABLES: [&str; 4] = ["copy", "in_place", "remove_copy", "test"];

/// Exactly one target, `--remove-copy` or `--test`, and the options that apply to it.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
#[command(group(ArgGroup::new("task").required(true)))]
#[command(group(ArgGroup::new("objects").multiple(true)))]
pub(crate) struct RestoreArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// Restore to this time, which needs a zone: '2027-01-31 12:34:56+00', 2027-01-31T12:34:56Z
    #[arg(long, group = "task", value_parser = Target::time)]
    time: Option<Target>,

    /// Restore to this WAL position
    #[arg(long, group = "task", value_parser = Target::lsn)]
    lsn: Option<Target>,

    /// Restore to the commit of this transaction
    #[arg(long, group = "task", value_parser = Target::xid)]
    xid: Option<Target>,

    /// Restore to this named restore point
    #[arg(long, group = "task", value_parser = Target::name)]
    name: Option<Target>,

    /// Restore to the end of the archived WAL
    #[arg(long, group = "task")]
    latest: bool,

    /// Restore --database to just before its last DROP DATABASE, which is searched for in the archive
    #[arg(long, group = "task", requires = "database", conflicts_with_all = WITHOUT_TABLES)]
    #[arg(conflicts_with_all = ["table", "exclusive", "timeline"])]
    before_drop: bool,

    /// Stop just before the time, position or transaction instead of just after it
    #[arg(long, conflicts_with_all = ["name", "latest", "remove_copy", "test"])]
    exclusive: bool,

    /// Follow this timeline [default: the one that the cluster was on at --time, or else the current one]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..), conflicts_with_all = ["remove_copy", "test"])]
    timeline: Option<u32>,

    /// The member to work on [default: a healthy standby with enough disk space]
    #[arg(long)]
    pub(crate) host: Option<String>,

    /// Overwrite that member's data instead of restoring beside it; the member is out of service meanwhile
    #[arg(long, conflicts_with_all = ["copy", "remove_copy", "test"])]
    in_place: bool,

    /// Only restore a read-only side copy on this member and print how to connect; the cluster is not changed
    #[arg(long, value_name = "HOST", conflicts_with_all = ["host", "remove_copy", "test"])]
    pub(crate) copy: Option<String>,

    /// Restore only these tables, each into a new table beside the live one; names are quoted as in SQL
    #[arg(long, value_name = "NAME", num_args = 1.., group = "objects", conflicts_with_all = WITHOUT_TABLES)]
    table: Vec<String>,

    /// Restore only this database; with --table, the database of the tables [default: the inventory's only database]
    #[arg(long, value_name = "NAME", group = "objects", conflicts_with_all = WITHOUT_TABLES)]
    database: Option<String>,

    /// Give the restored database this name
    #[arg(long = "as", value_name = "NEW", requires = "database", conflicts_with = "table")]
    #[arg(conflicts_with_all = WITHOUT_TABLES)]
    new_name: Option<String>,

    /// Replace the rows of the live tables and create dropped ones again, or keep an existing database under another name
    #[arg(long, requires = "objects", conflicts_with_all = WITHOUT_TABLES)]
    replace: bool,

    /// Remove the side copies, or only that of --host; this also cancels an unfinished restore
    #[arg(long, group = "task")]
    remove_copy: bool,

    /// Run a restore test: restore the newest backup, check it and remove it
    #[arg(long, group = "task")]
    pub(crate) test: bool,
}

impl RestoreArgs {
    /// `None` without `--table`.
    pub(crate) fn tables(&self) -> Option<tables::Selection<'_>> {
        let mode = if self.replace { Mode::Replace } else { Mode::Beside };
        let selection = tables::Selection { names: &self.table, database: self.database.as_deref(), mode };
        (!self.table.is_empty()).then_some(selection)
    }

    /// `None` unless a whole database is restored.
    pub(crate) fn database(&self) -> Option<database::Selection<'_>> {
        let name = self.database.as_deref().filter(|_| self.table.is_empty())?;
        Some(database::Selection { name, new_name: self.new_name.as_deref().unwrap_or(name), replaces: self.replace })
    }

    /// `None` for `--before-drop`, `--remove-copy` and `--test`.
    pub(crate) fn request(&self) -> Option<Request> {
        let named = [&self.time, &self.lsn, &self.xid, &self.name].into_iter().flatten().next().cloned();
        let target = named.or(self.latest.then_some(Target::Latest))?;
        let (exclusive, timeline, in_place) = (self.exclusive, self.timeline.map(Timeline), self.in_place);
        Some(Request { target, exclusive, timeline, in_place, database: None })
    }
}
