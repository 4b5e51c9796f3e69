//! A pooled client inherits no session state from the previous client of its server connection.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls};

use super::SOON;
use super::pooled_sessions::value;
use super::pooler::{application, pooled_cluster};
use super::topology::await_answer;
use crate::balancer::{self, Balancer, PASSWORD};
use crate::server::postgres_version;
use crate::world::World;

const SETUP: &str = "CREATE ROLE other ROLE app; CREATE SEQUENCE numbers; GRANT ALL ON numbers TO app; \
    CREATE FUNCTION run(sql text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; END'; \
    CREATE FUNCTION has_number() RETURNS bool LANGUAGE plpgsql AS \
      'BEGIN RETURN currval(''numbers'') > 0; EXCEPTION WHEN object_not_in_prerequisite_state THEN RETURN false; END'; \
    GRANT TEMP ON DATABASE postgres TO app; CREATE TABLE done ()";

/// A statement that leaves state, a query that shows it, and whether a standby can run the statement.
const STATES: &[(&str, &str, bool)] = &[
    ("SET work_mem = '7MB'", "SHOW work_mem", true),
    ("SET search_path = pg_catalog, public", "SHOW search_path", true),
    ("SELECT set_config('shop.tenant', '7', false)", "SELECT coalesce(current_setting('shop.tenant', true), '')", true),
    ("SET ROLE other", "SELECT current_user || current_setting('role')", true),
    ("SET application_name = 'first'", "SHOW application_name", true),
    ("SET TimeZone = 'Asia/Tokyo'", "SHOW TimeZone", true),
    ("SET IntervalStyle = iso_8601", "SHOW IntervalStyle", true),
    ("SET client_encoding = LATIN1", "SHOW client_encoding", true),
    ("SET default_transaction_read_only = on", "SHOW default_transaction_read_only", true),
    ("DECLARE held CURSOR WITH HOLD FOR SELECT 1", "SELECT count(*) FROM pg_cursors", true),
    ("SELECT pg_advisory_lock(7)", "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'", true),
    ("PREPARE own AS SELECT 1", "SELECT count(*) FROM pg_prepared_statements WHERE from_sql", true),
    ("CREATE TEMP TABLE own (secret text)", "SELECT to_regclass('own') IS NULL", false),
    ("CREATE FUNCTION pg_temp.own() RETURNS int RETURN 1", "SELECT count(*) FROM pg_proc WHERE proname = 'own'", false),
    ("LISTEN news", "SELECT count(*) FROM pg_listening_channels()", false),
    ("SELECT nextval('numbers')", "SELECT has_number()", false),
];

async fn prepared_cluster() -> (World, Balancer, String) {
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    world.member(&primary).connect().await.unwrap().batch_execute(SETUP).await.unwrap();
    await_answer(&mut world, &standby, "SELECT (to_regclass('done') IS NOT NULL)::text", "true").await;
    // The primary has reconnected the pooler for the last time.
    balancer.await_row("SHOW CONFIG", &[("key", "syslog_ident"), ("value", "pgbouncer")], false).await;
    (world, balancer, primary)
}

async fn backend(client: &Client) -> String {
    value(client, "SELECT pg_backend_pid()").await
}

/// A client without an `application_name`, which old versions of PgBouncer do not set for it.
async fn nameless(port: u16) -> Client {
    let mut login = tokio_postgres::Config::new();
    login.host("127.0.0.1").port(port).user("app").password(PASSWORD).dbname("postgres");
    let (client, connection) = login.connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// Whether the second client had the server connection of the first, so that the check has meant something.
async fn check(port: u16, second: &Client, statement: &str, query: &str) -> bool {
    let first = application(port).await;
    let (pid, clean) = (backend(&first).await, value(second, query).await);
    if let Err(error) = first.batch_execute(statement).await {
        assert_eq!(error.code(), Some(&SqlState::DIVISION_BY_ZERO), "{statement}: {error:?}");
        if statement.starts_with("BEGIN") {
            first.batch_execute("ROLLBACK").await.unwrap();
        }
    }
    assert_eq!(value(second, query).await, clean, "after {statement}");
    backend(second).await == pid
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_client_sees_no_session_state() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary) = prepared_cluster().await;
    let direct_port = world.member(&primary).postgres_port;
    for (statement, query, _) in STATES {
        let direct = application(direct_port).await;
        let clean = value(&direct, query).await;
        direct.batch_execute(statement).await.unwrap();
        assert_ne!(value(&direct, query).await, clean, "a direct session has lost {statement}");
        direct.batch_execute("DISCARD ALL").await.unwrap();
    }
    for port in [balancer.write_port, balancer.read_port] {
        let second = nameless(port).await;
        for (statement, query, _) in STATES.iter().filter(|state| state.2 || port == balancer.write_port) {
            for form in [
                (*statement).to_owned(),
                format!("SELECT run($${statement}$$)"),
                format!("{statement}; SELECT 1 / 0"),
                format!("BEGIN; {statement}; SELECT 1 / 0"),
                format!("BEGIN; {statement}; COMMIT; BEGIN; SELECT 1 / 0"),
            ] {
                wait_while!(!check(port, &second, &form, query).await, SOON, "the clients share no connection");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_keeps_its_transaction_and_its_tracked_parameters() {
    if !balancer::is_possible() {
        return;
    }
    let (_world, balancer, _) = prepared_cluster().await;
    let (first, second) = (application(balancer.write_port).await, application(balancer.write_port).await);
    first.batch_execute("BEGIN; SET work_mem = '7MB'; CREATE TEMP TABLE own (); SET DateStyle = German").await.unwrap();
    assert_eq!(value(&first, "SELECT current_setting('work_mem') || count(*) FROM own").await, "7MB0");
    first.batch_execute("COMMIT").await.unwrap();
    for _ in 0..2 {
        assert_eq!(value(&first, "SHOW DateStyle").await, "German, DMY");
        assert_eq!(value(&second, "SHOW DateStyle").await, "ISO, MDY");
    }
}

/// Sends these messages and a `Sync`, and returns the answer.
fn exchange(socket: &mut TcpStream, messages: &[(u8, &[u8])]) -> String {
    for (kind, body) in messages.iter().chain(&[(b'S', &[][..])]) {
        let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
        socket.write_all(&[&[*kind][..], &length[..], *body].concat()).unwrap();
    }
    answer(socket)
}

fn answer(socket: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    while !bytes.ends_with(b"Z\0\0\0\x05I") {
        let mut byte = [0];
        socket.read_exact(&mut byte).unwrap();
        bytes.extend(byte);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Go's lib/pq parses and binds in separate transactions.
#[tokio::test(flavor = "multi_thread")]
async fn no_client_runs_a_statement_that_another_has_parsed() {
    const EXECUTE: (u8, &[u8]) = (b'E', &[0; 5]);
    if !balancer::is_possible() {
        return;
    }
    let (_world, balancer, _) = prepared_cluster().await;
    let log_in = || {
        let mut socket = TcpStream::connect(("127.0.0.1", balancer.write_port)).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        socket.write_all(b"\0\0\0\x28\0\x03\0\0user\0lookup\0database\0template1\0\0").unwrap();
        answer(&mut socket);
        socket
    };
    // A PgBouncer that tracks named statements disconnects a client that uses an unknown one.
    for name in ["", "own"].into_iter().filter(|name| name.is_empty() || !balancer::is_modern()) {
        let (mut first, mut second) = (log_in(), log_in());
        let (parse, bind) = (format!("{name}\0SELECT 'secret'\0\0\0"), format!("\0{name}\0\0\0\0\0\0\0"));
        let (parse, bind) = ((b'P', parse.as_bytes()), (b'B', bind.as_bytes()));
        for _ in 0..2 {
            assert!(exchange(&mut first, &[parse, bind, EXECUTE]).contains("secret"));
            let answer = exchange(&mut second, &[bind, EXECUTE]);
            assert!(answer.contains("C26000") && !answer.contains("secret"), "{answer:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer 1.21: cargo xtask test --long versions"]
async fn prepared_statements_stay_and_give_each_client_its_own_result() {
    const MIDNIGHT: &str = "SELECT extract(epoch FROM '1970-01-02'::timestamptz)::int";
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary) = prepared_cluster().await;
    let (first, second) = (application(balancer.write_port).await, application(balancer.write_port).await);
    first.batch_execute("SET TimeZone = 'UTC'").await.unwrap();
    second.batch_execute("SET TimeZone = 'Asia/Tokyo'").await.unwrap();
    let statements = [first.prepare(MIDNIGHT).await.unwrap(), second.prepare(MIDNIGHT).await.unwrap()];
    for _ in 0..3 {
        assert_eq!(first.query_one(&statements[0], &[]).await.unwrap().get::<_, i32>(0), 24 * 3600);
        assert_eq!(second.query_one(&statements[1], &[]).await.unwrap().get::<_, i32>(0), 15 * 3600);
        first.batch_execute("PREPARE own AS SELECT 1").await.unwrap();
    }
    assert_eq!(value(&first, "SELECT sum(generic_plans + custom_plans) FROM pg_prepared_statements").await, "6");

    // After DDL, one error must not become one for every later client.
    first.query("TABLE worms", &[]).await.unwrap();
    world.member(&primary).connect().await.unwrap().batch_execute("ALTER TABLE worms ADD more int").await.unwrap();
    first.query("TABLE worms", &[]).await.unwrap_err();
    assert!(second.prepare("TABLE worms").await.unwrap().columns().iter().any(|column| column.name() == "more"));

    let now = async || second.query_one("SELECT 'now'::timestamptz::text", &[]).await.unwrap().get::<_, String>(0);
    assert_ne!(now().await, now().await);

    // A parameter must not stay `real` for a later client.
    let owner = world.member(&primary).connect().await.unwrap();
    owner.batch_execute("CREATE TABLE sizes (size real); GRANT ALL ON sizes TO app").await.unwrap();
    let insert = "INSERT INTO sizes VALUES ($1)";
    second.execute(insert, &[&0.1_f32]).await.unwrap();
    owner.batch_execute("ALTER TABLE sizes ALTER size TYPE double precision").await.unwrap();
    second.execute(insert, &[&0.1_f32]).await.unwrap_err();
    application(balancer.write_port).await.execute(insert, &[&0.1_f64]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_plan_carries_a_value_to_another_client() {
    const TENANT: &str = "CREATE FUNCTION tenant() RETURNS text IMMUTABLE LANGUAGE plpgsql AS \
          'BEGIN RETURN current_setting(''shop.tenant''); END'; \
        CREATE FUNCTION lookup() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT tenant()); END'";
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary) = prepared_cluster().await;
    world.member(&primary).connect().await.unwrap().batch_execute(TENANT).await.unwrap();
    let mut backends = Vec::new();
    while backends.windows(2).all(|pair: &[String]| pair[0] != pair[1]) {
        let (client, tenant) = (application(balancer.write_port).await, backends.len().to_string());
        client.batch_execute(&format!("BEGIN; SET LOCAL shop.tenant = '{tenant}'")).await.unwrap();
        assert_eq!(value(&client, "SELECT lookup()").await, tenant);
        assert_eq!(client.query_one("SELECT tenant()", &[]).await.unwrap().get::<_, String>(0), tenant);
        backends.push(backend(&client).await);
        client.batch_execute("COMMIT").await.unwrap();
        assert!(backends.len() < 20, "the clients share no connection");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer 1.21: cargo xtask test --long versions"]
async fn a_shared_statement_fails_if_its_text_or_types_would_be_read_differently() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary) = prepared_cluster().await;
    let client = async |setting: &str| {
        let client = application(balancer.write_port).await;
        client.batch_execute(&format!("SET {setting}")).await.unwrap();
        client
    };
    let strings = ("standard_conforming_strings = off", r"SELECT length('a\n')", 2, 3);
    let strings = postgres_version().has_nonstandard_strings().then_some(strings);
    for (setting, query, other, usual) in
        strings.into_iter().chain([("client_encoding = LATIN1", "SELECT length('é')", 2, 1)])
    {
        let length = async |client: &Client| client.query_one(query, &[]).await.map(|row| row.get::<_, i32>(0));
        let first = client(setting).await;
        for _ in 0..2 {
            assert_eq!(length(&first).await.unwrap(), other);
        }
        let error = length(&application(balancer.write_port).await).await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::FEATURE_NOT_SUPPORTED), "{setting}: {error:?}");
        assert_eq!(length(&application(balancer.write_port).await).await.unwrap(), usual);
    }

    // PostgreSQL converts these texts, which hides the declared types.
    let owner = world.member(&primary).connect().await.unwrap();
    owner.batch_execute("CREATE TABLE sizes (size real, name varchar(9)); GRANT ALL ON sizes TO app").await.unwrap();
    let retype = async |size: &str| {
        let script = format!(
            "ALTER TABLE sizes ALTER size TYPE {size}; DROP PROCEDURE IF EXISTS store; \
             CREATE PROCEDURE store({size}, text) LANGUAGE sql AS 'INSERT INTO sizes VALUES ($1, $2)'; \
             GRANT EXECUTE ON PROCEDURE store TO app"
        );
        owner.batch_execute(&script).await.unwrap();
    };
    for statement in [
        "CALL store($1, $2)",
        "EXPLAIN ANALYZE INSERT INTO sizes VALUES ($1, $2)",
        "INSERT INTO sizes VALUES ($1, $2)",
        "INSERT INTO sizes SELECT $1, $2",
        "UPDATE sizes SET name = coalesce(name, $2) WHERE size = $1",
        "DELETE FROM sizes WHERE (size, name) > ($1, $2)",
    ] {
        retype("real").await;
        let first = client("client_encoding = LATIN1").await;
        for _ in 0..2 {
            first.execute(statement, &[&0.1_f32, &"a"]).await.unwrap();
        }
        retype("double precision").await;
        let error = first.execute(statement, &[&0.1_f32, &"a"]).await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::FEATURE_NOT_SUPPORTED), "{statement}: {error:?}");
        let last = client("client_encoding = LATIN1").await;
        last.execute(statement, &[&0.1_f64, &"a"]).await.unwrap();
        // The next round needs a session without this statement.
        last.batch_execute("SELECT pg_terminate_backend(pg_backend_pid())").await.unwrap_err();
    }

    // These fail before any guard, and must not fail for every later client.
    let (first, query) = (client("client_encoding = LATIN1").await, "SELECT FROM sizes WHERE size = $1");
    first.execute(query, &[&0.1_f64]).await.unwrap();
    owner.batch_execute("ALTER TABLE sizes ALTER size TYPE text").await.unwrap();
    first.execute(query, &[&0.1_f64]).await.unwrap_err();
    application(balancer.write_port).await.execute(query, &[&"large"]).await.unwrap();

    let (first, query) = (application(balancer.write_port).await, "SELECT $1::label IS NULL");
    owner.batch_execute("CREATE DOMAIN label AS text").await.unwrap();
    first.prepare(query).await.unwrap();
    owner.batch_execute("DROP DOMAIN label; CREATE DOMAIN label AS text").await.unwrap();
    first.prepare(query).await.unwrap_err();
    application(balancer.write_port).await.prepare(query).await.unwrap();
}
