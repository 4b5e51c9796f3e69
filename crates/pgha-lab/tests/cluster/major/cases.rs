//! Measures the outage for four databases on one cluster. It makes the installer's requests itself, which saves a rehearsal and two
//! backups for each.

use std::io::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::{BALANCER, DATABASES};
use pgha_lab::wait::until;
use serde_json::{Value, json};

use super::clients::Clients;
use super::outage::Baseline;
use super::setup::{NEW, await_standbys, begin_at_old, on_primary, primary, resize, superuser, version};
use crate::site::{Site, feed};
use crate::sites::health::wait;
use crate::sites::layout::query;

/// pgbench's scale for 2 GB.
const LARGE: u32 = 137;
const LIMIT: Duration = Duration::from_mins(5);

const HIGH_TARGETS: &str = "ALTER TABLE pgbench_accounts ALTER abalance SET STATISTICS 10000;
    CREATE STATISTICS related ON aid, bid FROM pgbench_accounts; ALTER STATISTICS related SET STATISTICS 10000";
const MANY_TABLES: &str = "SET synchronous_commit = off;
    SELECT format('CREATE TABLE many_%s AS SELECT 1 AS id', n) FROM generate_series(1, 10000) AS n \\gexec";

/// Each case changes the database of the one before. The tables come last, because removing them takes longest.
pub(crate) fn all(site: &Site<'_>) -> Result<String> {
    begin_at_old(site)?;
    let psql = |script: &str| on_primary(site, "psql --quiet --set=ON_ERROR_STOP=1 app", script);
    let mut notes = vec![measure(site, "200 MB")?];
    revert(site)?;
    psql(HIGH_TARGETS)?;
    notes.push(measure(site, "statistics target 10000")?);
    revert(site)?;
    notes.push(measure(site, &resize(site, LARGE)?)?);
    revert(site)?;
    resize(site, 1)?;
    psql(MANY_TABLES)?;
    notes.push(measure(site, "10,000 tables")?);
    Ok(notes.join("\n"))
}

fn measure(site: &Site<'_>, case: &str) -> Result<String> {
    until("the standbys", LIMIT, || Ok(await_standbys(site, 2).map_err(|error| error.to_string())))?;
    let (baseline, clients) = Baseline::measure(site, Clients::start_writers)?;
    let (leader, since) = (primary(site)?, UNIX_EPOCH.elapsed()?.as_secs());
    let synchronous = "SELECT split_part(application_name, '~', 1) FROM pg_stat_replication WHERE sync_state = 'sync'";
    let linked = query(&superuser(site, BALANCER)?, synchronous)?;
    let reserve = DATABASES.into_iter().find(|it| *it != leader && *it != linked).context("no third member")?;
    // The switchover has left files to write, which the installer's rehearsal would outlast.
    site.lab.host(leader)?.run("sync")?;
    let state = major(site, leader, &format!("stage --to {NEW}"))?;
    let (from, to) = (&state["from"]["identity"], &state["to"]["identity"]);
    for name in [linked.as_str(), reserve] {
        major(site, name, &format!("stage --to {NEW} --system-id {}", to["system_id"]))?;
    }
    for name in [leader, linked.as_str(), reserve] {
        site.lab.host(name)?.run("cd /; runuser -u postgres -- psql --command=CHECKPOINT")?;
    }
    clients.lap()?;
    let begin = json!({
        "action": "begin", "from": from, "to": to, "primary": leader, "standbys": [linked], "reserve": reserve, "time_limit": "180s",
    });
    rest(site, reserve, "/pgha/upgrade", Some(&begin))?;
    let record = until("the end of the outage", LIMIT, || {
        let record = rest(site, reserve, "/pgha/upgrade", None).unwrap_or_default()["record"].take();
        let is_over =
            record["plan"]["to"] == *to && ["released", "canceled", "reverted"].iter().any(|it| record["phase"] == *it);
        // Each request starts processes, which compete with the upgrade for the CPU.
        std::thread::sleep(Duration::from_secs(3));
        Ok(if is_over { Ok(record) } else { Err(record.to_string()) })
    })?;
    let gap = clients.lap()?.as_secs_f64();
    ensure!(version(site)? == NEW && record["why"].is_null() && record["failed"] == json!({}), "{record}");
    let note = format!("{case}: {}; {}", baseline.compare(site, gap, since)?, clients.finish(false)?);
    // The next case may fail.
    writeln!(std::io::stderr(), "{note}")?;
    Ok(note)
}

fn revert(site: &Site<'_>) -> Result<()> {
    rest(site, primary(site)?, "/pgha/upgrade", Some(&json!({"action": "revert"})))?;
    until("the clones", LIMIT, || Ok(await_standbys(site, 2).map_err(|error| error.to_string())))?;
    DATABASES.into_iter().try_for_each(|name| major(site, name, "clean").map(drop))
}

/// Runs `pgha-agent major`, and returns the upgrade's state once the agent has read it.
fn major(site: &Site<'_>, member: &str, arguments: &str) -> Result<Value> {
    let answer = site.lab.host(member)?.run(&format!("cd /; runuser -u postgres -- pgha-agent major {arguments}"))?;
    let state = serde_json::from_str::<Value>(&answer).with_context(|| answer.clone())?["ok"].take();
    rest(site, member, "/reload", Some(&json!({})))?;
    wait("the reload", || {
        ensure!(rest(site, member, "/pgha/upgrade", None)?["member"] == state, "{member} has not read upgrade.json");
        Ok(())
    })?;
    Ok(state)
}

/// A request with a body is a `POST`. The result is null unless the response is JSON.
fn rest(site: &Site<'_>, member: &str, path: &str, body: Option<&Value>) -> Result<Value> {
    let data = if body.is_some() { "--data @-" } else { "" };
    let curl = format!("curl -sSk --fail-with-body --cert /etc/pgha/tls/agent.pem {data} https://127.0.0.1:8008{path}");
    let said = feed(&site.lab.host(member)?, &curl, &body.map(Value::to_string).unwrap_or_default())?;
    ensure!(said.code == Some(0), "{member}: {path}: {}", said.text);
    Ok(serde_json::from_str(&said.text).unwrap_or_default())
}
