//! Observes which side serves, and whether the database is still the one that the source had.

use std::{fs, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use pgha_lab::{rest, sql::Server};
use serde_json::Value;

use super::case::{BALANCER_PORT, POSTGRES_PORT, Scene};
use super::inventory::INVENTORY;
use crate::pooler::setup::WRITE_PORT;
use crate::sites::health::{await_result, wait};
use crate::sites::layout::query;
use crate::steps::run;

const ROLE: &str = "SELECT pg_is_in_recovery(), pg_read_file('/proc/self/cgroup') LIKE '%pgha-postgres%'";
pub(super) const SLOT: &str = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'cdc'";
/// What no step of an adoption may change.
const CONTENTS: &str = r"CREATE TEMPORARY TABLE output (line text);
    COPY output FROM PROGRAM 'echo region $SHOP_REGION';
    TABLE output;
    \connect shop
    SELECT ts_lexize('shop', 'pgsql');
    SELECT system_identifier FROM pg_control_system();
    SELECT r FROM pg_authid r WHERE rolname !~ '^pg(ha)?_' ORDER BY oid;
    SELECT datname, datdba FROM pg_database ORDER BY oid;
    SELECT name, setting FROM pg_settings WHERE name IN ('max_connections', 'search_path', 'temp_buffers', 'wal_level',
        'work_mem', 'pgaudit.log', 'TimeZone') ORDER BY name;
    SELECT pg_relation_filepath('customers'), name FROM customers WHERE name = 'CUSTOMER 1000';";
const ORIGINAL: &str = "original-contents.txt";
/// This file exists while a change of sides may be incomplete.
pub(super) const UNSETTLED: &str = "unsettled";

/// The manager of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Source,
    Pgha,
}

impl Side {
    pub(super) fn other(self) -> Self {
        if self == Self::Source { Self::Pgha } else { Self::Source }
    }

    /// The installer's arguments that give this side the primary.
    pub(super) fn command(self) -> String {
        format!("adopt {INVENTORY} {} --yes", if self == Self::Source { "--back" } else { "--cutover" })
    }
}

/// The only server that is not in recovery.
pub(super) fn primary(scene: &Scene<'_>) -> Result<(&'static str, Side)> {
    let writable = |host: &'static str| match scene.sql(host, ROLE).as_deref() {
        Ok("f|t") => Some((host, Side::Pgha)),
        Ok("f|f") => Some((host, Side::Source)),
        _ => None,
    };
    let found: Vec<_> = scene.case.servers().into_iter().filter_map(writable).collect();
    let [only] = found[..] else { bail!("the primaries are {found:?}") };
    Ok(only)
}

/// Waits until this side manages all its servers, and a write reaches them. Returns the primary.
pub(super) fn await_side(scene: &Scene<'_>, side: Side) -> Result<&'static str> {
    let case = scene.case;
    let hosts = if side == Side::Pgha { case.members } else { case.sources };
    let leader = wait(&format!("a healthy {side:?}"), || {
        let (leader, manager) = primary(scene)?;
        ensure!(manager == side, "{manager:?} has the primary, on {leader}");
        for host in hosts {
            let is_active = scene.host(host)?.exec(&format!("systemctl is-active {}", case.unit()))?.success();
            ensure!(is_active == (side == Side::Source), "{} is active on {host}: {is_active}", case.unit());
            if side == Side::Pgha || case.dcs.is_some() {
                let status = get(scene, host, if *host == leader { "/primary" } else { "/replica" })?;
                ensure!(status["pause"] != true, "{host} is paused");
                ensure!(scene.sql(host, SLOT)? == "1", "{host} lacks the logical slot");
            }
        }
        Ok(leader)
    })?;
    let server = scene.direct(leader)?;
    let id = wait("a write", || query(&server, "INSERT INTO marks DEFAULT VALUES RETURNING id"))?;
    let count = format!("SELECT count(*) FROM marks WHERE id = '{id}'");
    hosts.iter().try_for_each(|host| await_result(&scene.direct(host)?, &count, "1"))?;
    Ok(leader)
}

/// The same between `adopt` and `--finish`: on separate hosts, the other side must follow.
pub(super) fn await_both(scene: &Scene<'_>, side: Side) -> Result<&'static str> {
    let leader = await_side(scene, side)?;
    if !scene.case.is_in_place() {
        follower(scene, leader)?;
        for host in scene.case.sources.iter().filter(|host| **host != leader) {
            wait(&format!("{host} to stream"), || {
                let status = scene.sql(host, "SELECT status FROM pg_stat_wal_receiver")?;
                ensure!(status == "streaming", "its WAL receiver has the status `{status}`");
                Ok(())
            })?;
        }
    }
    Ok(leader)
}

/// Waits for a server that streams from the primary: one of the other side, or in place its standby.
pub(super) fn follower(scene: &Scene<'_>, leader: &'static str) -> Result<&'static str> {
    let hosts = if scene.case.sources.contains(&leader) { scene.case.members } else { scene.case.sources };
    wait(&format!("one of {hosts:?} to stream from {leader}"), || {
        let clients = scene.sql(leader, "SELECT client_addr FROM pg_stat_replication WHERE state = 'streaming'")?;
        for host in hosts {
            let address = scene.host(host)?.address().to_string();
            if clients.lines().any(|client| client == address) {
                return Ok(*host);
            }
        }
        bail!("its clients are {clients:?}")
    })
}

/// Runs the cutover or the way back.
pub(super) fn switch(scene: &Scene<'_>, to: Side) -> Result<&'static str> {
    let unsettled = scene.controller.file(UNSETTLED);
    fs::write(&unsettled, "")?;
    let output = run(scene.controller, &to.command())?;
    ensure!(output.matches("  Connect  ").count() <= 1, "the connection strings are repeated:\n{output}");
    let leader = await_both(scene, to).with_context(|| format!("after:\n{output}"))?;
    fs::remove_file(unsettled)?;
    Ok(leader)
}

/// Makes a member the primary with `pghactl`.
pub(super) fn switch_over(scene: &Scene<'_>, to: &str) -> Result<()> {
    if await_side(scene, Side::Pgha)? != to {
        // It is refused until the candidate's copy of the logical slot is ready.
        wait("a switchover", || Ok(scene.host(to)?.run(&format!("pghactl switchover --candidate {to} --yes"))?))?;
        ensure!(await_side(scene, Side::Pgha)? == to, "{to} is not the primary after the switchover");
    }
    Ok(())
}

/// The member that is not the primary.
pub(super) fn standby(scene: &Scene<'_>) -> Result<&'static str> {
    let leader = await_side(scene, Side::Pgha)?;
    scene.case.members.iter().copied().find(|member| *member != leader).context("the cluster has one member")
}

/// A request to Patroni or the agent, which must return 200.
pub(super) fn get(scene: &Scene<'_>, host: &str, path: &str) -> Result<Value> {
    let answer = rest::get(&scene.host(host)?, path, Duration::from_secs(2))?;
    ensure!(answer.status == 200, "{path} on {host} returns {}", answer.status);
    Ok(serde_json::from_str(&answer.body)?)
}

pub(super) fn save_contents(scene: &Scene<'_>, leader: &str) -> Result<()> {
    let contents = scene.sql(leader, CONTENTS)?;
    ensure!(
        scene.case.dcs.is_some() || contents.contains("region eu west"),
        "the source lacks its variable:\n{contents}"
    );
    Ok(fs::write(scene.controller.file(ORIGINAL), contents)?)
}

/// Roles, settings and data are the original ones, and the old passwords work on each port.
pub(super) fn check_contents(scene: &Scene<'_>) -> Result<()> {
    let (leader, side) = primary(scene)?;
    let original = fs::read_to_string(scene.controller.file(ORIGINAL))?;
    same(&original, &scene.sql(leader, CONTENTS)?).with_context(|| format!("the database on {leader} has changed"))?;
    let balancer = scene.case.balancer();
    let direct = ["postgres", "replicator", "cdc", "shop", "reports"].map(|role| (role, leader, POSTGRES_PORT));
    let balanced = ["shop", "reports"].map(|role| [(role, balancer, BALANCER_PORT), (role, balancer, WRITE_PORT)]);
    let balanced = if scene.case.is_in_place() && side == Side::Source { Vec::new() } else { balanced.concat() };
    for (role, host, port) in direct.into_iter().chain(balanced) {
        let mut server = scene.login(role, host, port)?;
        await_result(&server, "SELECT pg_is_in_recovery()", "f")?;
        if role == "reports" {
            let rejected = Server { database: "postgres".to_owned(), ..server.clone() };
            ensure!(query(&rejected, "SELECT").is_err(), "{rejected:?} gets past the source's rule");
        }
        server.password.push('x');
        ensure!(query(&server, "SELECT").is_err(), "{server:?} accepts a wrong password");
    }
    // As the jobs of pg_cron do.
    scene.sql(leader, "\\connect postgres postgres 127.0.0.1").context("postgres is not trusted on loopback")?;
    Ok(())
}

/// Fails with the lines that differ.
pub(super) fn same(before: &str, after: &str) -> Result<()> {
    let only = |sign: char, one: &str, other: &str| -> String {
        let lines = one.lines().filter(|line| !other.lines().any(|it| it == *line));
        lines.take(20).map(|line| format!("\n{sign} {line}")).collect()
    };
    ensure!(before == after, "{}{}", only('-', before, after), only('+', after, before));
    Ok(())
}
