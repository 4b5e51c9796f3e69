//! The standby site keeps following through failovers at either site, an outage of the link, and its own restart.

use std::time::Instant;

use anyhow::{Result, ensure};

use super::clients::Clients;
use super::health::{await_healthy, await_primary_at, await_reason, await_result, replicate, wait};
use super::layout::Sites;

pub(crate) fn primary_lost(sites: &Sites<'_>) -> Result<String> {
    let (primary, standby) = await_healthy(sites)?;
    let clients = Clients::at_both(sites)?;
    let lost = Instant::now();
    sites.host(primary.leader)?.power_off()?;
    await_result(&sites.superuser(primary.follower)?, "SELECT pg_is_in_recovery()", "f")?;
    replicate(sites, standby.site, &standby.site.members)?;
    let took = lost.elapsed();
    let [near, far] = clients.lap(primary.site)?;
    sites.power_on()?;
    await_primary_at(sites, primary.site)?;
    let rows = clients.finish_with_errors()?;
    Ok(format!("followed again after {took:.1?}; write gap {near:.1?}, {far:.1?} at the standby site; {rows}"))
}

pub(crate) fn standby_leader_lost(sites: &Sites<'_>) -> Result<String> {
    let (primary, standby) = await_healthy(sites)?;
    let clients = Clients::at_both(sites)?;
    let lost = Instant::now();
    sites.host(standby.leader)?.power_off()?;
    await_reason(sites, &[standby.follower], "standby_leading")?;
    replicate(sites, standby.site, &[standby.follower])?;
    let took = lost.elapsed();
    sites.power_on()?;
    ensure!(await_healthy(sites)?.0 == primary, "{} is no longer the primary", primary.leader);
    Ok(format!("followed again after {took:.1?}; {}", clients.finish()?))
}

/// The primary gives up the standby site's slot and removes the WAL, so that only its archive has it.
pub(crate) fn link_cut(sites: &Sites<'_>) -> Result<String> {
    let (primary, standby) = await_healthy(sites)?;
    let (host, server) = (sites.host(primary.leader)?, sites.superuser(primary.leader)?);
    let keep =
        |size: &str| host.run(&format!("pghactl config set postgresql.parameters.max_slot_wal_keep_size={size}"));
    keep("96MB")?;
    await_result(&server, "SHOW max_slot_wal_keep_size", "96MB")?;
    let clients = Clients::at(sites, &[primary.site])?;

    sites.link.cut()?;
    let fill =
        || sites.sql(primary.leader, "INSERT INTO marks DEFAULT VALUES; SELECT pg_walfile_name(pg_switch_wal())");
    let segment = fill()?;
    let present = format!("SELECT count(*) FROM pg_ls_waldir() WHERE name = '{segment}'");
    ensure!(sites.sql(primary.leader, &present)? == "1", "{segment} is not in pg_wal");
    for _ in 0..12 {
        fill()?;
    }
    await_result(&server, &format!("CHECKPOINT; {present}"), "0")?;
    wait("the standby leader to report the outage", || {
        let status = sites.json(standby.leader, "/pgha")?;
        let (code, failure) = (&status["code"], &status["site"]["failure"]);
        ensure!(code != "standby_leading" && failure.is_string(), "it is {code}, with the failure {failure}");
        Ok(())
    })?;
    for member in standby.site.members {
        ensure!(sites.sql(member, "SELECT pg_is_in_recovery()")? == "t", "{member} was promoted");
    }
    keep("null")?;

    sites.link.heal()?;
    let healed = Instant::now();
    ensure!(await_healthy(sites)?.0 == primary, "{} is no longer the primary", primary.leader);
    let took = healed.elapsed();
    await_result(&server, "SELECT active FROM pg_replication_slots WHERE slot_name = '_pgha_site'", "t")?;
    Ok(format!("{segment} was gone from pg_wal; caught up in {took:.1?}; {}", clients.finish()?))
}

pub(crate) fn restart(sites: &Sites<'_>) -> Result<String> {
    let (primary, standby) = await_healthy(sites)?;
    let clients = Clients::at(sites, &[primary.site])?;
    let is_restarted = format!("SELECT pg_postmaster_start_time() > '{}'", sites.sql(primary.leader, "SELECT now()")?);
    let output = sites.run("restart", standby.site.name, &["--yes"])?;
    ensure!(await_healthy(sites)?.0 == primary, "{} is no longer the primary:\n{output}", primary.leader);
    for (site, expected) in [(standby.site, "t"), (primary.site, "f")] {
        for member in site.members {
            let restarted = sites.sql(member, &is_restarted)?;
            ensure!(restarted == expected, "`{is_restarted}` is {restarted} on {member}:\n{output}");
        }
    }
    clients.finish()
}
