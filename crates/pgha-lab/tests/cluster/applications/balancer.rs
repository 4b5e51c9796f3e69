//! HAProxy's log, cancel requests through it, and its admin socket.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::{Host, cluster::BALANCER, faults::CONVERGED, wait::until};

use super::{
    client::{Client, READ, WRITE, psql},
    switchover::switch,
};
use crate::site::Site;

/// For a line to reach the journal.
const LOGGED: Duration = Duration::from_secs(10);
/// Sends its argument to the admin socket, and prints the answer.
pub(crate) const ADMIN_SOCKET: &str = "perl -MIO::Socket::UNIX -e \
    '$s = IO::Socket::UNIX->new(q(/run/haproxy/admin.sock)) or die $!; print $s qq(@ARGV\\n); print <$s>'";

/// The port in PostgreSQL's log line leads to the line of HAProxy that has the client's address.
pub(crate) fn client_in_log(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    let balancer = cluster.host(BALANCER)?;
    let login = client.host.exec(&psql(&format!("{WRITE} user=stranger password=wrong sslmode=require")))?;
    ensure!(login.stderr.contains("password authentication failed"), "{}", login.stderr);
    let port = await_line(&primary, "pgha-postgres", "a failed login with HAProxy's port", |line| {
        let (_, rest) = line.split_once(&format!("{}(", balancer.address()))?;
        line.contains("failed for user \"stranger\"").then_some(rest.split_once(')')?.0.to_owned())
    })?;
    let source = format!("{}:", client.host.address());
    await_line(&balancer, "haproxy", &format!("{source}, {} and port {port}", primary.name()), |line| {
        let has_port = line.split(|char: char| !char.is_ascii_digit()).any(|number| number == port);
        (has_port && line.contains(&source) && line.contains(primary.name())).then(|| line.to_owned())
    })
}

/// Ctrl-C in `psql`; several times, since a cancel request can reach the right standby by chance.
pub(crate) fn cancel(site: &Site<'_>) -> Result<String> {
    site.cluster()?.await_complete(CONVERGED)?;
    let client = Client::of(site)?;
    let sleep = "--command='\\! (sleep 1; kill -INT $PPID) &' --command='SELECT pg_sleep(7)'";
    for server in [WRITE, READ, READ, READ] {
        let output = client.host.exec(&format!("{} {sleep}", psql(server)))?;
        ensure!(output.stderr.contains("canceling statement"), "not canceled on `{server}`: {}", output.stderr);
    }
    Ok("canceled on both ports".to_owned())
}

/// The script that closes the sessions of a former primary must survive a server in maintenance.
pub(crate) fn disabled_server(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let (balancer, standby) = (cluster.host(BALANCER)?, cluster.await_complete(CONVERGED)?.other);
    let admin = |verb| {
        let answer = balancer.run(&format!("{ADMIN_SOCKET} {verb} server primary/{standby}"))?;
        ensure!(answer.trim().is_empty(), "{verb} server: {answer}");
        Ok(())
    };
    admin("disable")?;
    switch(&cluster)?;
    client.sql(WRITE, "CREATE TABLE during_maintenance ()")?;
    admin("enable")?;
    let log = journal(&balancer, "haproxy")?;
    let errors: Vec<_> = log.lines().filter(|line| line.contains("pgha.lua")).collect();
    ensure!(errors.is_empty(), "{errors:#?}");
    Ok(format!("a switchover while {standby} is disabled"))
}

/// Enables all servers, and starts the script again.
pub(crate) fn restart(site: &Site<'_>) -> Result<()> {
    site.lab.host(BALANCER)?.run("systemctl restart haproxy")?;
    Client::of(site)?.await_result(WRITE, "SELECT pg_is_in_recovery()", "f")
}

/// Waits for a line of a unit's journal in which `find` finds something.
fn await_line(host: &Host, unit: &str, what: &str, find: impl Fn(&str) -> Option<String>) -> Result<String> {
    Ok(until(&format!("{what} in the log of {unit}"), LOGGED, || {
        Ok(journal(host, unit)?.lines().rev().find_map(&find).ok_or_else(|| "no such line".to_owned()))
    })?)
}

fn journal(host: &Host, unit: &str) -> pgha_lab::Result<String> {
    host.run(&format!("journalctl --no-pager --output=cat --unit={unit}"))
}
