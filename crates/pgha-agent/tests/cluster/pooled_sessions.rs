//! A pooled client gets the same session settings as a direct one.

use std::time::Duration;

use serde_json::json;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use super::SOON;
use super::pooler::{Load, READ, WRITE, application, pooled_cluster, switchover};
use super::topology::await_answer;
use crate::balancer::{self, Balancer, PASSWORD};
use crate::server::postgres_version;
use crate::world::World;

const INSERT: &str = "INSERT INTO worms DEFAULT VALUES";
const RECONNECTED: &str = "reconnected a pooler for new session defaults";
/// Long enough for the primary to check all poolers several times.
const SEVERAL_CHECKS: Duration = Duration::from_secs(6);

pub(super) async fn value(client: &Client, sql: &str) -> String {
    let answer = client.simple_query(sql).await.unwrap();
    let value = answer.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    });
    value.unwrap()
}

/// Waits until new clients of the port have this value. One is not enough: the first to use a server connection after a
/// reload gets the new value even from a pool that has the previous one.
async fn await_setting(world: &World, port: u16, name: &str, expected: &str) {
    let mut values = Vec::new();
    wait_while!(
        {
            values.clear();
            for _ in 0..3 {
                values.push(value(&application(port).await, &format!("SHOW {name}")).await);
            }
            values.iter().any(|value| value != expected)
        },
        SOON,
        "{name} on port {port} is {values:?}, not {expected}\n{}",
        world.logs()
    );
}

async fn await_on_both_ports(world: &World, balancer: &Balancer, name: &str, expected: &str) {
    for port in [balancer.write_port, balancer.read_port] {
        await_setting(world, port, name, expected).await;
    }
}

async fn execute(world: &mut World, member: &str, sql: &str) {
    world.member(member).connect().await.unwrap().batch_execute(sql).await.unwrap();
}

async fn delay_replay(world: &mut World, standby: &str, delay: &str) {
    execute(world, standby, &format!("ALTER SYSTEM SET recovery_min_apply_delay = '{delay}'")).await;
    execute(world, standby, "SELECT pg_reload_conf()").await;
    await_answer(world, standby, "SHOW recovery_min_apply_delay", delay).await;
}

async fn is_read_only(client: &Client) -> bool {
    match client.batch_execute(INSERT).await {
        Ok(()) => false,
        Err(error) if error.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION) => true,
        Err(error) => panic!("{error:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_clients_follow_the_settings_of_the_cluster_the_database_and_the_role() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    await_on_both_ports(&world, &balancer, "DateStyle", "ISO, MDY").await;
    for (name, value) in [
        ("timezone", "Asia/Tokyo"),
        ("datestyle", "German, DMY"),
        ("standard_conforming_strings", if postgres_version().has_nonstandard_strings() { "off" } else { "on" }),
        ("intervalstyle", "iso_8601"),
    ] {
        world.configure(&primary, json!({"postgresql": {"parameters": {name: value}}})).await;
        await_on_both_ports(&world, &balancer, name, value).await;
    }
    for (sql, name, value) in [
        ("ALTER DATABASE postgres SET timezone = 'Europe/Oslo'", "timezone", "Europe/Oslo"),
        ("ALTER ROLE app SET timezone = 'Africa/Cairo'", "timezone", "Africa/Cairo"),
        ("ALTER ROLE app IN DATABASE postgres SET work_mem = '7MB'", "work_mem", "7MB"),
        ("ALTER ROLE app RESET ALL", "timezone", "Europe/Oslo"),
    ] {
        execute(&mut world, &primary, sql).await;
        await_on_both_ports(&world, &balancer, name, value).await;
    }

    // The former primary's agent never sees this change.
    world.member(&primary).freeze_agent();
    execute(&mut world, &primary, "ALTER DATABASE postgres RESET ALL").await;
    world.member(&primary).power_off();
    assert_eq!(world.await_primary(&[&primary], SOON).await, standby);
    await_on_both_ports(&world, &balancer, "timezone", "Asia/Tokyo").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_follow_once_a_lagging_standby_has_the_setting() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    await_on_both_ports(&world, &balancer, "DateStyle", "ISO, MDY").await;
    delay_replay(&mut world, &standby, "1h").await;
    execute(&mut world, &primary, "ALTER ROLE app SET DateStyle = 'German, DMY'").await;
    await_setting(&world, balancer.write_port, "DateStyle", "German, DMY").await;
    tokio::time::sleep(SEVERAL_CHECKS).await;
    await_setting(&world, balancer.read_port, "DateStyle", "ISO, MDY").await;
    delay_replay(&mut world, &standby, "0").await;
    await_setting(&world, balancer.read_port, "DateStyle", "German, DMY").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_affected_pools_are_reconnected_and_no_client_gets_an_error() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    let load = Load::begin(&[(balancer.write_port, WRITE), (balancer.read_port, READ)]);
    world.configure(&primary, json!({"postgresql": {"parameters": {"timezone": "Asia/Tokyo"}}})).await;
    await_on_both_ports(&world, &balancer, "timezone", "Asia/Tokyo").await;
    tokio::time::sleep(SEVERAL_CHECKS).await;
    let reconnections = world.member(&primary).log().matches(RECONNECTED).count();
    assert!(reconnections > 0);

    world.configure(&primary, json!({"postgresql": {"parameters": {"work_mem": "7MB"}}})).await;
    let unrelated = "CREATE ROLE other; ALTER ROLE other SET timezone = 'UTC'; ALTER DATABASE template1 SET jit = off";
    execute(&mut world, &primary, unrelated).await;
    await_on_both_ports(&world, &balancer, "work_mem", "7MB").await;
    tokio::time::sleep(SEVERAL_CHECKS).await;
    // A reload clears the stamp like this.
    balancer.console().await.batch_execute("SET syslog_ident = 'pgbouncer'").await.unwrap();
    balancer.await_row("SHOW CONFIG", &[("key", "syslog_ident"), ("value", "pgbouncer")], false).await;
    switchover(&mut world, &primary, false).await.unwrap();
    tokio::time::sleep(SEVERAL_CHECKS).await;
    load.verify(&mut world, &balancer, &standby).await;
    let log = world.member(&primary).log() + &world.member(&standby).log();
    assert_eq!(log.matches(RECONNECTED).count(), reconnections, "{log}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer 1.21: cargo xtask test --long versions"]
async fn a_read_only_session_cannot_write_in_autocommit_mode() {
    if !balancer::is_possible() {
        return;
    }
    let (_world, balancer, ..) = pooled_cluster().await;
    let other = application(balancer.write_port).await;
    // As psycopg2 and JDBC send them.
    for (on, off) in [
        ("SET default_transaction_read_only TO 'on'", "SET default_transaction_read_only TO DEFAULT"),
        (
            "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
            "SET SESSION CHARACTERISTICS AS TRANSACTION READ WRITE",
        ),
    ] {
        let client = application(balancer.write_port).await;
        client.batch_execute(on).await.unwrap();
        for _ in 0..3 {
            assert!(is_read_only(&client).await && !is_read_only(&other).await, "{on}");
        }
        client.batch_execute(off).await.unwrap();
        assert!(!is_read_only(&client).await, "{off}");
    }
    let mut login = tokio_postgres::Config::new();
    login.host("127.0.0.1").port(balancer.write_port).user("app").password(PASSWORD).dbname("postgres");
    let (client, connection) = login.options("-c default_transaction_read_only=on").connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    for _ in 0..3 {
        assert!(is_read_only(&client).await && !is_read_only(&other).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_client_cannot_write_to_a_cluster_that_was_made_read_only() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, mut balancer, primary, _) = pooled_cluster().await;
    let reader = application(balancer.read_port).await;
    for (setting, was_read_only) in [("on", false), ("off", true)] {
        let open = application(balancer.write_port).await;
        assert_eq!(is_read_only(&open).await, was_read_only);
        let parameters = json!({"default_transaction_read_only": setting});
        world.configure(&primary, json!({"postgresql": {"parameters": parameters}})).await;
        if balancer::is_modern() {
            wait_while!(!open.is_closed(), SOON, "the client keeps its previous default\n{}", world.logs());
            balancer.restart_write_pooler().await;
        } else {
            await_setting(&world, balancer.write_port, "default_transaction_read_only", setting).await;
            assert_eq!(is_read_only(&open).await, !was_read_only);
        }
        assert_eq!(is_read_only(&application(balancer.write_port).await).await, !was_read_only);
    }
    reader.batch_execute("SELECT").await.unwrap();
    assert_eq!(
        world.member(&primary).log().matches("restarted a pooler").count(),
        2 * usize::from(balancer::is_modern())
    );
}
