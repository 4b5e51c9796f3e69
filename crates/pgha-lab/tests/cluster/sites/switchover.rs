//! Site switchovers under pooled clients: many in a row, over a slow link, and with an installer that is killed.

use std::{
    env,
    io::{BufRead as _, BufReader},
    path::Path,
    process::Stdio,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{faults::CONVERGED, site_link::replace_receive_buffer, wait::until};
use serde_json::Value;

use super::clients::{Clients, with_one_writer};
use super::consumer::{self, Consumer};
use super::health::{Roles, await_healthy, await_primary_at, wait};
use super::install::{ports_and_status, second_runs};
use super::layout::{Layout, Sites};
use crate::behavior::{self, CREATE_DICTIONARY, CREATE_FUNCTION, DROP_BOTH, LIBRARY, SYNONYM, USE_DICTIONARY};
use crate::sections::print;

/// `PGHA_SWITCHOVERS` overrides it for a measurement.
const SWITCHOVERS: usize = 2;
/// Switchovers within the primary site, for comparison.
const LOCAL: usize = 3;

/// `--plan` and a switchover to the primary site do nothing. A real one carries a dictionary's file over, and stops for a
/// missing library until that is accepted. Afterwards the sites work in their new roles.
pub(crate) fn reversed(sites: &Sites<'_>) -> Result<String> {
    let (primary, standby) = await_healthy(sites)?;
    let plan = sites.run("site switchover", standby.site.name, &["--plan"])?;
    ensure!(await_healthy(sites)? == (primary, standby), "--plan has moved a leader:\n{plan}");
    ensure!(switch(sites, primary.site)? == (primary, standby), "a switchover to the primary site has moved a leader");
    behavior::write_both(&sites.host(primary.leader)?)?;
    sites.sql(primary.leader, &format!("{CREATE_DICTIONARY}; {CREATE_FUNCTION}"))?;
    let attempt = |options: &[&str]| sites.try_run("site switchover", standby.site.name, options);
    behavior::require_refusal(&attempt(&["--yes"])?)?;
    ensure!(await_healthy(sites)? == (primary, standby), "a refused switchover has moved a leader");
    behavior::require_acceptance(&attempt(&["--yes", "--accept", LIBRARY])?)?;
    let (promoted, _) = await_primary_at(sites, standby.site)?;
    for member in standby.site.members {
        ensure!(sites.sql(member, USE_DICTIONARY)? == SYNONYM, "the dictionary on {member} has no synonym");
    }
    sites.sql(promoted.leader, DROP_BOTH)?;
    Ok(format!("{}; {}", second_runs(sites)?, ports_and_status(sites)?))
}

/// A small receive buffer limits the stream to about 1.5 MB/s, and almost a whole segment precedes the shutdown checkpoint.
pub(crate) fn over_slow_link(sites: &Sites<'_>) -> Result<String> {
    let (primary, standby) = await_healthy(sites)?;
    let received = |lsn: &str| {
        let sql =
            format!("SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming' AND flushed_lsn >= '{lsn}'");
        wait("the standby leader to stream", || {
            ensure!(sites.sql(standby.leader, &sql)? == "1", "it has not received {lsn}");
            Ok(())
        })
    };
    let mark = || sites.sql(primary.leader, "CHECKPOINT; SELECT pg_current_wal_flush_lsn()");
    sites.sql(primary.leader, "SELECT pg_switch_wal()")?;
    received(&mark()?)?;

    let host = sites.host(standby.leader)?;
    let usual = replace_receive_buffer(&host, "4096 65536 65536")?;
    let reconnect = || {
        let receiver = sites.sql(standby.leader, "SELECT pid FROM pg_stat_wal_receiver")?;
        host.run(&format!("kill {receiver}"))?;
        received(&mark()?)?;
        await_healthy(sites)
    };
    let switched = reconnect().and_then(|_| {
        let clients = Clients::at(sites, &[primary.site])?;
        clients.lap(primary.site)?;
        switch(sites, standby.site)?;
        Ok((clients.lap(primary.site)?[0], clients.finish()?))
    });
    replace_receive_buffer(&host, &usual)?;
    let (gap, outcome) = switched?;
    ensure!(gap > Duration::from_secs(6), "the link was not slow: the write gap was {gap:.1?}");
    Ok(format!("write gap {gap:.1?}; {outcome}"))
}

pub(crate) fn many(sites: &Sites<'_>) -> Result<String> {
    let count =
        env::var("PGHA_SWITCHOVERS").map_or(Ok(SWITCHOVERS), |text| text.parse()).context("PGHA_SWITCHOVERS")?;
    ensure!(count > 0, "PGHA_SWITCHOVERS must be at least 1");
    await_healthy(sites)?;
    let consumer = Consumer::start(sites)?;
    let (mut primary, mut standby) = await_healthy(sites)?;
    let clients = Clients::at_both(sites)?;
    let mut laps = Vec::new();
    for number in 0..count + LOCAL.min(count) {
        consumer::await_ready(sites)?;
        let from = primary;
        clients.lap(from.site)?;
        (primary, standby) = if number < count {
            switch(sites, standby.site)?
        } else {
            sites.host(from.follower)?.run(&format!("pghactl switchover --candidate {} --yes", from.follower))?;
            await_primary_at(sites, from.site)?
        };
        let [near, far] = clients.lap(from.site)?;
        let (old, new, site) = (from.leader, primary.leader, from.site.name);
        print(&format!("    {old} to {new}: write gap {near:.2?} at {site}, {far:.2?} at the other site"));
        laps.push([near, far]);
    }
    let (between, within) = laps.split_at(count);
    let compare = |index: usize| {
        let ((median, longest), (local, _)) = (spread(between, index), spread(within, index));
        let ratio = median.div_duration_f64(local);
        format!("median {median:.2?}, {ratio:.1} times a local switchover's {local:.2?}, longest {longest:.2?}")
    };
    let gaps = format!("gap at the former primary's site: {}; at the other site: {}", compare(0), compare(1));
    Ok(format!("{count} switchovers, {}; {}; {gaps} (goal 5 times)", clients.finish()?, consumer.finish(sites)?))
}

/// The median and the longest gap of one site's clients.
fn spread(laps: &[[Duration; 2]], index: usize) -> (Duration, Duration) {
    let mut gaps: Vec<_> = laps.iter().map(|lap| lap[index]).collect();
    gaps.sort();
    let median = pgha_lab::median(gaps.iter().map(Duration::as_secs_f64)).unwrap_or_default();
    (Duration::from_secs_f64(median), gaps[gaps.len() - 1])
}

/// The agents complete or cancel the switchover by themselves, and the same command then finishes the workflow.
pub(crate) fn installer_killed(sites: &Sites<'_>) -> Result<String> {
    let (mut primary, mut standby) = await_healthy(sites)?;
    let clients = Clients::at_both(sites)?;
    let resume = |to: &Layout| await_healthy(sites).and_then(|_| switch(sites, to));
    let steps = with_one_writer(sites, || {
        let mut step = 0;
        loop {
            step += 1;
            let (steps, events) = kill_at_step(sites, standby.site, step)?;
            (primary, standby) =
                resume(standby.site).with_context(|| format!("the installer was killed after:\n{events}"))?;
            if step >= steps {
                break;
            }
        }
        kill_during_demotion(sites, primary.leader, standby.site)?;
        resume(standby.site).context("the installer was killed during the demotion")?;
        Ok(step)
    })?;
    Ok(format!("killed at {steps} steps and during the demotion; {}", clients.finish()?))
}

/// Kills the installer when it starts a step, counted from 1. Returns the number of planned steps, and the events.
fn kill_at_step(sites: &Sites<'_>, to: &Layout, step: usize) -> Result<(usize, String)> {
    let inventory = sites.inventory(to.name);
    let mut command = sites.controller.installer(Path::new("site"), &["switchover", &inventory, "--yes", "--json"])?;
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let (mut planned, mut started, mut events) = (0, 0, String::new());
    for line in BufReader::new(child.stdout.take().context("no standard output")?).lines().map_while(Result::ok) {
        events += &format!("{line}\n");
        let event: Value = serde_json::from_str(&line).unwrap_or_default();
        if event["event"] == "workflow_planned" {
            planned = event["steps"].as_array().into_iter().flatten().filter(|it| it["done"] != true).count();
        }
        started += usize::from(event["event"] == "workflow_step_started");
        if started == step {
            child.kill()?;
            break;
        }
    }
    child.wait()?;
    ensure!(started == step && planned >= step, "the installer did not reach step {step} of {planned}:\n{events}");
    Ok((planned, events))
}

fn kill_during_demotion(sites: &Sites<'_>, primary: &str, to: &Layout) -> Result<()> {
    let mut child = sites.controller.start(Path::new("site"), &["switchover", &sites.inventory(to.name), "--yes"])?;
    let begun = until("the demotion", CONVERGED, || {
        Ok(match sites.json(primary, "/pgha") {
            Ok(status) if status["site"]["mode"] != "primary" => Ok(()),
            other => Err(format!("{other:?}")),
        })
    });
    child.kill()?;
    child.wait()?;
    Ok(begun?)
}

/// Makes a site the primary site, and waits until both are healthy.
pub(super) fn switch(sites: &Sites<'_>, to: &Layout) -> Result<(Roles, Roles)> {
    let output = sites.run("site switchover", to.name, &["--yes"])?;
    await_primary_at(sites, to).with_context(|| format!("after this switchover:\n{output}"))
}
