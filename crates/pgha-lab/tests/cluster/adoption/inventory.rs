//! The inventory that `init` writes.

use std::fs;

use anyhow::Result;

use super::case::Scene;
use crate::steps::run;

pub(super) const INVENTORY: &str = "inventory.toml";

/// Runs `init` with these further arguments, replacing the inventory of an earlier run.
pub(super) fn init(scene: &Scene<'_>, arguments: &str) -> Result<String> {
    let inventory = scene.controller.file(INVENTORY);
    if inventory.exists() {
        fs::remove_file(inventory)?;
    }
    let lab = scene.controller.lab;
    let keys = format!("--ssh-key {} --ssh-known-hosts {}", lab.identity().display(), lab.known_hosts().display());
    run(scene.controller, &format!("init {arguments} --ssh-user ops {keys}"))
}
