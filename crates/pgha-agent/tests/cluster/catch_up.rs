//! Vacuum and analyze after a promotion or a crash, which reset the counters of autovacuum.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use tokio_postgres::Client;

use super::{SOON, await_answer, pooler};
use crate::world::{self, World};

/// The survey pauses for longer on a busy machine.
const SURVEYED: Duration = Duration::from_secs(180);

const DATABASE: &str = "it's a shop";

/// The index fails if a superuser evaluates it.
const TABLES: &str = r#"
    CREATE ROLE owner; GRANT ALL ON SCHEMA public TO owner; SET ROLE owner;
    CREATE FUNCTION checked(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql
        AS $$ BEGIN ASSERT current_user = 'owner'; RETURN id; END $$;
    CREATE TABLE "de;leted" WITH (autovacuum_analyze_threshold = 100000) AS SELECT generate_series(1, 10000) AS id;
    CREATE INDEX ON "de;leted" (checked(id)); ALTER TABLE "de;leted" ALTER id SET STATISTICS 500;
    CREATE TABLE appended WITH (autovacuum_analyze_threshold = 100000) AS TABLE "de;leted";
    CREATE TABLE disabled WITH (autovacuum_enabled = off) AS TABLE appended;
    CREATE TABLE tuned WITH (autovacuum_vacuum_scale_factor = 2, autovacuum_analyze_scale_factor = 2) AS TABLE appended;
    CREATE TABLE quiet AS TABLE appended;
    CREATE TABLE slow WITH (fillfactor = 10) AS TABLE appended;
    RESET ROLE"#;

const CHANGES: &str = r#"
    DELETE FROM "de;leted" WHERE id <= 1500; INSERT INTO appended SELECT generate_series(1, 2000);
    DELETE FROM disabled WHERE id <= 5000; DELETE FROM tuned WHERE id <= 5000; DELETE FROM quiet WHERE id <= 10"#;

/// The tables that were vacuumed or analyzed, with how often, and their dead tuples.
const DONE: &str = "SELECT coalesce(string_agg(concat_ws(' ', relname, vacuum_count, analyze_count, n_dead_tup), ', ' ORDER BY relname), '')
    FROM pg_stat_user_tables WHERE vacuum_count + analyze_count > 0";

fn add(world: &mut World, name: &str, naptime: &str) {
    world.add(name);
    let parameters = format!("[postgres.parameters]\nautovacuum_naptime = '{naptime}'");
    world.member(name).edit(|text| text.replace("[postgres.parameters]", &parameters));
    world.member(name).start();
}

/// Creates the tables on `one`, resets their counters, and runs `changes`.
async fn fill(world: &mut World, changes: &str) {
    world.await_primary(&[], SOON).await;
    let admin = world.member("one").connect().await.unwrap();
    admin.batch_execute(&format!("CREATE DATABASE \"{DATABASE}\"")).await.unwrap();
    let client = shop(world, "one").await;
    for sql in [TABLES, "VACUUM ANALYZE", "SELECT pg_stat_reset()", changes] {
        client.batch_execute(sql).await.unwrap();
        client.batch_execute("SELECT pg_stat_force_next_flush()").await.unwrap();
    }
}

async fn shop(world: &mut World, name: &str) -> Client {
    world.member(name).connect_to(DATABASE).await.unwrap()
}

/// Waits until a member has stored these dead, inserted and modified tuples of users' tables, and whether they are lost.
async fn await_stored(world: &mut World, name: &str, expected: &[&str]) {
    let file = world.member(name).dir.join("state/table-counters.json");
    let stored = || -> Vec<String> {
        let document: Value = serde_json::from_slice(&fs::read(&file).unwrap_or_default()).unwrap_or_default();
        let tables = document["tables"].as_array().into_iter().flatten();
        let of_users = tables.filter(|it| it["table"].as_u64() >= Some(16384));
        of_users.map(|it| format!("{} {} {} {}", it["dead"], it["inserted"], it["modified"], it["is_lost"])).collect()
    };
    wait_while!(stored() != expected, SURVEYED, "{name} has {:?}\n{}", stored(), world.logs());
}

async fn await_done(world: &mut World, name: &str, expected: &str) {
    let client = shop(world, name).await;
    let mut done: String;
    wait_while!(
        {
            done = client.query_one(DONE, &[]).await.unwrap().get(0);
            done != expected
        },
        SURVEYED,
        "{done}\n{}",
        world.logs()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_nearly_due_is_done_after_a_switchover_and_a_failover() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    add(&mut world, "one", "1s");
    world.await_primary(&[], SOON).await;
    // It is lost before it begins to catch up.
    add(&mut world, "two", "1h");
    fill(&mut world, CHANGES).await;
    await_stored(&mut world, "two", &["0 2000 0 false", "1500 0 0 false"]).await;
    world.await_heir("one", "two", SOON).await;
    pooler::switchover(&mut world, "one", false).await.unwrap();
    await_stored(&mut world, "one", &["0 2000 0 true", "1500 0 0 true"]).await;
    await_done(&mut world, "two", "").await;
    // A former primary would otherwise still have its counters.
    world.await_standbys(&["one"], SOON).await;
    world.member("one").power_off();
    world.member("one").start();
    world.await_heir("two", "one", SOON).await;
    world.member("two").power_off();
    assert_eq!(world.await_primary(&["two"], SOON).await, "one");

    await_stored(&mut world, "one", &["1500 0 0 false"]).await;
    await_done(&mut world, "one", "appended 1 0 0, de;leted 0 1 1500").await;
    let bounds = "SELECT cardinality(histogram_bounds) FROM pg_stats WHERE tablename = 'de;leted'";
    assert_eq!(shop(&mut world, "one").await.query_one(bounds, &[]).await.unwrap().get::<_, i32>(0), 501);
}

const WORKING: &str = "SELECT count(*)::text FROM pg_stat_progress_analyze JOIN pg_stat_activity USING (pid)
    WHERE application_name = 'pgha maintenance' AND sample_blks_total > 400";

/// A member that has crashed, and is slowly analyzing a table.
async fn catching_up() -> World {
    let mut world = World::new();
    add(&mut world, "one", "1s");
    let changes = "ALTER TABLE slow SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
                   DELETE FROM slow WHERE id <= 800";
    fill(&mut world, changes).await;
    await_stored(&mut world, "one", &["0 0 800 false"]).await;
    world.member("one").power_off();
    world.member("one").start();
    await_stored(&mut world, "one", &["0 0 800 true"]).await;
    await_answer(&mut world, "one", WORKING, "1").await;
    world
}

#[tokio::test(flavor = "multi_thread")]
async fn an_owner_drops_a_database_with_force_during_the_work() {
    if !world::is_possible() {
        return;
    }
    let mut world = catching_up().await;
    let client = world.member("one").connect().await.unwrap();
    // Without this role, an autovacuum worker would make the command fail.
    client.batch_execute("GRANT pg_signal_backend TO owner").await.unwrap();
    client.batch_execute(&format!("ALTER DATABASE \"{DATABASE}\" OWNER TO owner; SET ROLE owner")).await.unwrap();
    client.batch_execute(&format!("DROP DATABASE \"{DATABASE}\" WITH (FORCE)")).await.unwrap();
    await_stored(&mut world, "one", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_work_after_a_crash_gives_way_and_is_resumed() {
    if !world::is_possible() {
        return;
    }
    let mut world = catching_up().await;
    shop(&mut world, "one").await.batch_execute("SET lock_timeout = '20s'; CREATE INDEX ON slow (id)").await.unwrap();
    await_answer(&mut world, "one", WORKING, "1").await;
    let admin = world.member("one").connect().await.unwrap();
    admin.batch_execute(&format!("CREATE DATABASE copy TEMPLATE \"{DATABASE}\"")).await.unwrap();
    await_answer(&mut world, "one", WORKING, "1").await;
    world.member("one").stop();
    world.member("one").start();
    await_answer(&mut world, "one", WORKING, "1").await;

    await_done(&mut world, "one", "").await;
    let unlimited = "ALTER TABLE slow RESET (autovacuum_vacuum_cost_delay, autovacuum_vacuum_cost_limit)";
    shop(&mut world, "one").await.batch_execute(unlimited).await.unwrap();
    await_stored(&mut world, "one", &[]).await;
    let analyzed = "SELECT analyze_count FROM pg_stat_user_tables WHERE relname = 'slow'";
    assert_eq!(shop(&mut world, "one").await.query_one(analyzed, &[]).await.unwrap().get::<_, i64>(0), 1);
}
