//! Logging neither loses evidence nor blocks a service.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::{Host, cluster::Cluster, faults::CONVERGED, quote, wait::until};

use crate::site::Site;

/// More than journald's default rate limit allows, and more than its socket holds.
const MESSAGES: usize = 30_000;
const TIMEOUT: Duration = Duration::from_secs(90);

pub(crate) fn burst(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    log_burst(cluster, "burst")?;
    await_burst(&primary, "burst")
}

/// Logs many messages, and then an error in another session. Both backends may exit before journald reads their lines.
fn log_burst(cluster: &Cluster<'_>, tag: &str) -> Result<()> {
    let burst = format!("DO $$ BEGIN FOR i IN 1..{MESSAGES} LOOP RAISE LOG '{tag} %', i; END LOOP; END $$");
    cluster.balancer.query(&burst, TIMEOUT)?;
    let result = cluster.write(&format!("DO $$ BEGIN RAISE 'after {tag}'; END $$"));
    ensure!(result.as_ref().is_err_and(|error| error.to_string().contains(tag)), "{result:?}");
    Ok(())
}

fn await_burst(primary: &Host, tag: &str) -> Result<String> {
    await_lines(primary, "pgha-postgres", &format!("ERROR:  after {tag}"), 1)?;
    await_lines(primary, "pgha-postgres", &format!("LOG:  {tag} "), MESSAGES)?;
    Ok(format!("the journal has all {MESSAGES} messages and the error"))
}

fn await_lines(host: &Host, unit: &str, text: &str, count: usize) -> Result<()> {
    let script = format!("journalctl --unit={unit} --output=cat | grep --count --fixed-strings {}", quote(text));
    Ok(until(&format!("{count} times `{text}` in the journal of {unit}"), TIMEOUT, || {
        let found = host.exec(&script)?.stdout;
        Ok(if found.trim().parse::<usize>() == Ok(count) { Ok(()) } else { Err(found) })
    })?)
}
