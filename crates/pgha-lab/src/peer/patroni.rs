//! Installs Patroni with a timing profile on fresh hosts.

use std::time::{Duration, Instant};

use super::{
    balancer,
    model::{Model, PORT},
    profile::Profile,
    programs::{PLACE, Programs},
    provision::{fill, packages, put},
};
use crate::{
    Error, Host, Lab, Result, Target,
    bench::{Application, COMPLETE},
    cluster::{Cluster, DATABASES},
    faults::Software,
    quickstart::{VIRTUAL_IP, WRITE_PORT},
    sql::Server,
    wait::until,
};

const CONFIG: &str = "/etc/patroni.yml";
const DATA: &str = "/var/lib/postgresql/15/patroni";
const TEMPLATE: &str = include_str!("patroni.yml");
const UNIT: &str = include_str!("patroni.service");
/// The hosts' packages bring Python along.
const PACKAGES: [&str; 2] = ["postgresql-15", "python3"];

/// What faults must know of it. Its unit holds Postgres, too, so that its processes are known by their program.
pub const PATRONI: Software = Software {
    name: "Patroni",
    units: &["pgha-zookeeper", "patroni"],
    keepalived: "keepalived",
    agent: || Target::process("python3"),
    resident: || vec![Target::process("python3")],
    data: || DATA.to_owned(),
    aftermath: Duration::from_secs(45),
    switchover: |from, to| {
        format!(
            "{PLACE}/bin/python3 {PLACE}/bin/patronictl -c {CONFIG} switchover main --leader {from} --candidate {to} --force"
        )
    },
};

/// Installs it on bare hosts. Its REST API, its members' names and the balancers' ports are those of the README's cluster.
pub fn install_patroni<'a>(lab: &'a Lab, programs: &Programs, model: &Model, profile: Profile) -> Result<Cluster<'a>> {
    let cluster = Cluster::at(lab, (VIRTUAL_IP, WRITE_PORT).into(), format!("{:032x}", fastrand::u128(..)));
    lab.in_parallel(|host| {
        let started = Instant::now();
        member(&cluster, host, programs, model, profile)?;
        balancer::install(&cluster, host, profile)?;
        tracing::info!("packages installed on {} ({:.0} s)", host.name(), started.elapsed().as_secs_f64());
        Ok(())
    })?;
    for name in DATABASES {
        cluster.host(name)?.run("systemctl enable --quiet --now patroni")?;
    }
    cluster.await_complete(COMPLETE)?;
    Ok(cluster)
}

/// Creates the role and the database of pgha's application. It keeps its connection string, except for TLS.
pub fn admit(cluster: &Cluster<'_>, application: &Application) -> Result<Application> {
    let Server { user, password, database, .. } = &application.login;
    until("a route to the primary", COMPLETE, || Ok(cluster.write("select").map_err(|error| error.to_string())))?;
    cluster.write(&format!("create role {user} login password '{password}'"))?;
    cluster.write(&format!("create database {database} owner {user}"))?;
    let parameters: Vec<_> = application.uri.split('&').filter(|parameter| !parameter.starts_with("ssl")).collect();
    Ok(Application { uri: parameters.join("&"), login: application.login.clone() })
}

/// A member with its part of the ensemble; Patroni itself is not started yet.
fn member(cluster: &Cluster<'_>, host: &Host, programs: &Programs, model: &Model, profile: Profile) -> Result<()> {
    // Debian's package would make and start a database of its own.
    put(host, "/etc/postgresql-common/createcluster.d/peer.conf", "create_main_cluster = false\n", ("root", "0644"))?;
    host.run("systemctl mask --quiet postgresql.service postgresql@.service")?;
    packages(host, &PACKAGES)?;
    model.install(host)?;
    programs.copy(host)?;
    host.run("install --directory --mode=0755 --owner=postgres --group=postgres /var/lib/postgresql/15")?;
    put(host, CONFIG, &config(cluster, host, model, profile)?, ("postgres", "0600"))?;
    put(host, "/etc/systemd/system/patroni.service", UNIT, ("root", "0644"))?;
    let seen = host.run(&format!("{PLACE}/bin/python3 -m patroni --version && systemctl daemon-reload"))?;
    if seen.contains(Programs::version()) {
        Ok(())
    } else {
        Err(Error::State(format!("{} has an unexpected Patroni version: {}", host.name(), seen.trim())))
    }
}

fn config(cluster: &Cluster<'_>, host: &Host, model: &Model, profile: Profile) -> Result<String> {
    let server = |name: &&str| Ok(format!("'{}:{PORT}'", cluster.host(name)?.address()));
    let ensemble = DATABASES.iter().map(server).collect::<Result<Vec<_>>>()?.join(", ");
    let (ttl, loop_wait, retry_timeout) = profile.times();
    Ok(fill(
        TEMPLATE,
        &[
            ("NAME", host.name()),
            ("ADDRESS", &host.address().to_string()),
            ("ENSEMBLE", &ensemble),
            ("TTL", &ttl.to_string()),
            ("LOOP_WAIT", &loop_wait.to_string()),
            ("RETRY_TIMEOUT", &retry_timeout.to_string()),
            ("PARAMETERS", &model.parameters(8)),
            ("DATA", DATA),
            ("PASSWORD", &cluster.balancer.password),
        ],
    ))
}
