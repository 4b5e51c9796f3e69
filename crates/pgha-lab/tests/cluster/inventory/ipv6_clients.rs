//! IPv6 clients of a cluster whose hosts reach each other over IPv4. Of the IPv6 addresses, only the controller's is admitted.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    Host, Stack,
    cluster::{BALANCER, DATABASES, secret},
    faults::CONVERGED,
};

use crate::sections::{Group, Section};
use crate::site::{Site, feed};

const STATEMENT: Duration = Duration::from_secs(20);
/// The write and read ports of HAProxy and of the pooler.
const PORTS: [u16; 4] = [5432, 5433, 6432, 6433];
const INVENTORY: &str = "[postgres]\nclients = ['10.77.0.0/24', 'fd77::1/128']\n\
                         [haproxy]\nstats_networks = ['::/0']\n[pooler]";

pub(crate) fn group() -> Group {
    Group::new(vec![
        Section::new("closed-by-default", closed_by_default),
        Section::new("admitted", admitted).after("closed-by-default"),
        Section::new("refused", refused).after("admitted"),
        Section::new("statistics", statistics).after("admitted"),
        Section::new("firewall", firewall).after("admitted"),
        Section::new("disabled-on-host", disabled_on_host).after("admitted"),
    ])
    .with_stack(Stack::Dual)
}

/// Earlier releases accepted this inventory, too.
fn closed_by_default(site: &Site<'_>) -> Result<String> {
    site.extend(INVENTORY)?;
    let said = site.converge()?;
    ensure!(said.text.contains("set cluster.ipv6 = true"), "no warning:\n{}", said.text);
    site.cluster()?.await_complete(CONVERGED)?;
    for host in site.lab.hosts() {
        let sockets = host.run("ss --no-header --listening --tcp --numeric --ipv6")?;
        let open = PORTS.into_iter().chain([7000, 8008]).find(|port| sockets.contains(&format!(":{port} ")));
        ensure!(open.is_none(), "{} listens on IPv6:\n{sockets}", host.name());
    }
    Ok("a warning, and no IPv6 socket".to_owned())
}

fn admitted(site: &Site<'_>) -> Result<String> {
    site.extend("[cluster]\nipv6 = true")?;
    site.converge()?;
    site.cluster()?.await_complete(CONVERGED)?;
    controller_connects(site)?;
    let plan = site.install(&site.inventory(), &["--plan", "--check"])?;
    ensure!(plan.code == Some(0), "the next plan is not empty:\n{}", plan.text);
    Ok("HAProxy, the pooler and PostgreSQL, over both families".to_owned())
}

/// The balancer's ports, and a member's.
fn targets(site: &Site<'_>) -> Result<Vec<(Host, u16)>> {
    let ports = PORTS.map(|port| (BALANCER, port)).into_iter().chain([(DATABASES[1], 5432)]);
    ports.map(|(name, port)| Ok((site.lab.host(name)?, port))).collect()
}

fn controller_connects(site: &Site<'_>) -> Result<()> {
    let application = site.cluster()?.application(&site.secrets())?;
    for (host, port) in targets(site)? {
        for address in [host.address(), ipv6(&host)?.into()] {
            application.at((address, port).into()).query("SELECT", STATEMENT)?;
        }
    }
    Ok(())
}

fn ipv6(host: &Host) -> Result<std::net::Ipv6Addr> {
    host.ipv6_address().with_context(|| format!("{} has no IPv6 address", host.name()))
}

/// What `psql` on the first member prints for a login with the right password.
fn log_in(site: &Site<'_>, address: &str, port: u16) -> Result<String> {
    let script = format!(
        "PGPASSWORD=$(cat) PGCONNECT_TIMEOUT=2 psql -XAtw -h {address} -p {port} -U app -c \"SELECT 'admitted'\" app"
    );
    Ok(feed(&site.lab.host(DATABASES[0])?, &script, &secret(&site.secrets(), "app_password")?)?.text)
}

fn refused(site: &Site<'_>) -> Result<String> {
    for (host, port) in targets(site)? {
        let over_ipv4 = log_in(site, &host.address().to_string(), port)?;
        ensure!(over_ipv4.trim() == "admitted", "{}:{port} over IPv4: {over_ipv4}", host.name());
        let over_ipv6 = log_in(site, &ipv6(&host)?.to_string(), port)?;
        let is_refused = ["FATAL", "closed the connection", "reset by peer"].iter().any(|it| over_ipv6.contains(it));
        ensure!(is_refused, "{}:{port} over IPv6: {over_ipv6}", host.name());
    }
    Ok("a host outside `clients`, on all ports".to_owned())
}

/// `::/0` admits no IPv4 client.
fn statistics(site: &Site<'_>) -> Result<String> {
    let (client, balancer) = (site.lab.host(DATABASES[0])?, site.lab.host(BALANCER)?);
    for (address, expected) in [(format!("[{}]", ipv6(&balancer)?), "401"), (balancer.address().to_string(), "403")] {
        let status = client.run(&format!(
            "curl --silent --insecure --output /dev/null --write-out '%{{http_code}}' 'https://{address}:7000/'"
        ))?;
        ensure!(status.trim() == expected, "{address} answers {status}");
    }
    Ok("401 over IPv6, 403 over IPv4".to_owned())
}

fn firewall(site: &Site<'_>) -> Result<String> {
    site.extend("[cluster]\nfirewall = true")?;
    site.converge()?;
    controller_connects(site)?;
    for (host, port) in targets(site)?.into_iter().chain([(site.lab.host(DATABASES[1])?, 2281)]) {
        let said = log_in(site, &ipv6(&host)?.to_string(), port)?;
        ensure!(said.contains("timeout expired"), "{}:{port}: {said}", host.name());
    }
    Ok("drops the packets of a host outside `clients`".to_owned())
}

fn disabled_on_host(site: &Site<'_>) -> Result<String> {
    let balancer = site.lab.host(BALANCER)?;
    balancer.disable_ipv6()?;
    balancer.run("systemctl restart haproxy pgha-pgbouncer@write")?;
    let said = site.converge()?;
    ensure!(said.text.contains("IPv6 is disabled"), "no warning:\n{}", said.text);
    let application = site.cluster()?.application(&site.secrets())?;
    for port in PORTS {
        application.at((balancer.address(), port).into()).query("SELECT", STATEMENT)?;
    }
    Ok("a warning, and IPv4 clients are served".to_owned())
}
