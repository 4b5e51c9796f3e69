//! Side copies from the repository of a promoted site, and of a demoted one.

use std::{thread, time::Duration};

use anyhow::{Context as _, Result, ensure};

use super::health::{Roles, await_healthy, replicate};
use super::layout::Sites;
use super::switchover::switch;

pub(super) const COUNT: &str = "SELECT count(*) FROM marks";
const BACKUP: &str = "timeout 180 pghactl backup --full";

/// A PITR to a time between two of the last commits before a site switchover.
pub(crate) fn before_switchover(sites: &Sites<'_>) -> Result<String> {
    let (old, new) = await_healthy(sites)?;
    sites.host(old.follower)?.run(BACKUP)?;
    // pgBackRest records the end of a backup in whole seconds.
    thread::sleep(Duration::from_secs(2));
    replicate(sites, old.site, &[])?;
    let (rows, time) = (sites.sql(old.leader, COUNT)?, sites.sql(old.leader, "SELECT clock_timestamp()::text")?);
    replicate(sites, old.site, &[])?;
    let (_, demoted) = switch(sites, new.site)?;
    check_copy(sites, demoted, &["--time", &time], &rows)?;
    Ok(format!("the demoted site {} restores the {rows} rows of {time}", old.site.name))
}

/// A side copy from a new backup has the primary's rows.
pub(super) fn restore_backup(sites: &Sites<'_>, primary: Roles) -> Result<()> {
    sites.host(primary.follower)?.run(BACKUP)?;
    check_copy(sites, primary, &["--latest"], &sites.sql(primary.leader, COUNT)?)
}

fn check_copy(sites: &Sites<'_>, at: Roles, target: &[&str], rows: &str) -> Result<()> {
    let (name, host) = (at.site.name, sites.host(at.follower)?);
    sites.run("restore", name, &["--remove-copy"])?;
    let output = sites.run("restore", name, &[target, &["--copy", at.follower]].concat())?;
    let psql = output.lines().find_map(|line| line.split_once("To read it, run there"));
    let (_, psql) = psql.with_context(|| format!("no psql command in:\n{output}"))?;
    let restored = host.run(&format!("{psql} -XAtq --command='\\connect app' --command='{COUNT}'"))?;
    ensure!(restored.trim() == rows, "the copy has {} rows instead of {rows}:\n{output}", restored.trim());
    sites.run("restore", name, &["--remove-copy"]).map(drop)
}
