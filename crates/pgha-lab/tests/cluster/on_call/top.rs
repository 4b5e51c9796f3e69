//! `pghactl top` while a pooled client blocks another, and the exporter's metrics.

use std::{fs, thread, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    Host,
    cluster::{Cluster, DATABASES},
    faults::CONVERGED,
    quickstart::VIRTUAL_IP,
    wait::until,
};
use serde_json::Value;

use crate::defaults::scene;
use crate::site::{Site, feed};

const LIMIT: Duration = Duration::from_secs(60);
const POOLER_PORT: u16 = 6432;
const LOCK: &str = "SELECT pg_advisory_xact_lock(7), pg_sleep(50)";
const RELEASE: &str = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE usename = 'app'";
/// Runs it in a terminal while statements complete.
const LIVE: &str =
    "cd /; for _ in $(seq 12); do runuser -u postgres -- psql -qAtc 'SELECT 42' >/dev/null; sleep 0.5; done &
script -qc 'stty rows 16 cols 120; timeout --foreground 7 pghactl top --watch 1' /dev/null; wait";

pub(super) fn blocked_pooled_client(site: &Site<'_>) -> Result<String> {
    let cluster = scene::cluster(site)?;
    let members = cluster.await_complete(CONVERGED)?;
    let pooled = scene::quickstart(site).application(&cluster)?.at((VIRTUAL_IP, POOLER_PORT).into());
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| drop(pooled.query(LOCK, LIMIT)));
        }
        let shown = explained(&cluster, &cluster.host(&members.other)?, &members.primary);
        cluster.write(RELEASE)?;
        shown
    })
}

fn explained(cluster: &Cluster<'_>, host: &Host, primary: &str) -> Result<String> {
    let sessions = until("a blocked pooled session", LIMIT, || {
        let text = host.run("pghactl top --json")?;
        let sample: Value = serde_json::from_str(&text).unwrap_or_default();
        let sessions = sample["members"][primary]["sessions"].as_array().cloned().unwrap_or_default();
        let pooled: Vec<Value> = sessions.into_iter().filter(|it| it["pooler"].is_string()).collect();
        let is_complete = DATABASES.iter().all(|name| sample["members"][name]["warnings"] == Value::Array(Vec::new()));
        let is_blocked = pooled.iter().any(|it| pooled.iter().any(|other| it["blocked_by"][0] == other["pid"]));
        Ok(if is_complete && is_blocked { Ok(pooled) } else { Err(text) })
    })?;
    let client = sessions[0]["client"].as_str().context("no client")?;
    for name in DATABASES {
        ensure!(
            !client.starts_with(&format!("{}:", cluster.host(name)?.address())),
            "{client} is the pooler's address"
        );
    }

    let once = host.run(&format!("pghactl top --agent {}:8008 --agent 127.0.0.1:9", host.address()))?;
    for word in [client, "Lock:advisory", "`-", "warning: 127.0.0.1:9"] {
        ensure!(once.contains(word), "`{word}` is not in:\n{once}");
    }
    ensure!(!once.contains("pg_backup_start") && !once.contains("pg_db_role_setting"), "pgha's own are in:\n{once}");
    let refused = feed(host, "runuser -u nobody -- pghactl top", "")?;
    ensure!(refused.code == Some(2) && refused.text.contains("sudo"), "{}", refused.text);

    let live = host.run(LIVE)?;
    let frames: Vec<&str> = live.split("\x1b[H").skip(1).collect();
    let has_rate = |frame: &&str| frame.contains("CALLS/S") && frame.contains("SELECT $1");
    ensure!(frames.iter().any(has_rate) && frames.iter().all(|it| it.matches('\n').count() < 16), "{live:?}");
    Ok(format!("{} frames in a terminal; in a pipe:\n{once}", frames.len()))
}

pub(super) fn exporter(site: &Site<'_>) -> Result<String> {
    let (cluster, into) = (scene::cluster(site)?, tempfile::tempdir()?);
    let said = site.order("monitoring", &["--into", &into.path().to_string_lossy()])?;
    ensure!(said.code == Some(0) && said.text.contains("metrics_path: /metrics/postgres"), "{}", said.text);
    let login = format!("user = monitoring:{}", fs::read_to_string(into.path().join("main/agents.password"))?);
    let mut logged = 0;
    for (name, other) in DATABASES.into_iter().zip(DATABASES.into_iter().cycle().skip(1)) {
        let (member, other) = (cluster.host(name)?, cluster.host(other)?);
        let curl = "curl --silent --insecure --max-time 20 --write-out ' %{http_code}' --config -";
        let scrape =
            |login: &str| feed(&other, &format!("{curl} https://{}:8008/metrics/postgres", member.address()), login);
        ensure!(scrape("")?.text.ends_with(" 401"), "{name} answers without a password");
        for _ in 0..5 {
            let metrics = scrape(&login)?.text;
            let has_all = metrics.contains("\npg_up 1\n") && metrics.contains("pg_stat_database_xact_commit{");
            ensure!(has_all, "{name}: {metrics}\n{}", member.journal("pgha-exporter", 20)?);
        }
        let listeners = member.run("ss --no-header --listening --tcp --numeric --processes | grep prometheus-post")?;
        ensure!(listeners.lines().all(|line| line.contains(" 127.0.0.1:")), "{name}: {listeners}");
        let log = member.run("journalctl --unit pgha-postgres --output cat | grep pgha_exporter || true")?;
        // Newer exporters log in for each scrape.
        ensure!(log.lines().count() <= 16, "{name}:\n{log}");
        logged = logged.max(log.lines().count());
    }
    Ok(format!("five scrapes of each member; at most {logged} lines about it in a server log"))
}
