//! The guide's settings, applied to a cluster that is already running.

use anyhow::Result;
use pgha_lab::{faults::CONVERGED, release};

use super::{
    client::{ADMIN, Client, PASSWORD},
    guide::{self, CDC},
    switchover,
};
use crate::site::Site;

pub(crate) fn apply(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    for addition in guide::inventory() {
        site.extend(&release::current().adapt(addition))?;
    }
    site.converge()?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    client.sql(ADMIN, &format!("{} ALTER ROLE cdc PASSWORD '{PASSWORD}'", guide::block(CDC, "sql", 0)?))?;
    primary.run(guide::block(CDC, "sh", 1)?)?;
    switchover::await_slots(&cluster, 1)?;
    Ok("logical decoding, prepared transactions, pg_cron".to_owned())
}
