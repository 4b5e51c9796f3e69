//! The group's cluster: first one balancer with a pooler, then a second one and a virtual IP.

use std::{fs, net::Ipv4Addr, process::Command, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{cluster::BALANCER, faults::CONVERGED, sql::Server};

use crate::site::Site;

pub(crate) const SECOND_BALANCER: &str = "lb2";
pub(super) const VIRTUAL_IP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
pub(crate) const WRITE_PORT: u16 = 6432;
pub(crate) const READ_PORT: u16 = 6433;
/// HAProxy's write port, and PostgreSQL's own.
pub(super) const DIRECT_PORT: u16 = 5432;
/// For a single statement.
pub(super) const STATEMENT: Duration = Duration::from_secs(20);

/// The role and the database of the clients, which the installer does not know.
const NAME: &str = "shop";
/// The other roles and their databases.
pub(super) const BILLING: (&str, &str) = ("billing", NAME);
pub(super) const MAIL: (&str, &str) = ("mail", "mail");
/// Its database has session pooling.
pub(super) const WIKI: (&str, &str) = ("mail", "wiki");
const PASSWORD: &str = "secret";

pub(crate) fn install(site: &Site<'_>) -> Result<String> {
    site.extend("[pooler]\nroles_trust_each_other = true\nsession_databases = ['wiki']\nlost_standby_timeout = 3\n[postgres.parameters]\nmax_connections = 100")?;
    site.extend("postgres.public_databases = ['shop', 'mail', 'wiki', 'from_template0', 'from_template1']")?;
    let said = site.converge()?;
    ensure!(said.text.contains(&format!(":{WRITE_PORT}")), "the summary lacks the pooler:\n{}", said.text);
    let cluster = site.cluster()?;
    cluster.await_complete(CONVERGED)?;
    cluster.write(&format!("CREATE ROLE {NAME} LOGIN PASSWORD '{PASSWORD}'"))?;
    cluster.write(&format!("CREATE DATABASE {NAME} OWNER {NAME}"))?;
    for (role, _) in [BILLING, MAIL] {
        cluster.write(&format!("CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'"))?;
    }
    for (role, database) in [MAIL, WIKI] {
        cluster.write(&format!("CREATE DATABASE {database} OWNER {role}"))?;
    }
    for owner in [application(site, WRITE_PORT)?, login(site, MAIL)?] {
        owner.query("CREATE TABLE events (client text NOT NULL); GRANT ALL ON events TO PUBLIC", STATEMENT)?;
    }
    unchanged(site)?;
    Ok(site.lab.host(BALANCER)?.run("pgbouncer --version | head --lines=1")?.trim().to_owned())
}

/// Without a virtual IP, the summary lists both balancers.
pub(crate) fn add_balancer(site: &Site<'_>) -> Result<String> {
    let addresses = [site.lab.host(BALANCER)?.address(), site.lab.host(SECOND_BALANCER)?.address()];
    let mut inventory: toml::Table = fs::read_to_string(site.inventory())?.parse()?;
    let host: toml::Table =
        format!("name = '{SECOND_BALANCER}'\naddress = '{}'\nroles = ['haproxy']", addresses[1]).parse()?;
    inventory.get_mut("hosts").and_then(toml::Value::as_array_mut).context("no hosts")?.push(host.into());
    fs::write(site.inventory(), inventory.to_string())?;
    let said = site.converge()?;
    let has_both = |line: &&str| addresses.iter().all(|address| line.contains(&address.to_string()));
    let strings: Vec<_> = said.text.lines().filter(has_both).collect();
    for word in ["jdbc:postgresql://", "tcp_user_timeout"] {
        ensure!(strings.iter().any(|line| line.contains(word)), "no multi-host string with {word}:\n{}", said.text);
    }
    application(site, WRITE_PORT)?.at((addresses[1], WRITE_PORT).into()).query("SELECT", STATEMENT)?;
    Ok("multi-host strings for libpq and JDBC".to_owned())
}

pub(crate) fn add_virtual_ip(site: &Site<'_>) -> Result<String> {
    site.extend(&format!("[haproxy]\nvirtual_ip = '{VIRTUAL_IP}'"))?;
    converge(site)?;
    for port in [DIRECT_PORT, WRITE_PORT, READ_PORT] {
        application(site, port)?.at((VIRTUAL_IP, port).into()).query("SELECT", STATEMENT)?;
    }
    unchanged(site)?;
    Ok(VIRTUAL_IP.to_string())
}

/// Taking both keys out of the inventory removes the services and the address.
pub(crate) fn remove(site: &Site<'_>) -> Result<String> {
    let mut inventory: toml::Table = fs::read_to_string(site.inventory())?.parse()?;
    inventory.remove("pooler");
    inventory.remove("haproxy");
    fs::write(site.inventory(), inventory.to_string())?;
    converge(site)?;
    for name in [BALANCER, SECOND_BALANCER] {
        let left = format!("ps -C pgbouncer,keepalived -o args=; ip -oneline address show to {VIRTUAL_IP}");
        let left = site.lab.host(name)?.run(&left)?;
        ensure!(left.trim().is_empty(), "{name} still has:\n{left}");
    }
    application(site, DIRECT_PORT)?.query("SELECT", STATEMENT)?;
    unchanged(site)?;
    Ok("the direct port still works".to_owned())
}

/// The clients' database on a port of the first balancer.
pub(super) fn application(site: &Site<'_>, port: u16) -> Result<Server> {
    let address = (site.lab.host(BALANCER)?.address(), port).into();
    Ok(Server { address, user: NAME.to_owned(), password: PASSWORD.to_owned(), database: NAME.to_owned() })
}

/// Another role and database on the pooled write port.
pub(super) fn login(site: &Site<'_>, (user, database): (&str, &str)) -> Result<Server> {
    Ok(Server { user: user.to_owned(), database: database.to_owned(), ..application(site, WRITE_PORT)? })
}

/// A libpq program on the controller that connects to `server`.
pub(crate) fn libpq(site: &Site<'_>, program: &str, server: &Server) -> Command {
    let mut command = site.lab.controller(program);
    command.env("PGHOST", server.address.ip().to_string()).env("PGPORT", server.address.port().to_string());
    command.env("PGUSER", &server.user).env("PGPASSWORD", &server.password).env("PGDATABASE", &server.database);
    command
}

pub(super) fn converge(site: &Site<'_>) -> Result<()> {
    site.converge().map(drop)
}

/// The hosts match the inventory.
pub(super) fn unchanged(site: &Site<'_>) -> Result<()> {
    let said = site.install(&site.inventory(), &["--plan", "--check"])?;
    ensure!(said.code == Some(0), "the plan is not empty:\n{}", said.text);
    Ok(())
}
