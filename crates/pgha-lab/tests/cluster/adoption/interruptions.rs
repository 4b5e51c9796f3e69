//! Kills the installer, or cuts a host's power, at each step. `PGHA_STEP` selects the steps whose name contains it.

use std::{collections::BTreeSet, fs, path::PathBuf, thread, time::Duration};

use anyhow::{Context as _, Result, ensure};

use super::case::Scene;
use super::clients::{Clients, Errors};
use super::health::{Side, UNSETTLED, await_both, begin_at, check_contents, follower, switch};
use super::section::repair;
use crate::sections::print;
use crate::steps::{Installer, run};

/// A command may be refused while a host recovers from a power cut.
const RETRIES: [Duration; 3] = [Duration::from_secs(3), Duration::from_secs(15), Duration::from_secs(30)];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// The opposite command follows. After the other faults, the same command does.
    KillAndReverse,
    Kill,
    PrimaryOff,
    /// On separate hosts, this is the server that is to take over.
    StandbyOff,
}

pub(crate) fn killed_and_resumed(scene: &Scene<'_>) -> Result<String> {
    at_each_step(scene, Fault::Kill)
}

pub(crate) fn killed_and_reversed(scene: &Scene<'_>) -> Result<String> {
    at_each_step(scene, Fault::KillAndReverse)
}

pub(crate) fn primary_powered_off(scene: &Scene<'_>) -> Result<String> {
    at_each_step(scene, Fault::PrimaryOff)
}

pub(crate) fn standby_powered_off(scene: &Scene<'_>) -> Result<String> {
    at_each_step(scene, Fault::StandbyOff)
}

/// After each command all servers boot, and the same side serves again without the installer.
pub(crate) fn all_powered_off(scene: &Scene<'_>) -> Result<String> {
    begin_at(scene, Side::Source)?;
    let clients = Clients::of_both_sides(scene, Errors::Allowed)?;
    for side in [Side::Pgha, Side::Source] {
        switch(scene, side)?;
        power_cycle(scene, &scene.case.servers())?;
        await_both(scene, side).context("after the boot")?;
        clients.lap()?;
    }
    clients.finish()
}

pub(super) fn power_cycle(scene: &Scene<'_>, hosts: &[&str]) -> Result<()> {
    for host in hosts {
        scene.host(host)?.power_off()?;
    }
    repair(scene.controller)
}

/// Runs a command that has no opposite. With a source of several hosts, it is first killed at each step; the other cases
/// cover the undisturbed run. Returns the number of kills.
pub(super) fn run_one_way(scene: &Scene<'_>, line: &str) -> Result<usize> {
    let mut seen = BTreeSet::new();
    if scene.case.sources.len() == 1 {
        run(scene.controller, line)?;
    } else {
        let line = format!("{line} --json");
        while let Some(step) = Installer::start(scene.controller, &line)?.await_new_step(&mut seen, || None)? {
            print(&format!("    killed at `{step}`"));
        }
    }
    Ok(seen.len())
}

/// Goes back and forth until neither command has a step left at which it was not interrupted.
fn at_each_step(scene: &Scene<'_>, fault: Fault) -> Result<String> {
    let mut side = Side::Source;
    let mut leader = begin_at(scene, side)?;
    let clients = Clients::of_both_sides(scene, Errors::Allowed)?;
    let (mut cutover, mut back, mut undisturbed) = (BTreeSet::new(), BTreeSet::new(), 0);
    fs::write(scene.controller.file(UNSETTLED), "")?;
    while undisturbed < 2 {
        let victim = match fault {
            Fault::Kill | Fault::KillAndReverse => None,
            Fault::PrimaryOff => Some(leader),
            Fault::StandbyOff => Some(follower(scene, leader)?),
        };
        let pid_file = pid_file(scene, leader)?;
        side = side.other();
        let seen = if side == Side::Pgha { &mut cutover } else { &mut back };
        let mut installer = Installer::start(scene.controller, &format!("{} --json", side.command()))?;
        let mut story = format!("to {side:?}");
        undisturbed += 1;
        // The middle of the critical step counts as a step too.
        let outage = || (!pid_file.exists()).then(|| "the outage".to_owned());
        if let Some(step) = installer.await_new_step(seen, outage)? {
            undisturbed = 0;
            if let Some(host) = victim {
                story += &format!(", {host} lost power at `{step}`");
                power_cycle(scene, &[host])?;
                installer.await_exit().with_context(|| story.clone())?;
            } else {
                story += &format!(", killed at `{step}`");
                drop(installer);
            }
            if fault == Fault::KillAndReverse {
                side = side.other();
            }
            let complete = || run(scene.controller, &side.command());
            if victim.is_some() { retry(complete) } else { complete() }.with_context(|| story.clone())?;
        }
        leader = await_both(scene, side).with_context(|| story.clone())?;
        print(&format!("    {story}: write gap {:.2?}", clients.lap().with_context(|| story.clone())?));
    }
    fs::remove_file(scene.controller.file(UNSETTLED))?;
    check_contents(scene)?;
    Ok(format!("at {} steps of the cutover and {} of the way back; {}", cutover.len(), back.len(), clients.finish()?))
}

/// A server's `postmaster.pid`, as seen from outside its host.
fn pid_file(scene: &Scene<'_>, name: &str) -> Result<PathBuf> {
    let host = scene.host(name)?;
    let data = host.run(&format!("realpath --relative-to=/ {}", scene.sql(name, "SHOW data_directory")?))?;
    let path = host.disk()?.join(data.trim()).join("postmaster.pid");
    ensure!(path.exists(), "{} is missing", path.display());
    Ok(path)
}

fn retry<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    for pause in RETRIES {
        match attempt() {
            Ok(result) => return Ok(result),
            Err(error) => print(&format!("    trying again in {pause:?} after {error:#}")),
        }
        thread::sleep(pause);
    }
    attempt()
}
