//! Waits for the states of the two sites.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Result, bail, ensure};
use pgha_lab::sql::Server;

use super::layout::{DR, Layout, MAIN, MEMBERS, Sites, query};

/// A wait fails if it has seen the same for this long, and after three times as long in any case.
const STUCK: Duration = Duration::from_secs(60);

/// The members of a healthy site.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Roles {
    pub(super) site: &'static Layout,
    /// The primary or the standby leader.
    pub(super) leader: &'static str,
    pub(super) follower: &'static str,
}

/// Repeats a check until it passes.
pub(crate) fn wait<T>(what: &str, check: impl Fn() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    let (mut seen, mut since) = (String::new(), started);
    loop {
        let error = match check() {
            Ok(found) => return Ok(found),
            Err(error) => format!("{error:#}"),
        };
        if error != seen {
            (seen, since) = (error, Instant::now());
        }
        let waited = started.elapsed();
        ensure!(since.elapsed() < STUCK && waited < 3 * STUCK, "waited {waited:.0?} for {what}: {seen}");
        thread::sleep(Duration::from_millis(300));
    }
}

pub(crate) fn await_result(server: &Server, statements: &str, expected: &str) -> Result<()> {
    wait(&format!("`{expected}` from `{statements}` on {server:?}"), || {
        let result = query(server, statements)?;
        ensure!(result == expected, "the result is `{result}`");
        Ok(())
    })
}

/// Returns the first of these members to have the reason.
pub(super) fn await_reason(sites: &Sites<'_>, members: &[&'static str], code: &str) -> Result<&'static str> {
    wait(&format!("the reason {code} on one of {members:?}"), || {
        let mut seen = Vec::new();
        for member in members {
            let status = sites.json(member, "/pgha")?;
            if status["code"] == code {
                return Ok(*member);
            }
            seen.push(status["code"].to_string());
        }
        bail!("the reasons are {}", seen.join(", "))
    })
}

/// Waits until both sites are complete and a write reaches all members. Returns the primary site and the standby site.
pub(super) fn await_healthy(sites: &Sites<'_>) -> Result<(Roles, Roles)> {
    let (primary, standby) = wait("two healthy sites", || {
        let is_main = sites.json(MAIN.members[0], "/pgha")?["site"]["mode"] == "primary";
        let (primary, standby) = if is_main { (MAIN, DR) } else { (DR, MAIN) };
        let primary = roles(sites, primary, "primary", ["/primary", "/sync"])?;
        let standby = roles(sites, standby, "standby", ["/standby-leader", "/replica"])?;
        let status = sites.json(standby.leader, "/pgha")?;
        ensure!(status["code"] == "standby_leading", "the standby leader {} is {}", standby.leader, status["code"]);
        for (member, upstream) in [(standby.leader, primary.leader), (standby.follower, standby.leader)] {
            let sender =
                sites.sql(member, "SELECT sender_host FROM pg_stat_wal_receiver WHERE status = 'streaming'")?;
            let expected = sites.host(upstream)?.address().to_string();
            ensure!(sender == expected, "{member} streams from `{sender}` instead of {upstream}");
        }
        Ok((primary, standby))
    })?;
    replicate(sites, standby.site, &MEMBERS)?;
    Ok((primary, standby))
}

/// The same, and this site must have the primary.
pub(super) fn await_primary_at(sites: &Sites<'_>, site: &Layout) -> Result<(Roles, Roles)> {
    let (primary, standby) = await_healthy(sites)?;
    ensure!(primary.site == site, "the primary is {}, not a member of {}", primary.leader, site.name);
    Ok((primary, standby))
}

/// `checks` are the health checks of the leader and of its follower.
fn roles(sites: &Sites<'_>, site: &'static Layout, mode: &str, checks: [&str; 2]) -> Result<Roles> {
    let [one, other] = site.members;
    let (leader, follower) = if sites.get(one, checks[0])?.status == 200 { (one, other) } else { (other, one) };
    for (member, check) in [leader, follower].into_iter().zip(checks) {
        let (status, answer) = (sites.json(member, "/pgha")?, sites.get(member, check)?.status);
        let (code, actual) = (&status["code"], &status["site"]["mode"]);
        ensure!(actual == mode && answer == 200, "{member} is {code} in mode {actual}, and {check} returns {answer}");
    }
    Ok(Roles { site, leader, follower })
}

/// Writes a row through a site's pooler, and waits until these members have it.
pub(super) fn replicate(sites: &Sites<'_>, through: &Layout, members: &[&str]) -> Result<()> {
    let pooler = sites.pooled(through)?;
    let id = wait("a write through the pooler", || query(&pooler, "INSERT INTO marks DEFAULT VALUES RETURNING id"))?;
    let count = format!("SELECT count(*) FROM marks WHERE id = '{id}'");
    members.iter().try_for_each(|member| await_result(&sites.superuser(member)?, &count, "1"))
}
