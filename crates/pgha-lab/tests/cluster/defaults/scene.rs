//! The cluster of `init --virtual-ip --pooler` on db1 to db3. Its inventory is the site's.

use std::fs;

use anyhow::Result;
use pgha_lab::{
    cluster::Cluster,
    faults::{CONVERGED, PGHA},
    quickstart::{Quickstart, VIRTUAL_IP, WRITE_PORT},
};

use crate::site::Site;

const ORIGINAL: &str = "original.txt";

pub(crate) fn quickstart<'a>(site: &Site<'a>) -> Quickstart<'a> {
    Quickstart::at(site.lab, site.inventory())
}

/// Use this instead of [`Site::cluster`], which needs lb1.
pub(crate) fn cluster<'a>(site: &Site<'a>) -> Result<Cluster<'a>> {
    Ok(quickstart(site).cluster((VIRTUAL_IP, WRITE_PORT).into())?)
}

pub(crate) fn install(site: &Site<'_>) -> Result<String> {
    let quickstart = quickstart(site);
    fs::remove_file(site.inventory())?;
    quickstart.init(&Site::programs(), &[&format!("--virtual-ip={VIRTUAL_IP}"), "--pooler"])?;
    fs::copy(site.inventory(), site.file(ORIGINAL))?;
    quickstart.install(&Site::programs())?;
    Ok(quickstart.printed("Connect")?)
}

/// Applies the inventory of `init` again.
pub(crate) fn restore(site: &Site<'_>) -> Result<()> {
    fs::copy(site.file(ORIGINAL), site.inventory())?;
    site.converge().map(drop)
}

/// After a failed section.
pub(crate) fn repair(site: &Site<'_>) -> Result<()> {
    pgha_lab::bench::repair(&cluster(site)?, &PGHA)?;
    restore(site)?;
    Ok(cluster(site)?.await_complete(CONVERGED).map(drop)?)
}
