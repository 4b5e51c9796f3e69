//! The installation of the second site beside a running cluster, and what a standby site offers.

use anyhow::{Result, ensure};
use pgha_lab::site_link::round_trip;

use super::health::{await_healthy, await_result, wait};
use super::layout::{DIRECT_PORT, DR, MAIN, ROUND_TRIP, Sites, query};
use super::section::{CLONE, Journal};
use crate::pooler::setup::{READ_PORT, WRITE_PORT};

const DIRECT_READ_PORT: u16 = 5433;
const SECTIONS: &str = "[archive]\nkind = 'pgbackrest'\nencrypt = true\n[pooler]\n";
const MEMBER: &[&str] = &["postgres"];
const BALANCER: &[&str] = &["haproxy", "archive", "zookeeper"];

/// On hosts that an earlier run has kept, this applies both inventories again.
pub(crate) fn both(sites: &Sites<'_>) -> Result<String> {
    sites.power_on()?;
    let first = sites.host(MAIN.members[0])?;
    let near = round_trip(&first, &sites.host(MAIN.balancer)?)?;
    let far = round_trip(&first, &sites.host(DR.balancer)?)?;
    let delays = format!("round trip {far:.1?} between the sites, {near:.1?} within one");
    ensure!(far >= ROUND_TRIP && near < ROUND_TRIP / 2, "{delays}; is the kernel module br_netfilter loaded?");

    for (site, more) in [(MAIN, ""), (DR, "[standby_cluster]\nsource = 'main.toml'")] {
        let hosts = [(site.members[0], MEMBER), (site.members[1], MEMBER), (site.balancer, BALANCER)];
        sites.write_inventory(site.name, &hosts, &format!("{SECTIONS}{more}"))?;
    }
    sites.apply(MAIN.name, &["--yes"])?;
    query(&sites.pooled(MAIN)?, "CREATE TABLE IF NOT EXISTS marks (id uuid PRIMARY KEY DEFAULT gen_random_uuid())")?;
    let starts = || -> Result<Vec<String>> {
        MAIN.members.iter().map(|member| sites.sql(member, "SELECT pg_postmaster_start_time()")).collect()
    };
    let files = || -> Result<_> {
        Ok((sites.controller.files()?, first.run("find /etc/pgha -type f -exec sha256sum {} + | sort")?))
    };
    let (started, written) = (starts()?, files()?);
    let journal = Journal::from_now()?;
    let is_new = sites.host(DR.members[0])?.run("test -e /etc/pgha/agent.toml || echo new")?.trim() == "new";
    let plan = sites.apply(DR.name, &["--plan"])?;
    ensure!(files()? == written, "--plan has changed files of the controller or the source:\n{plan}");
    let output = sites.apply(DR.name, &["--yes"])?;
    ensure!(starts()? == started, "PostgreSQL was restarted at the source:\n{output}");
    await_healthy(sites)?;
    if is_new {
        DR.members.iter().try_for_each(|member| journal.require(sites, member, CLONE))?;
    }
    Ok(delays)
}

/// Neither inventory changes anything, and so neither promotes its site.
pub(crate) fn second_runs(sites: &Sites<'_>) -> Result<String> {
    let before = await_healthy(sites)?;
    for site in [MAIN, DR] {
        sites.apply(site.name, &["--plan", "--check"])?;
        let output = sites.apply(site.name, &[])?;
        ensure!(output.contains("Nothing to change"), "the second run of {}:\n{output}", site.name);
    }
    ensure!(await_healthy(sites)? == before, "a second run has moved a leader");
    Ok(format!("nothing to change while {} has the primary", before.0.site.name))
}

/// Write ports lead to the one primary, read ports stay within their site, and both sites report their roles.
pub(crate) fn ports_and_status(sites: &Sites<'_>) -> Result<String> {
    let (primary, standby) = await_healthy(sites)?;
    for site in [MAIN, DR] {
        let (writers, readers) = ([primary.leader; 2], site.members);
        for (port, members) in
            [(DIRECT_PORT, writers), (WRITE_PORT, writers), (DIRECT_READ_PORT, readers), (READ_PORT, readers)]
        {
            let [one, other] = [sites.host(members[0])?.address(), sites.host(members[1])?.address()];
            let is_member = format!("SELECT inet_server_addr() IN ('{one}', '{other}') FROM marks LIMIT 1");
            let server = sites.application(site.balancer, port)?;
            await_result(&server, &is_member, "t")?;
            for _ in 0..5 {
                ensure!(query(&server, &is_member)? == "t", "{server:?} does not always lead to {members:?}");
            }
        }
        sites.run("status", site.name, &[])?;
        let status = sites.run("site status", site.name, &[])?;
        ensure!(status.contains(primary.leader) && status.contains(standby.leader), "a leader is missing:\n{status}");
    }
    for (member, path, expected) in [
        (standby.leader, "/leader", 200),
        (standby.leader, "/primary", 503),
        (standby.leader, "/read-write", 503),
        (standby.follower, "/standby-leader", 503),
        (primary.leader, "/standby-leader", 503),
    ] {
        let status = sites.get(member, path)?.status;
        ensure!(status == expected, "{path} on {member} returns {status} instead of {expected}");
    }
    let patroni = sites.json(standby.leader, "/patroni")?;
    ensure!(patroni["role"] == "standby_leader", "{patroni}");
    let source = sites.superuser(primary.leader)?.address.to_string();
    wait("a standby leader without lag", || {
        let status = sites.json(standby.leader, "/pgha")?;
        let site = &status["site"];
        ensure!(site["source"] == source && site["other_mode"] == "primary" && site["lag_bytes"] == 0, "{site}");
        Ok(())
    })?;
    Ok(format!("{} follows {}", standby.leader, primary.leader))
}
