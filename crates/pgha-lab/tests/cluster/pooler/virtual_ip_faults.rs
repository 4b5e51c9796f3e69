//! The virtual IP without keepalived, after a network outage, and under the drill's isolation.

use std::net::TcpStream;

use anyhow::{Result, ensure};
use pgha_lab::{Host, faults::CONVERGED, wait::until, within};
use serde_json::{Value, json};

use super::setup::{VIRTUAL_IP, WRITE_PORT};
use super::virtual_ip::{KEEPALIVED, await_holding, balancers, holds, stays_on};
use crate::site::Site;

/// The primary reports each stopped keepalived, and that the address is down.
pub(crate) fn stopped_keepalived(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    let (holder, backup) = balancers(site)?;
    let why = "pghactl why || true";
    await_output(&primary, why, |text| !text.contains("virtual IP"))?;
    backup.run(&format!("systemctl stop {KEEPALIVED}"))?;
    holder.run(&format!("systemctl stop {KEEPALIVED}"))?;
    let degraded = format!("{} cannot serve the virtual IP: keepalived is stopped", backup.name());
    let reported = await_output(&primary, why, |text| text.contains(&degraded) && text.contains("virtual IP is down"));
    holder.run(&format!("systemctl start {KEEPALIVED}"))?;
    await_holding(&holder)?;
    // An early reload must not make it discard the holder's advertisements.
    backup.run(&format!("systemctl start {KEEPALIVED}; systemctl reload {KEEPALIVED}"))?;
    reported?;
    stays_on(site, &holder)?;
    await_output(&primary, why, |text| !text.contains("virtual IP"))?;
    Ok("reported, and cleared after a start".to_owned())
}

/// Each balancer in turn keeps the address and its client after the other one was isolated, as a drill does it.
pub(crate) fn outage(site: &Site<'_>) -> Result<String> {
    keeps_its_client(site)?;
    let (holder, backup) = balancers(site)?;
    holder.run(&format!("systemctl restart {KEEPALIVED}"))?;
    await_holding(&backup)?;
    keeps_its_client(site)?;
    Ok("either holder kept the address; the isolation dropped VRRP and spared outgoing SSH".to_owned())
}

fn keeps_its_client(site: &Site<'_>) -> Result<()> {
    let (holder, backup) = balancers(site)?;
    // PgBouncer waits for its login, and the kernel answers its keepalives.
    let _client = within(|| TcpStream::connect((VIRTUAL_IP, WRITE_PORT)))??;
    let last_result = format!("journalctl -u {KEEPALIVED} | grep -F 'VRRP_Script(clients)' | tail -n 1");
    await_output(&holder, &last_result, |line| line.contains("succeeded"))?;
    await_output(&backup, &last_result, |line| !line.contains("succeeded"))?;

    let isolate = |request: Value| backup.run(&format!("echo '{request}' | pgha-agent task isolate"));
    let (peer, keepalived) = (holder.address().to_string(), "/etc/pgha/keepalived.conf");
    isolate(json!({"begin": {"peers": [peer], "seconds": 30, "ssh_ports": [22], "keepalived": keepalived}}))?;
    let claimed = await_holding(&backup);
    let connects = |port: u16| backup.run(&format!("timeout 2 bash -c ': <>/dev/tcp/{}/{port}'", holder.address()));
    let (ssh, pooler) = (connects(22), connects(WRITE_PORT));
    isolate(json!("end"))?;
    claimed?;
    ssh?;
    ensure!(pooler.is_err(), "the isolated host reaches its peer's pooler");
    let is_settled = || Ok(if holds(&holder)? && holds(&backup)? { Err("both hold it".to_owned()) } else { Ok(()) });
    until("one holder", CONVERGED, is_settled)?;
    stays_on(site, &holder)
}

fn await_output(host: &Host, script: &str, is_expected: impl Fn(&str) -> bool) -> Result<()> {
    let check = || {
        let text = host.run(script)?.split_whitespace().collect::<Vec<_>>().join(" ");
        Ok(if is_expected(&text) { Ok(()) } else { Err(text) })
    };
    Ok(until(script, CONVERGED, check)?)
}
