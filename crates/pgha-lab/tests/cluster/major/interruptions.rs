//! The installer is killed, or the primary loses power, at each step. The cluster serves again without an operator.

use std::cell::Cell;
use std::fs;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::clients::Clients;
use super::setup::{NEW, OLD, UPGRADE, await_standbys, begin_at_old, check_contents, declare, primary, version};
use crate::site::Site;
use crate::steps::{fail_each_step, kill};

/// No client gets an error: the agents complete the outage alone.
pub(crate) fn killed(site: &Site<'_>) -> Result<String> {
    begin_at_old(site)?;
    let (clients, leader) = (Clients::start(site)?, primary(site)?);
    let converting = || stage(site, leader).filter(|stage| stage == "converting");
    let up = fail_each_step(site, UPGRADE, converting, |installer| {
        Ok(format!("{}; write gap {:.2?}", kill(installer)?, clients.lap()?))
    })?;
    ensure!(version(site)? == NEW, "the upgrade has not taken place");
    let rows = clients.finish(false)?;
    declare(site, OLD)?;
    let back = fail_each_step(site, &format!("{UPGRADE} --back"), || None, kill)?;
    let finish = fail_each_step(site, &format!("{UPGRADE} --finish"), || None, kill)?;
    ensure!(version(site)? == OLD, "the revert has not taken place");
    check_contents(site)?;
    Ok(format!("at {up} steps, {back} of --back and {finish} of --finish; {rows}"))
}

/// The host stays off until clients write again.
pub(crate) fn power_cuts(site: &Site<'_>) -> Result<String> {
    begin_at_old(site)?;
    let (clients, leader) = (Clients::start(site)?, Cell::new(primary(site)?));
    let steps = fail_each_step(
        site,
        UPGRADE,
        || stage(site, leader.get()),
        |installer| {
            let host = site.lab.host(leader.get())?;
            host.power_off()?;
            let (gap, serves) = (clients.lap_without(site, host.name())?, version(site)?);
            host.power_on()?;
            let code = installer.await_exit()?.code;
            await_standbys(site, if version(site)? == NEW { 1 } else { 2 })?;
            leader.set(primary(site)?);
            Ok(format!("{} lost power; PostgreSQL {serves} serves after {gap:.2?}; exit status {code:?}", host.name()))
        },
    )?;
    ensure!(version(site)? == NEW, "the upgrade has not taken place");
    check_contents(site)?;
    Ok(format!("at {steps} steps; {}", clients.finish(true)?))
}

/// A member's stage within the outage, as its disk shows it.
fn stage(site: &Site<'_>, member: &str) -> Option<String> {
    let disk = site.lab.host(member).ok()?.disk().ok()?;
    let state: Value = serde_json::from_slice(&fs::read(disk.join("var/lib/pgha/upgrade.json")).ok()?).ok()?;
    match state["stage"].as_str()? {
        "staged" if disk.join("var/lib/postgresql/15/pgha/postmaster.pid").exists() => None,
        "staged" => Some("stopped".to_owned()),
        stage => Some(stage.to_owned()),
    }
}
