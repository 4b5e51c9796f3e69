//! The installer's maintenance verbs cause no error for clients of the pooler.

use anyhow::{Result, ensure};
use pgha_lab::{cluster::DATABASES, faults::CONVERGED, upkeep};

use super::clients::without_errors;
use crate::{life::SPARE, site::Site};

pub(crate) fn restart(site: &Site<'_>) -> Result<String> {
    without_errors(site, || run(site, "restart", &[]))
}

pub(crate) fn upgrade(site: &Site<'_>) -> Result<String> {
    for name in DATABASES {
        upkeep::offer_newer_postgres(&site.lab.host(name)?, 1)?;
    }
    without_errors(site, || run(site, "upgrade", &[]))
}

pub(crate) fn rotate(site: &Site<'_>) -> Result<String> {
    without_errors(site, || run(site, "rotate", &[]).and_then(|()| run(site, "rotate", &["--passwords"])))
}

pub(crate) fn reboot_primary(site: &Site<'_>) -> Result<String> {
    let primary = site.cluster()?.await_complete(CONVERGED)?.primary;
    without_errors(site, || run(site, "reboot", &[&primary]))
}

pub(crate) fn replace_primary(site: &Site<'_>) -> Result<String> {
    let primary = site.cluster()?.await_complete(CONVERGED)?.primary;
    let address = site.lab.host(SPARE)?.address().to_string();
    without_errors(site, || run(site, "replace", &[&primary, SPARE, "--address", &address]))
}

fn run(site: &Site<'_>, verb: &str, options: &[&str]) -> Result<()> {
    let said = site.order(verb, options)?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    Ok(())
}
