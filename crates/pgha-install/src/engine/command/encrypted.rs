//! Keeps the encrypted copy of the credentials in step, before and after a command.

use super::context::Context;
use super::error::CommandError;
use crate::credentials::encrypted;

/// Includes the other site, whose files a command reads and changes too.
pub(crate) fn synchronize(context: &Context) -> Result<(), CommandError> {
    let inventory = context.options.inventory.as_path();
    // A pipe can be read only once.
    if !inventory.is_file() {
        return Ok(());
    }
    let cluster =
        match pgha_inventory::read(inventory).and_then(|it| pgha_inventory::load_without_files(inventory, &it)) {
            // The command reports it.
            Err(_) if !encrypted::is_used(inventory) => return Ok(()),
            cluster => cluster?,
        };
    let other = cluster.other_inventory().zip(cluster.other_site());
    for (path, site) in [(inventory, &cluster)].into_iter().chain(other).filter(|(path, _)| encrypted::is_used(path)) {
        if let Some(note) =
            encrypted::synchronize(path, site, context.options.read_only).map_err(CommandError::failed)?
        {
            context.remark(note);
        }
    }
    Ok(())
}
