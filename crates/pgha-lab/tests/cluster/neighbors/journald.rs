//! Logging neither loses evidence nor blocks a service.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::{
    Host, Target,
    cluster::{BALANCER, Cluster},
    faults::CONVERGED,
    quote,
    wait::until,
};

use crate::site::Site;

/// More than journald's default rate limit allows, and more than its socket holds.
const MESSAGES: usize = 30_000;
const TIMEOUT: Duration = Duration::from_secs(90);
/// Messages of 10 kB that overflow a socket of 16 MiB.
const LONG_MESSAGES: usize = 2000;
/// With its default timeout, journald's watchdog would fire after 45 seconds at the earliest.
const STALL: Duration = Duration::from_secs(30);
const POOLED_PORT: u16 = 6432;

pub(crate) fn burst(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    log_burst(cluster, "burst")?;
    await_burst(&primary, "burst")
}

/// journald gets SIGSTOP on the primary and on the balancer, and the test never continues it.
pub(crate) fn stopped(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let (primary, balancer) = (cluster.host(&cluster.await_complete(CONVERGED)?.primary)?, cluster.host(BALANCER)?);
    let direct = cluster.application(&site.secrets())?;
    let pooled = direct.at((balancer.address(), POOLED_PORT).into());
    let server = || cluster.write("SELECT inet_server_addr(), pg_postmaster_start_time()");
    let before = server()?;

    without_journald(&primary, || {
        let raise = "RAISE LOG 'stopped %', repeat('x', 10000)";
        direct.query(&format!("DO $$ BEGIN FOR i IN 1..{LONG_MESSAGES} LOOP {raise}; END LOOP; END $$"), STALL)?;
        Ok(())
    })?;
    without_journald(&balancer, || {
        // PgBouncer logs each invalid packet, and journald's datagram socket holds only 512 lines.
        balancer.run(&format!(
            "timeout {} bash -c 'for _ in $(seq 600); do exec 3<>/dev/tcp/127.0.0.1/{POOLED_PORT} || exit; \
             head --bytes=8 /dev/zero >&3; read -r -u 3; done; true'",
            STALL.as_secs()
        ))?;
        for port in [&direct, &pooled] {
            port.query("CREATE TABLE without_journald (); DROP TABLE without_journald", STALL)?;
        }
        Ok(())
    })?;

    cluster.write("DO $$ BEGIN RAISE LOG 'the stream is still open'; END $$")?;
    await_lines(&primary, "pgha-postgres", "LOG:  the stream is still open", 1)?;
    await_lines(&primary, "pgha-postgres", "LOG:  stopped x", LONG_MESSAGES)?;
    let after = server()?;
    ensure!(after == before, "the primary was {before:?}, and is {after:?}");
    Ok(format!("{} kept serving, and its journal has all {LONG_MESSAGES} messages", primary.name()))
}

/// Stops journald, runs `work`, and waits until systemd has replaced journald.
fn without_journald(host: &Host, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let pid = || host.run("systemctl show --property=MainPID --value systemd-journald");
    let old = pid()?;
    host.freeze(&Target::unit("systemd-journald"))?;
    work()?;
    Ok(until("a new journald", STALL, || {
        let new = pid()?;
        Ok(if new == old || new.trim() == "0" { Err(new) } else { Ok(()) })
    })?)
}

/// Logs many messages, and then an error in another session. Both backends may exit before journald reads their lines.
fn log_burst(cluster: &Cluster<'_>, tag: &str) -> Result<()> {
    let burst = format!("DO $$ BEGIN FOR i IN 1..{MESSAGES} LOOP RAISE LOG '{tag} %', i; END LOOP; END $$");
    cluster.balancer.query(&burst, TIMEOUT)?;
    let result = cluster.write(&format!("DO $$ BEGIN RAISE 'after {tag}' USING ERRCODE = 'PB001'; END $$"));
    ensure!(result.as_ref().is_err_and(|error| error.to_string().contains(tag)), "{result:?}");
    Ok(())
}

fn await_burst(primary: &Host, tag: &str) -> Result<String> {
    // The log has an error's code, but not its values.
    await_lines(primary, "pgha-postgres", "(SQLSTATE PB001", 1)?;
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
