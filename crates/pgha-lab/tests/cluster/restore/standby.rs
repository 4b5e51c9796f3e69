//! A clone from the repository, for which pgBackRest and PostgreSQL run in the sandbox of the agent's unit.

use anyhow::{Result, ensure};
use pgha_lab::cluster::reinit;

use super::data::{LIMIT, Moment, create, value};
use super::repository::take_backup;
use crate::site::Site;

const TABLE: &str = "after_backup";

pub(crate) fn clone_from_repository(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    create(cluster, TABLE)?;
    let moment = Moment::of(cluster, TABLE)?;
    let members = cluster.await_complete(LIMIT)?;
    let (primary, standby) = (cluster.host(&members.primary)?, cluster.host(&members.other)?);
    let data = value(cluster, "SHOW data_directory")?;

    // Only large data is restored. This file counts as data, but no backup copies it.
    let ballast = format!("{data}/global/pg_internal.init.1");
    primary.run(&format!("runuser -u postgres -- fallocate --length=6G {ballast}"))?;
    let cloned = reinit(&primary, &standby, LIMIT);
    primary.run(&format!("rm {ballast}"))?;
    cloned?;

    let log = standby.run("journalctl --unit=pgha-agent --output=cat")?;
    let is_restored = log.contains("cloning from the repository") && !log.contains("pg_basebackup instead");
    ensure!(is_restored, "{} was not restored:\n{}", standby.name(), standby.journal("pgha-agent", 40)?);
    moment.await_on_all_members(cluster)?;
    standby.run(&format!("test ! -e {data}.restore"))?;
    cluster.write(&format!("DROP TABLE {TABLE}"))?;
    Ok(format!("{} has the rows that followed the backup", standby.name()))
}
