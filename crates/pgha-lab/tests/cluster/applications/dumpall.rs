//! A `pg_dumpall` of another server, whose roles have the names of pgha's own and other passwords.

use anyhow::{Result, ensure};
use pgha_lab::{cluster, faults::CONVERGED};

use super::{
    client::{ADMIN, Client, FOREIGN, PASSWORD, checksum, local_sql},
    guide, switchover,
};
use crate::site::Site;

pub(crate) fn load(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let objects = format!(
        "CREATE ROLE replicator LOGIN REPLICATION PASSWORD '{PASSWORD}';
         CREATE TABLE articles AS SELECT id, md5(id::text) FROM generate_series(1, 1000) id"
    );
    client.sql(FOREIGN, &objects)?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    let output =
        primary.exec(&format!("set -o pipefail; {}", guide::block("Load a dump of another server", "sh", 0)?))?;
    let unexpected = output.stderr.lines().any(|line| line.contains("ERROR") && !line.contains("already exists"));
    ensure!(output.success() && !unexpected, "loading the dump: {}", output.stderr);
    // At once: an operator has no reason to wait for the repair.
    let after = switchover::switch(&cluster)?;
    let original = client.sql(FOREIGN, &checksum("articles"))?;
    client.await_result(&format!("{ADMIN} dbname=shop"), &checksum("articles"), &original)?;
    Ok(format!("{} and {} stream, and the superuser's password is valid", after.sync, after.other))
}

/// Sets the passwords by hand, for the other sections.
pub(crate) fn restore_roles(site: &Site<'_>) -> Result<()> {
    let cluster = site.cluster()?;
    let primary = switchover::primary(&cluster)?;
    for (role, secret) in [("postgres", "superuser_password"), ("replicator", "replication_password")] {
        let password = cluster::secret(&site.secrets(), secret)?;
        let quiet = "SET log_min_duration_statement = -1; SET synchronous_commit = local";
        local_sql(&primary, &format!("{quiet}; ALTER ROLE {role} PASSWORD '{password}'"))?;
    }
    cluster.await_complete(CONVERGED)?;
    Ok(())
}
