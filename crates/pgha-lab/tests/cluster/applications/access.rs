//! What the inventory forbids is forbidden through HAProxy too.

use std::{fs, time::Duration};

use anyhow::{Result, ensure};
use pgha_lab::wait::until;

use super::{
    client::{Client, READ, WRITE, psql},
    guide,
};
use crate::site::Site;

/// Admits the controller, but not the applications' host. The controller's superuser comes through HAProxy.
const NETWORKS: &str = "[postgres]\nclients = ['10.77.0.1/32']\nsuperuser = ['10.77.0.1/32', '10.77.0.14/32']";
const REJECT: &str = "[postgres]\npublic_databases = ['postgres']\nhba = ['host app app all reject']";
/// For the members and HAProxy to reload.
const RELOAD: Duration = Duration::from_secs(10);

pub(crate) fn client_networks(site: &Site<'_>) -> Result<String> {
    with_inventory(site, NETWORKS, |plan, client| {
        let refusals = [await_refusal(client, WRITE)?, await_refusal(client, READ)?];
        site.cluster()?.application(&site.secrets())?.query("SELECT", RELOAD)?;
        let warned = plan.lines().any(|line| line.contains("superuser") && line.contains("lb1"));
        ensure!(warned, "no warning that `superuser` covers lb1:\n{plan}");
        Ok(guide::explained(&refusals.concat())?.to_owned())
    })
}

pub(crate) fn hba_reject(site: &Site<'_>) -> Result<String> {
    with_inventory(site, REJECT, |_, client| {
        for server in [WRITE, READ] {
            let refusal = await_refusal(client, server)?;
            ensure!(refusal.contains("pg_hba.conf rejects connection"), "{refusal}");
        }
        client.sql(&format!("{WRITE} dbname=postgres"), "SELECT")?;
        Ok("rejected on both ports, and only in that database".to_owned())
    })
}

/// Installs a changed inventory, checks the installer's output and the cluster, and restores the inventory in any case.
fn with_inventory(site: &Site<'_>, addition: &str, check: impl Fn(&str, &Client) -> Result<String>) -> Result<String> {
    let (original, client) = (fs::read(site.inventory())?, Client::of(site)?);
    site.extend(addition)?;
    let result = site.converge().and_then(|said| check(&said.text, &client));
    fs::write(site.inventory(), original)?;
    site.converge()?;
    client.await_result(WRITE, "SELECT 1", "1")?;
    result
}

/// The error with which a login fails.
fn await_refusal(client: &Client, server: &str) -> Result<String> {
    Ok(until(&format!("a refusal of `{server}`"), RELOAD, || {
        let login = client.host.exec(&psql(server))?;
        Ok(if login.success() { Err("the login succeeds".to_owned()) } else { Ok(login.stderr) })
    })?)
}
