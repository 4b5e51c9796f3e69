//! The virtual IP follows a healthy balancer: after a power loss, a stopped service, and before a reboot.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    Host,
    cluster::BALANCER,
    faults::CONVERGED,
    sql::Server,
    wait::until,
    workload::{Settings, Workload},
};

use super::setup::{DIRECT_PORT, READ_PORT, SECOND_BALANCER, STATEMENT, VIRTUAL_IP, WRITE_PORT, application, libpq};
use crate::site::Site;

pub(super) const KEEPALIVED: &str = "pgha-keepalived.service";
/// Short, because the kernel repeats a lost SYN only after a second, which would round the measurement up.
const ATTEMPT: Duration = Duration::from_millis(250);
/// Long enough for a balancer to pass its health check and to claim the address, if it were to.
const TAKEOVER: Duration = Duration::from_secs(5);

/// Every certificate that a client sees is valid for the address.
pub(crate) fn verified_tls(site: &Site<'_>) -> Result<String> {
    let ca = site.file("lab.pki/ca.crt");
    for port in [DIRECT_PORT, WRITE_PORT, READ_PORT] {
        let mut psql = libpq(site, "psql", &at_virtual_ip(site, port)?);
        let output =
            psql.env("PGSSLMODE", "verify-full").env("PGSSLROOTCERT", &ca).args(["-X", "--command=SELECT"]).output()?;
        ensure!(output.status.success(), "port {port}: {}", String::from_utf8_lossy(&output.stderr));
    }
    let (holder, backup) = balancers(site)?;
    let curl =
        format!("curl -sS -m 5 -o /dev/null -w '%{{http_code}}' --cacert /tmp/ca.crt https://{VIRTUAL_IP}:7000/");
    let status = backup.run(&format!("echo '{}' >/tmp/ca.crt; {curl}", fs::read_to_string(&ca)?))?;
    ensure!(status.trim() == "401", "the statistics page answers {status}");
    let shown = site.status()?.text;
    let is_shown = |line: &str| line.starts_with(holder.name()) && line.contains(" holder ");
    ensure!(shown.lines().any(is_shown), "status does not show {} as the holder:\n{shown}", holder.name());
    Ok("verify-full on HAProxy's port, both pooled ports and the statistics page".to_owned())
}

/// A stopped HAProxy or pooler moves the address. A reload does not, and neither does the service's return.
pub(crate) fn stopped_services(site: &Site<'_>) -> Result<String> {
    let (holder, _) = balancers(site)?;
    holder.run("systemctl reload haproxy.service")?;
    stays_on(site, &holder)?;
    let mut times = Vec::new();
    for unit in ["haproxy", "pgha-pgbouncer@write", "pgha-pgbouncer@read"] {
        let (holder, backup) = balancers(site)?;
        holder.run(&format!("systemctl stop {unit}.service"))?;
        let stopped = Instant::now();
        let moved = await_holding(&backup).map(|()| stopped.elapsed());
        holder.run(&format!("systemctl start {unit}.service"))?;
        times.push(format!("{unit} {:.2} s", moved?.as_secs_f64()));
        await_login(&at_virtual_ip(site, WRITE_PORT)?, STATEMENT)?;
        stays_on(site, &backup)?;
    }
    Ok(format!("moved after {}", times.join(", ")))
}

/// Measures the power loss of the holder, and for comparison that of the primary.
pub(crate) fn power_loss(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let direct = at_virtual_ip(site, DIRECT_PORT)?;
    let workload = Workload::start(Settings::paced(direct.clone()))?;
    workload.await_more(50, CONVERGED)?;

    let (holder, backup) = balancers(site)?;
    let cut = Instant::now();
    holder.power_off()?;
    let connected = await_login(&direct, ATTEMPT).map(|()| cut.elapsed());
    let resumed = await_login(&at_virtual_ip(site, WRITE_PORT)?, STATEMENT)
        .and_then(|()| Ok(workload.await_more(50, CONVERGED)?));
    holder.power_on()?;
    let connected = connected?;
    resumed?;
    await_keepalived(&holder)?;
    stays_on(site, &backup)?;

    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    workload.lap();
    primary.power_off()?;
    let resumed = workload.await_more(50, CONVERGED);
    let gap = workload.lap();
    primary.power_on()?;
    resumed?;
    let report = workload.finish()?;
    cluster.await_complete(CONVERGED)?;
    ensure!(report.holds(), "{report}");
    Ok(format!(
        "new connections {:.2} s after the holder's power loss; write gap {:.2} s after the primary's; {} rows lost",
        connected.as_secs_f64(),
        gap.as_secs_f64(),
        report.lost
    ))
}

/// `reboot` hands the address over before the holder goes down.
pub(crate) fn planned_reboot(site: &Site<'_>) -> Result<String> {
    let (holder, backup) = balancers(site)?;
    let workload = Workload::start(Settings::paced(at_virtual_ip(site, DIRECT_PORT)?))?;
    let said = site.order("reboot", &["--json", holder.name()])?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    let report = workload.finish()?;
    ensure!(report.holds(), "{report}");
    let events: Vec<serde_json::Value> = said.text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let moved = format!("{} holds the virtual IP {VIRTUAL_IP}", backup.name());
    let moved = events.iter().position(|event| event["what"] == moved.as_str());
    let rebooted = events.iter().position(|event| event["step"] == "reboot");
    let (moved, rebooted) = moved.zip(rebooted).with_context(|| format!("no move or no reboot:\n{}", said.text))?;
    ensure!(moved < rebooted, "the reboot came first:\n{}", said.text);
    await_keepalived(&holder)?;
    stays_on(site, &backup)?;
    Ok(format!("moved before the reboot; gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

fn at_virtual_ip(site: &Site<'_>, port: u16) -> Result<Server> {
    Ok(application(site, port)?.at((VIRTUAL_IP, port).into()))
}

pub(super) fn holds(host: &Host) -> pgha_lab::Result<bool> {
    Ok(!host.run(&format!("ip -oneline address show to {VIRTUAL_IP}"))?.trim().is_empty())
}

/// The only holder, and the other balancer.
pub(super) fn balancers(site: &Site<'_>) -> Result<(Host, Host)> {
    let (first, second) = (site.lab.host(BALANCER)?, site.lab.host(SECOND_BALANCER)?);
    let held = [holds(&first)?, holds(&second)?];
    ensure!(held[0] != held[1], "not exactly one balancer holds the address: {held:?}");
    Ok(if held[0] { (first, second) } else { (second, first) })
}

pub(super) fn await_holding(host: &Host) -> Result<()> {
    let check = || Ok(if holds(host)? { Ok(()) } else { Err(format!("{} does not hold it", host.name())) });
    Ok(until("the move of the virtual IP", CONVERGED, check)?)
}

fn await_keepalived(host: &Host) -> Result<()> {
    let check = || {
        let state = host.run(&format!("systemctl show --value --property=ActiveState {KEEPALIVED}"))?;
        Ok(if state.trim() == "active" { Ok(()) } else { Err(state) })
    };
    Ok(until(KEEPALIVED, CONVERGED, check)?)
}

/// Waits until a new connection gets an answer from PostgreSQL.
fn await_login(server: &Server, attempt: Duration) -> Result<()> {
    let check = || Ok(server.query("SELECT", attempt).map(drop).map_err(|error| error.to_string()));
    Ok(until("a login at the virtual IP", CONVERGED, check)?)
}

/// Watches that `host` remains the only holder.
pub(super) fn stays_on(site: &Site<'_>, host: &Host) -> Result<()> {
    let started = Instant::now();
    while started.elapsed() < TAKEOVER {
        let (holder, _) = balancers(site)?;
        ensure!(holder.name() == host.name(), "the address has moved from {} to {}", host.name(), holder.name());
        thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}
