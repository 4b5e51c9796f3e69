//! What stops a database while its cluster is healthy: lock waits, the vacuum horizon, wraparound and a disk that fills.

use std::fs::File;
use std::io::Write as _;

use pgha_core::wire::rest::Vitals;
use tokio::task::JoinSet;
use tokio_postgres::Client;

use super::causes::await_mended;
use super::hosts::Disk;
use super::misconfiguration::await_finding;
use super::pooler::{application, pooled_cluster};
use super::{SOON, await_answer, make_worms, one_member, repository, two_members_with};
use crate::balancer;
use crate::place::as_postgres;
use crate::world::{self, World};

async fn vitals(world: &mut World, name: &str) -> Vitals {
    world.member(name).why().await.map(|why| why.vitals).unwrap_or_default()
}

/// Runs `sql` in a new session, and returns that with its name in a finding.
async fn session(world: &mut World, name: &str, sql: &str) -> (Client, String) {
    let client = world.member(name).connect().await.unwrap();
    let pid: i32 = client.query_one("SELECT pg_backend_pid()", &[]).await.unwrap().get(0);
    client.batch_execute(sql).await.unwrap();
    (client, format!("session {pid} ("))
}

/// Waits until a finding names `culprit`, and returns the first command in its text.
async fn await_remedy(world: &mut World, name: &str, code: &str, culprit: &str) -> String {
    let mut text;
    wait_while!(
        {
            text = await_finding(world, name, code).await;
            !text.contains(culprit)
        },
        2 * SOON,
        "{culprit} is not named: {text}"
    );
    text.split('`').nth(1).unwrap_or_default().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_transaction_is_named_although_its_victims_take_all_connections() {
    if !world::is_possible() {
        return;
    }
    let mut world = one_member().await;
    make_worms(&mut world, "one", 1).await;
    let (admin, _) = session(&mut world, "one", "SELECT pg_advisory_lock(1)").await;
    let (elected, _) = session(&mut world, "one", "").await;
    tokio::spawn(async move { elected.batch_execute("SELECT pg_advisory_lock(1)").await });
    let (_forgotten, root) = session(&mut world, "one", "BEGIN; SELECT 'hunter2' FROM worms").await;
    let (migration, _) = session(&mut world, "one", "").await;
    let mut blocked = JoinSet::new();
    blocked.spawn(async move { migration.batch_execute("ALTER TABLE worms ADD note text").await });
    await_answer(&mut world, "one", "SELECT count(*)::text FROM pg_locks WHERE NOT granted", "2").await;
    while let Ok(client) = world.member("one").connect().await {
        blocked.spawn(async move { client.batch_execute("INSERT INTO worms DEFAULT VALUES").await });
    }
    await_finding(&mut world, "one", "connections_taken").await;

    let remedy = await_remedy(&mut world, "one", "sessions_blocked", &root).await;
    let why = world.member("one").why().await.unwrap();
    assert_eq!(why.vitals.blocked.as_ref().map(|it| it.sessions as usize), Some(blocked.len() + 1));
    let shown = format!("{why:?}");
    assert!(shown.contains("idle in transaction") && !shown.contains("hunter2") && !shown.contains("worms"), "{shown}");
    assert_eq!(world.primary().await.as_deref(), Some("one"));

    admin.batch_execute(&remedy).await.unwrap();
    assert!(blocked.join_all().await.iter().all(Result::is_ok));
    // The wait for the advisory lock goes on, and is no finding.
    await_mended(&mut world, "one", "sessions_blocked").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_holder_of_the_vacuum_horizon_is_named_in_turn() {
    if !world::is_possible() {
        return;
    }
    let parameters = "[postgres.parameters]\nautovacuum_freeze_max_age = '100000'\nhot_standby_feedback = 'on'\n\
                      max_prepared_transactions = '2'\nwal_level = 'logical'";
    let (mut world, primary, standby) = two_members_with(|it| it.replace("[postgres.parameters]", parameters)).await;
    let (admin, _) = session(&mut world, &primary, "CREATE TABLE t (id int PRIMARY KEY)").await;
    admin.batch_execute("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')").await.unwrap();
    // The standby restarts to copy it.
    let copied = "SELECT count(*)::text FROM pg_replication_slots WHERE slot_name = 'cdc'";
    await_answer(&mut world, &standby, copied, "1").await;
    admin.batch_execute("INSERT INTO t VALUES (0)").await.unwrap();
    await_answer(&mut world, &standby, "SELECT count(*)::text FROM t", "1").await;
    let (report, reader) = session(&mut world, &standby, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await;
    let xmin = report.query_one("SELECT pg_snapshot_xmin(pg_current_snapshot())::text", &[]).await.unwrap();
    let feedback = "SELECT coalesce(max(xmin::text), '') FROM pg_replication_slots";
    await_answer(&mut world, &primary, feedback, xmin.get(0)).await;
    admin.batch_execute("INSERT INTO t VALUES (1)").await.unwrap();
    admin.batch_execute("BEGIN; INSERT INTO t VALUES (2); PREPARE TRANSACTION 'it''s'").await.unwrap();
    let (_forgotten, writer) = session(&mut world, &primary, "BEGIN; INSERT INTO t VALUES (3)").await;
    // Its snapshot is as old as the prepared transaction, which is the cause.
    let (victim, _) = session(&mut world, &primary, "").await;
    tokio::spawn(async move { victim.batch_execute("INSERT INTO t VALUES (2) ON CONFLICT DO NOTHING").await });

    await_remedy(&mut world, &primary, "sessions_blocked", "prepared transaction it's").await;
    wait_while!(vitals(&mut world, &primary).await.horizon.is_none(), SOON, "a young horizon is not shown");
    assert!(world.member(&primary).why().await.unwrap().findings.iter().all(|it| it.code != "vacuum_held_back"));
    admin.batch_execute("SET synchronous_commit = off").await.unwrap();
    let age = "DO $$ BEGIN FOR i IN 1..100000 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$";
    admin.batch_execute(age).await.unwrap();

    let remedy = await_remedy(&mut world, &primary, "vacuum_held_back", "logical slot cdc").await;
    admin.batch_execute(&remedy).await.unwrap();
    await_remedy(&mut world, &primary, "vacuum_held_back", &format!("standby feedback in slot {standby}")).await;
    let remedy = await_remedy(&mut world, &standby, "vacuum_held_back", &reader).await;
    session(&mut world, &standby, &remedy).await;
    for culprit in ["prepared transaction it's", &writer] {
        let remedy = await_remedy(&mut world, &primary, "vacuum_held_back", culprit).await;
        admin.batch_execute(&remedy).await.unwrap();
    }
    wait_while!(
        world
            .member(&primary)
            .why()
            .await
            .is_none_or(|why| why.findings.iter().any(|it| it.code == "vacuum_held_back")),
        2 * SOON,
        "{:?}",
        vitals(&mut world, &primary).await
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn wraparound_is_shown_before_it_is_reported() {
    if !world::is_possible() {
        return;
    }
    let mut world = one_member().await;
    world.configure("one", serde_json::json!({"postgresql": {"parameters": {"autovacuum": "off"}}})).await;
    assert!(await_finding(&mut world, "one", "autovacuum_off").await.contains("autovacuum = off"));
    // As if 30 % of the transaction IDs and 60 % of the multixact IDs had been used since its last vacuum.
    let age = "UPDATE pg_database SET datfrozenxid = (2 ^ 32 - 0.305 * 2 ^ 31)::bigint::text::xid,
                                      datminmxid = (2 ^ 32 - 0.605 * 2 ^ 31)::bigint::text::xid WHERE datname = 'postgres'";
    let (admin, _) = session(&mut world, "one", age).await;
    let text = await_finding(&mut world, "one", "wraparound_near").await;
    assert!(text.starts_with("the multixact IDs of database postgres"), "{text}");
    let why = world.member("one").why().await.unwrap();
    assert_eq!(why.findings.iter().filter(|it| it.code == "wraparound_near").count(), 1);
    assert_eq!(why.vitals.wraparound.iter().map(|it| it.percent).take(2).collect::<Vec<_>>(), [30, 60]);
    admin.batch_execute("VACUUM").await.unwrap();
    await_mended(&mut world, "one", "wraparound_near").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_fills_is_reported_before_it_is_full() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    world.add("one");
    let mount = world.member("one").dir.join("data");
    let _disk = Disk::mount(&mount);
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    let mut ballast = File::create(mount.join("ballast")).unwrap();
    ballast.write_all(&vec![0; 140 << 20]).unwrap();
    wait_while!(
        {
            ballast.write_all(&vec![0; 64 << 10]).unwrap();
            world.member("one").why().await.is_none_or(|why| why.findings.iter().all(|it| it.code != "disk_filling"))
        },
        2 * SOON,
        "{:?}",
        vitals(&mut world, "one").await
    );
    let disk = vitals(&mut world, "one").await.disks.remove(0);
    assert!(disk.size_bytes == 300 << 20 && disk.available_bytes > 0 && disk.forecast.is_some(), "{disk:?}");
    ballast.set_len(0).unwrap();
    await_mended(&mut world, "one", "disk_filling").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_primary_knows_the_free_space_of_the_repository() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let backups = repository.backup(member).with_file_name("");
    File::create(backups.join("pgha-space.2.1")).unwrap();
    let mut check = as_postgres(&member.program);
    check.args(["backup", "check"]).arg(member.dir.join("state")).env("CONFIG", member.dir.join("pgbackrest.conf"));
    check.env("STANZA", "test").env("REPOSITORIES", format!("1={}", repository.path.display())).env("FULL_ON", "7");
    let output = check.output().unwrap();
    assert!(output.status.success() && !backups.join("pgha-space.2.1").exists(), "{output:?}");
    let is_shown = |vitals: Vitals| {
        vitals.disks.iter().any(|it| it.volume == "repo1" && (1 << 20..it.size_bytes).contains(&it.available_bytes))
    };
    wait_while!(!is_shown(vitals(&mut world, &primary).await), 2 * SOON, "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_wait_for_a_busy_pool_is_reported() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, _) = pooled_cluster().await;
    balancer.console().await.batch_execute("SET max_user_connections = 1").await.unwrap();
    let (holder, waiter) = (application(balancer.write_port).await, application(balancer.write_port).await);
    holder.batch_execute("BEGIN").await.unwrap();
    let waiting = tokio::spawn(async move { waiter.batch_execute("SELECT 1").await });
    let text = await_finding(&mut world, &primary, "pooler_starved").await;
    assert!(text.starts_with("role app gets no connection"), "{text}");
    holder.batch_execute("COMMIT").await.unwrap();
    waiting.await.unwrap().unwrap();
    await_mended(&mut world, &primary, "pooler_starved").await;
}
