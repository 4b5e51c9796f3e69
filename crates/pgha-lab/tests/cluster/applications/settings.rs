//! The guide's settings, applied to a cluster that is already running.

use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::{faults::CONVERGED, release};
use toml::{Table, Value};

use super::{
    client::{ADMIN, Client, PASSWORD},
    guide::{self, CDC},
    switchover,
};
use crate::site::{Said, Site};

pub(crate) fn apply(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    for addition in guide::inventory() {
        extend_inventory(site, &release::current().adapt(addition))?;
    }
    install(site)?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    client.sql(ADMIN, &format!("{} ALTER ROLE cdc PASSWORD '{PASSWORD}'", guide::block(CDC, "sql", 0)?))?;
    primary.run(guide::block(CDC, "sh", 0)?)?;
    switchover::await_slots(&cluster, 1)?;
    Ok("logical decoding, prepared transactions, pg_cron".to_owned())
}

/// Adds TOML to the inventory. Values replace those of the same key.
pub(super) fn extend_inventory(site: &Site<'_>, addition: &str) -> Result<()> {
    let mut inventory: Table = fs::read_to_string(site.inventory())?.parse()?;
    merge(&mut inventory, addition.parse()?);
    Ok(fs::write(site.inventory(), inventory.to_string())?)
}

/// Runs the installer, which must succeed.
pub(super) fn install(site: &Site<'_>) -> Result<Said> {
    let said = site.install(&site.inventory(), &["--yes"])?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    Ok(said)
}

fn merge(table: &mut Table, addition: Table) {
    for (key, value) in addition {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(inner)), Value::Table(more)) => merge(inner, more),
            (_, value) => _ = table.insert(key, value),
        }
    }
}
