//! The server log quotes no data, and clients still get whole errors.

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
