//! Restores of the whole cluster: across a failover, to the abandoned history, with a member away, and in place.

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::Cluster;

use super::data::{LIMIT, Moment, await_writable, contents, create, insert, value};
use super::installer::{expect, restore};
use super::repository::{await_backup_after_restore, catalog, take_backup};
use crate::site::Site;

/// `DROP TABLE`, a failover and more writes; a restore to before the drop, and then one to after the writes.
pub(crate) fn dropped_table_and_second_restore(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    create(cluster, "invoices")?;
    create(cluster, "payments")?;
    let before_drop = Moment::of_query(cluster, format!("{}; {}", contents("invoices"), contents("payments")))?;
    cluster.write("DROP TABLE invoices")?;
    fail_over(cluster)?;
    cluster.write(&insert("payments"))?;
    let later = Moment::of_query(cluster, format!("SELECT to_regclass('invoices')::text; {}", contents("payments")))?;
    cluster.write(&insert("payments"))?;
    cluster.write("SELECT pg_create_logical_replication_slot('doomed', 'pgoutput') WHERE current_setting('wal_level') = 'logical'")?;
    let slots =
        cluster.write("SELECT slot_name::text FROM pg_replication_slots WHERE slot_type = 'logical' ORDER BY 1")?;

    let planned = [&before_drop.target()[..], &["--plan"]].concat();
    expect(site, &planned, 0, &["Steps of `restore", "Disk space", "all commits after the target are discarded"])?;
    let first = restore(site, &before_drop.target())?.ended_with(0)?;
    ensure!(first.event("copy_ready")?["last_commit"].is_string(), "{}", first.event("copy_ready")?);
    let loss = first.event("restore_discards")?;
    ensure!(loss["transactions"].as_u64() >= Some(3) && loss["wal_bytes"].as_u64() > Some(0), "{loss}");
    ensure!(loss["logical_slots"] == serde_json::json!(slots.concat()), "{loss} does not list {slots:?}");
    before_drop.await_on_all_members(cluster)?;
    ensure!(cluster.await_complete(LIMIT)?.primary == first.host()?, "{} is not the primary", first.host()?);
    await_backup_after_restore(cluster)?;
    let catalog = catalog(cluster)?;
    let windows = catalog["windows"].as_array().context("no recovery windows")?;
    ensure!(windows.iter().any(|window| window["abandoned"].is_string()), "no abandoned history in {catalog}");

    cluster.write(&insert("payments"))?;
    let second = restore(site, &later.target())?.ended_with(0)?;
    ensure!(second.event("restore_discards")?["is_other_branch"] == true, "{}", second.event("restore_discards")?);
    later.await_on_all_members(cluster)?;
    await_backup_after_restore(cluster)?;
    Ok(format!("to {} on {}, then to {} on {}", before_drop.time, first.host()?, later.time, second.host()?))
}

/// The synchronous standby has all of the abandoned WAL, and is powered off during the restore.
pub(crate) fn member_away(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    create(cluster, "shipments")?;
    let moment = Moment::of(cluster, "shipments")?;
    cluster.write("SELECT pg_create_restore_point('before shipments'' loss')")?;
    let away = cluster.host(&cluster.await_complete(LIMIT)?.sync)?;
    cluster.write("DELETE FROM shipments")?;
    away.power_off()?;
    let target = ["--name", "before shipments' loss"];
    let run = restore(site, &target).and_then(|run| run.ended_with(4));
    away.power_on()?;
    let primary = run?.host()?.to_owned();
    moment.await_on_all_members(cluster)?;
    ensure!(cluster.await_complete(LIMIT)?.primary == primary, "{primary} is no longer the primary");
    await_backup_after_restore(cluster)?;

    // A script that retries after exit status 4 must not restore again.
    cluster.write(&insert("shipments"))?;
    let afterwards = Moment::of(cluster, "shipments")?;
    restore(site, &target)?.ended_with(0)?;
    afterwards.await_on_all_members(cluster)?;
    await_backup_after_restore(cluster)?;
    Ok(format!("{} followed {primary} when it returned", away.name()))
}

/// `--in-place` names its cost and changes nothing without consent.
pub(crate) fn in_place(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    create(cluster, "stock")?;
    let moment = Moment::of(cluster, "stock")?;
    let xid = value(cluster, "WITH deleted AS (DELETE FROM stock) SELECT pg_current_xact_id()::text")?;
    let standby = cluster.await_complete(LIMIT)?.other;
    let started = || cluster.ask(&standby, "SELECT pg_postmaster_start_time()::text");
    let before = started()?;
    let target = ["--xid", xid.as_str(), "--exclusive", "--in-place"];
    expect(site, &target, 1, &[&format!("{standby}: its data is overwritten"), "one standby fewer", "--yes"])?;
    ensure!(started()? == before, "{standby} was restarted without consent");

    // Only replay shows that a target does not exist. The corrected command must not overwrite another member.
    expect(site, &["--name", "mistyped", "--in-place", "--yes"], 1, &["is not in the WAL", "stays out of service"])?;
    let run = restore(site, &target)?.ended_with(0)?;
    ensure!(run.host()? == standby, "{} was overwritten instead of {standby}", run.host()?);
    moment.await_on_all_members(cluster)?;
    await_backup_after_restore(cluster)?;
    Ok(format!("to just before transaction {xid}, on {standby}"))
}

/// Cuts the primary's power, and waits until it has rejoined as a standby.
pub(super) fn fail_over(cluster: &Cluster<'_>) -> Result<()> {
    let primary = cluster.host(&cluster.await_complete(LIMIT)?.primary)?;
    primary.power_off()?;
    let successor = cluster.await_successor(primary.name(), LIMIT);
    primary.power_on()?;
    successor?;
    cluster.await_complete(LIMIT)?;
    await_writable(cluster)
}
