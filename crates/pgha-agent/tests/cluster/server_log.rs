//! The server log has DDL, but no data, passwords or logins of pgha. Clients still get whole errors.

use serde_json::json;

use super::{SOON, await_answer, one_member};
use crate::world;

const SETUP: &str = "CREATE TABLE cards (number text PRIMARY KEY, pin int CHECK (pin > 0));
    INSERT INTO cards VALUES ('needle', 1), ('other', 1);
    CREATE FUNCTION pay() RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE $q$SELECT 1/0, 'needle'$q$; END $$;
    CREATE FUNCTION decline() RETURNS int PARALLEL SAFE LANGUAGE plpgsql AS $$ BEGIN RAISE 'no card %', 'needle'; END $$;
    SELECT set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query')";

/// Each statement fails with `needle` in the client's error, and leaves this in the log.
const FAILURES: [(&str, &str); 9] = [
    ("INSERT INTO cards VALUES ('needle', 1)", r#"violates unique constraint "cards_pkey""#),
    ("INSERT INTO cards VALUES ('needle2', 0)", r#"violates check constraint "cards_pin_check""#),
    ("SELECT 'needle'::int", r#"invalid input syntax for type %s: "%s" (SQLSTATE 22P02, values omitted)"#),
    (r#"SELECT '{"needle": }'::json"#, "invalid input syntax for type %s (SQLSTATE 22P02"),
    ("SELECT 1 'needle'", "SQLSTATE 42601"),
    ("DO $$ BEGIN RAISE 'no card %', 'needle'; END $$", "SQLSTATE P0001"),
    ("DO $$ BEGIN RAISE object_in_use USING MESSAGE = 'needle', HINT = 'needle'; END $$", "SQLSTATE 55006"),
    ("SELECT decline()", "ERROR:   (SQLSTATE P0001"),
    ("SELECT pay()", "CONTEXT:  PL/pgSQL function pay() line 1 at EXECUTE"),
];

#[tokio::test(flavor = "multi_thread")]
async fn the_server_log_has_data_values_only_on_request() {
    if !world::is_possible() {
        return;
    }
    let mut world = one_member().await;
    let parameters = json!({"app.key": "needle", "ssl_passphrase_command": "echo needle", "log_lock_waits": true, "deadlock_timeout": "50ms"});
    world.configure("one", json!({"postgresql": {"parameters": parameters}})).await;
    await_answer(&mut world, "one", "SHOW deadlock_timeout", "50ms").await;
    let file = world.member("one").dir.join("state/postgres.log");
    let log = || std::fs::read_to_string(&file).unwrap();
    let (client, other) = (world.member("one").connect().await.unwrap(), world.member("one").connect().await.unwrap());
    client.batch_execute(SETUP).await.unwrap();

    for (sql, logged) in FAILURES {
        let error = format!("{:?}", client.batch_execute(sql).await.unwrap_err());
        assert!(error.contains("needle") && log().contains(logged), "{sql}: {error}\n{}", log());
    }
    client.execute("SELECT $1::text::int", &[&"needle"]).await.unwrap_err();

    let update = |number: &str| format!("BEGIN; UPDATE cards SET pin = 2 WHERE number = '{number}'");
    let (first, second) = (update("needle"), update("other"));
    client.batch_execute(&first).await.unwrap();
    other.batch_execute(&second).await.unwrap();
    let wait = async {
        wait_while!(!log().contains("Process holding the lock"), SOON, "{}", log());
        other.batch_execute(&first).await
    };
    let (survivor, victim) = tokio::join!(client.batch_execute(&second), wait);
    assert!(survivor.is_ok() && victim.is_err() && log().contains("; blocked by process"), "{}", log());

    let crash = "COMMIT; COPY (SELECT 'needle') TO PROGRAM 'kill -KILL $PPID'";
    client.batch_execute(crash).await.unwrap_err();
    wait_while!(!log().contains("terminating any other active server processes"), SOON, "{}", log());
    await_answer(&mut world, "one", "SELECT count(*)::text FROM cards", "2").await;
    let both = log() + &world.member("one").log();
    assert!(both.contains(r#"parameter "app.key" changed"#) && !both.contains("needle"), "{both}");

    let client = world.member("one").connect().await.unwrap();
    client.batch_execute("SET log_min_error_statement = error").await.unwrap();
    client.batch_execute(FAILURES[0].0).await.unwrap_err();
    assert!(log().contains("Key (number)=(needle)") && log().contains(FAILURES[0].0), "{}", log());
}

/// Each text leaves these statements in the log, and no others.
const DDL: [(&str, &[&str]); 12] = [
    ("CREATE ROLE ada LOGIN PASSWORD 'it''s needle'", &["CREATE ROLE ada LOGIN PASSWORD ?"]),
    ("alter role ada /* /* needle */ needle */ password\n$x$ $$needle$x$ -- needle", &["alter role ada password ?"]),
    ("ALTER ROLE ada PASSWORD E'\\'; needle'\n'\\' needle'", &["ALTER ROLE ada PASSWORD ?"]),
    (
        "BEGIN; CREATE TABLE t AS SELECT 'needle' a, 73737373 b; INSERT INTO t VALUES ('needle\\'); COMMIT; TRUNCATE t",
        &["CREATE TABLE t AS SELECT ? a, ? b", "TRUNCATE t"],
    ),
    (
        "DO $$ BEGIN EXECUTE format('ALTER ROLE ada PASSWORD %L; DROP TABLE t', 'needle'); CREATE TABLE \"a';b\" (); END $$",
        &["ALTER ROLE ada PASSWORD ?", "DROP TABLE t", "CREATE TABLE \"a';b\" ()"],
    ),
    (
        "CREATE EXTENSION postgres_fdw; CREATE SERVER s FOREIGN DATA WRAPPER postgres_fdw",
        &["CREATE EXTENSION postgres_fdw", "CREATE SERVER s FOREIGN DATA WRAPPER postgres_fdw"],
    ),
    (
        "CREATE USER MAPPING FOR ada SERVER s OPTIONS (password 'needle')",
        &["CREATE USER MAPPING FOR ada SERVER s OPTIONS (password ?)"],
    ),
    (
        "CREATE SUBSCRIPTION s CONNECTION 'postgres://a:needle@/b' PUBLICATION p WITH (connect = off)",
        &["CREATE SUBSCRIPTION s CONNECTION ? PUBLICATION p WITH (connect = off)"],
    ),
    ("ALTER ROLE ada SET app.key TO needle", &["ALTER ROLE ada SET app.key TO ?"]),
    (
        "CREATE FUNCTION f() RETURNS void LANGUAGE plpgsql AS $$ BEGIN CREATE TABLE needle (); END $$; SELECT f()",
        &["CREATE FUNCTION f() RETURNS void LANGUAGE plpgsql AS ?"],
    ),
    ("CREATE TEMP TABLE scratch (id serial PRIMARY KEY)", &[]),
    ("SET pgha.log_ddl = off; CREATE TABLE quiet (); RESET pgha.log_ddl", &[]),
];

/// Statements that fail.
const WITH_PASSWORD: [&str; 4] = [
    "ALTER ROLE nobody PASSWORD 'needle'",
    "ALTER ROLE ada PASSWORD needle",
    "DO $$ BEGIN EXECUTE format('ALTER ROLE nobody PASSWORD %L', 'needle'); END $$",
    "SELECT 1; CREATE SUBSCRIPTION bad CONNECTION 'postgres://a:needle@[' PUBLICATION p WITH (connect = off)",
];

#[tokio::test(flavor = "multi_thread")]
async fn the_server_log_has_ddl_but_no_passwords_and_no_logins_of_the_agent() {
    if !world::is_possible() {
        return;
    }
    let mut world = one_member().await;
    let parameters = json!({"log_connections": "on", "log_disconnections": "on"});
    world.configure("one", json!({"postgresql": {"parameters": parameters}})).await;
    await_answer(&mut world, "one", "SHOW log_connections", "on").await;
    let file = world.member("one").dir.join("state/postgres.log");
    let log = || std::fs::read_to_string(&file).unwrap();
    let client = world.member("one").connect().await.unwrap();

    for (sql, expected) in DDL {
        let before = log().len();
        client.batch_execute(sql).await.unwrap();
        let added = log().split_off(before);
        let logged: Vec<&str> = added.lines().filter_map(|line| Some(line.split_once("LOG:  DDL: ")?.1)).collect();
        assert_eq!(logged, expected, "{sql}");
    }
    client.batch_execute("SET standard_conforming_strings = off").await.unwrap();
    client.execute(r"COMMENT ON ROLE ada IS '\' needle'", &[]).await.unwrap();
    client.batch_execute("RESET standard_conforming_strings").await.unwrap();
    assert!(log().contains("DDL: COMMENT ON ROLE ada IS ?\n"), "{}", log());

    // The second round logs all that PostgreSQL can.
    let everything =
        "SET log_min_error_statement = error; SET log_statement = 'all'; SET log_min_duration_statement = 0";
    for settings in ["", everything] {
        client.batch_execute(settings).await.unwrap();
        for sql in WITH_PASSWORD {
            client.batch_execute(sql).await.unwrap_err();
            client.execute(sql, &[]).await.unwrap_err();
        }
        client.execute(DDL[1].0, &[]).await.unwrap();
    }
    assert!(log().contains("STATEMENT:  ALTER ROLE nobody PASSWORD ?\n"), "{}", log());
    assert!(log().contains("statement: ALTER ROLE nobody PASSWORD ?\n"), "{}", log());
    assert!(!log().contains("needle") && !log().contains("73737373"), "{}", log());

    // This request makes the agent log in.
    world.member("one").authorized().unlogged().await.unwrap();
    let has_own = ["[local] LOG:  connection", "[local] LOG:  disconnection"].iter().any(|text| log().contains(text));
    assert!(log().contains("connection authorized: ") && !has_own, "{}", log());
}
