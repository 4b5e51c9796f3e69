//! The arguments of `pgha-install adopt`, and its help text.

use std::path::PathBuf;

use clap::Args;
use pgha_behavior::Name;

use super::task::Goal;

pub(crate) const HELP: &str = "\
EXAMPLES
  pgha-install adopt inventory.toml            install; the source keeps serving
  pgha-install adopt inventory.toml --cutover  pgha gets the primary
  pgha-install adopt inventory.toml --back     the source gets it back
  pgha-install adopt inventory.toml --finish   give up the way back

`pgha-install init --from` writes the inventory. After an interruption, run the
same command again, or the opposite one. See docs/guides/migration.md.";

#[derive(Debug, Args)]
pub(crate) struct AdoptArgs {
    /// The inventory, which names the source
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    /// Stop the source's primary and give pgha the primary, without losing a commit
    #[arg(long, conflicts_with_all = ["back", "finish"])]
    cutover: bool,

    /// Return the primary to the source's manager, without losing a commit
    #[arg(long, conflicts_with = "finish")]
    back: bool,

    /// Give up the way back after a cutover; no data is deleted
    #[arg(long)]
    finish: bool,

    /// Go ahead despite this difference in behavior; may be repeated
    #[arg(long, value_name = "NAME", conflicts_with = "finish")]
    pub(crate) accept: Vec<Name>,
}

impl AdoptArgs {
    pub(crate) fn goal(&self) -> Goal {
        match (self.cutover, self.back, self.finish) {
            (true, _, _) => Goal::Cutover,
            (_, true, _) => Goal::Back,
            (_, _, true) => Goal::Finish,
            _ => Goal::Prepare,
        }
    }
}
