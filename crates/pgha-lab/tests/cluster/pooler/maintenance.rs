//! The installer's maintenance verbs cause no error for clients of the pooler.

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{cluster::DATABASES, faults::CONVERGED, upkeep};

use super::clients::without_errors;
use crate::{life::SPARE, site::Site};

pub(crate) fn restart(site: &Site<'_>) -> Result<String> {
    let note = without_errors(site, || run(site, "restart", &[]))?;
    // An agent that restarts during an election loses its lease only on a slow host, so the order is checked too.
    for name in DATABASES {
        let journal = site.lab.host(name)?.run("journalctl --output=cat --unit=pgha-zookeeper --unit=pgha-agent")?;
        let before_agent = journal.rsplit_once("Stopping pgha-agent.service").context("no restart of the agent")?.0;
        let between = before_agent.rsplit_once("Started pgha-zookeeper.service").context("no restart of ZooKeeper")?.1;
        ensure!(
            between.contains("LEADER ELECTION TOOK"),
            "the agent on {name} was restarted before ZooKeeper was back"
        );
    }
    Ok(note)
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
