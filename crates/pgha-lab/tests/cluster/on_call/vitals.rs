//! `pghactl why` and `pgha-install status` while one transaction blocks another.

use std::{thread, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{Host, cluster::DATABASES, faults::CONVERGED, quickstart::VIRTUAL_IP, wait::until};

use crate::defaults::scene;
use crate::site::Site;

const LIMIT: Duration = Duration::from_secs(120);
const POOLER_PORT: u16 = 6432;
const LOCK: &str = "SELECT pg_advisory_xact_lock(8), pg_sleep(110)";
const RELEASE: &str = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE usename = 'app'";

pub(super) fn why_and_status(site: &Site<'_>) -> Result<String> {
    let cluster = scene::cluster(site)?;
    let standby = cluster.host(&cluster.await_complete(CONVERGED)?.other)?;
    for name in DATABASES {
        cluster.host(name)?.run("! systemctl cat pgha-archive-check || systemctl start pgha-archive-check")?;
    }
    let pooled = scene::quickstart(site).application(&cluster)?.at((VIRTUAL_IP, POOLER_PORT).into());
    let shown = thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| drop(pooled.query(LOCK, LIMIT)));
        }
        let shown = explained(site, &standby);
        cluster.write(RELEASE)?;
        shown
    })?;
    why(&standby, |text| !text.contains("sessions_blocked"))?;
    Ok(shown)
}

fn explained(site: &Site<'_>, host: &Host) -> Result<String> {
    let words = ["needs attention", "sessions_blocked", "Wraparound: ", "Disk of db1 (data): ", " (repo1): "];
    let text = why(host, |text| words.iter().all(|word| text.contains(word)))?;
    ensure!(!text.contains("pg_sleep"), "it shows a query:\n{text}");
    let remedy = text.split('`').find(|part| part.contains("pg_terminate_backend")).context("no command")?;
    let status = site.order("status", &[])?;
    ensure!(status.code == Some(4) && status.text.contains(remedy), "{}", status.text);
    Ok(text)
}

fn why(host: &Host, is_wanted: impl Fn(&str) -> bool) -> Result<String> {
    Ok(until("the answer of why", LIMIT, || {
        let text = host.run("pghactl why")?;
        Ok(if is_wanted(&text) { Ok(text) } else { Err(text) })
    })?)
}
