//! The way back to a source whose logical slot is invalidated.

use anyhow::{Result, ensure};
use pgha_lab::release;

use super::case::Scene;
use super::clients::{Clients, Errors};
use super::health::{SLOT, Side, await_both, begin_at, check_contents, follower, same};
use crate::sites::health::wait;
use crate::steps::run;

const REMOVE_CATALOG_ROWS: &str = r"\connect shop
    CREATE TABLE passing (); DROP TABLE passing; VACUUM pg_catalog.pg_class; CHECKPOINT";
const REMOVE_WAL: &str = "SELECT pg_switch_wal(); CHECKPOINT";
/// Leaves `restart_lsn` at a record from which decoding cannot begin without a snapshot.
const OVERLAP: &str = r"\connect shop
    CREATE EXTENSION dblink; SELECT dblink_connect('first', 'dbname=shop'), dblink_connect('second', 'dbname=shop');
    SELECT dblink_exec('first', 'BEGIN; SELECT pg_current_xact_id(); CHECKPOINT');
    SELECT dblink_exec('second', $$BEGIN; SELECT pg_logical_emit_message(true, 'overlapping', ''); RESET ALL$$);
    SELECT dblink_exec('first', 'COMMIT');
    SELECT 'CHECKPOINT', $$SELECT count(*) FROM pg_logical_slot_get_changes('cdc', NULL, NULL)$$
    FROM generate_series(1, 3) \gexec
    SELECT dblink_exec('second', 'COMMIT'); DROP EXTENSION dblink";
const RECEIVED: &str = r"\connect shop
    SELECT count(*) FROM pg_logical_slot_get_changes('cdc', NULL, NULL) WHERE data LIKE '%overlapping%'";

pub(crate) fn back(scene: &Scene<'_>) -> Result<String> {
    let (_, clients) = begin(scene)?;
    go_back(scene)?;
    let note = clients.finish()?;

    let (leader, clients) = begin(scene)?;
    clients.finish()?;
    wait("the consumer to disconnect", || same("0", &scene.sql(leader, &format!("{SLOT} AND active"))?))?;
    scene.sql(leader, OVERLAP)?;
    ensure!(scene.sql(go_back(scene)?, RECEIVED)? == "1", "the slot has skipped a commit");
    check_contents(scene)?;
    Ok(format!("{note}; a stopped consumer missed nothing"))
}

/// Returns pgha's primary and its clients, once the source's slot is invalidated.
fn begin<'a>(scene: &'a Scene<'a>) -> Result<(&'static str, Clients<'a>)> {
    let leader = begin_at(scene, Side::Pgha)?;
    let clients = Clients::of_both_sides(scene, Errors::Forbidden)?;
    invalidate(scene, leader, follower(scene, leader)?)?;
    Ok((leader, clients))
}

fn go_back(scene: &Scene<'_>) -> Result<&'static str> {
    let output = run(scene.controller, &Side::Source.command())?;
    ensure!(output.contains("to replace its invalidated logical slots: cdc"), "it did not replace the slot:\n{output}");
    await_both(scene, Side::Source)
}

fn invalidate(scene: &Scene<'_>, leader: &str, head: &str) -> Result<()> {
    // Recovery conflicts invalidate slots since PostgreSQL 16.
    let (setting, removal) = if release::current().postgres() < 16 {
        ("max_slot_wal_keep_size = 0", REMOVE_WAL)
    } else {
        ("hot_standby_feedback = off", REMOVE_CATALOG_ROWS)
    };
    // `--back` undoes both changes.
    scene.host(head)?.run("systemctl stop pgha-source-slots.service")?;
    scene.sql(head, &format!("ALTER SYSTEM SET {setting}; SELECT pg_reload_conf()"))?;
    wait("the slot to be invalidated", || {
        scene.sql(leader, removal)?;
        scene.sql(head, "CHECKPOINT")?;
        same("1", &scene.sql(head, &format!("{SLOT} AND wal_status = 'lost'"))?)
    })?;
    let end = scene.sql(leader, "SELECT pg_current_wal_lsn()")?;
    wait("the cluster's slot to pass the WAL that the source has removed", || {
        scene.sql(leader, "CHECKPOINT")?;
        same("1", &scene.sql(leader, &format!("{SLOT} AND restart_lsn >= '{end}'"))?)
    })
}
