//! Invalid settings are rejected on request, and do no harm if they are stored anyway.

use std::collections::BTreeMap;

use pgha_core::postgres::{hba, parameters};
use pgha_core::wire::ClusterConfig;
use pgha_core::wire::rest::RestartBody;
use serde_json::json;

use super::misconfiguration::await_finding;
use super::topology::three_members;
use super::{SOON, await_answer, place, two_members};
use crate::server::{postgres_bin, postgres_version};
use crate::world::{self, World};

async fn shown(world: &mut World, name: &str, setting: &str) -> String {
    let client = world.member(name).connect().await.unwrap();
    client.query_one(&format!("SHOW {setting}"), &[]).await.unwrap().get(0)
}

/// Waits for a value; also for a Postgres that is starting.
pub(super) async fn await_shown(world: &mut World, name: &str, setting: &str, value: &str) {
    let show = format!("SHOW {setting}");
    wait_while!(
        world.member(name).row(&show).await.is_none_or(|row| row.get::<_, String>(0) != value),
        SOON,
        "{name}: {setting} is not {value}\n{}",
        world.logs()
    );
}

/// What the agent says to a change of `postgresql.parameters`.
pub(super) async fn refused(world: &mut World, name: &str, parameters: serde_json::Value) -> String {
    let patch = json!({"postgresql": {"parameters": parameters}});
    let patch = patch.as_object().unwrap();
    let error = world.member(name).authorized().patch_config(patch).await.expect_err("it was taken");
    assert_eq!(error.status(), Some(400), "{error}");
    error.to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_gets_the_operators_environment_with_a_restart() {
    if !world::is_possible() {
        return;
    }
    let token = "SELECT coalesce(substring(encode(pg_read_binary_file('/proc/' || split_part(pg_read_file('postmaster.pid'), \
                 chr(10), 1) || '/environ'), 'escape') FROM 'TOKEN=([a-z $]*)'), 'none')";
    let mut world = World::new();
    world.add("one");
    let file = world.member("one").dir.join("postgres.environment");
    place::write_for_postgres(&file, "# comment\nTOKEN='it $stays'\n");
    world.member("one").start();
    await_answer(&mut world, "one", token, "it $stays").await;
    world.await_primary(&[], SOON).await;
    assert!(!world.member("one").status().await.unwrap().pending_restart);

    place::write_for_postgres(&file, "# comment\n");
    world.member("one").kill_agent();
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    wait_while!(world.member("one").status().await.is_none_or(|it| !it.pending_restart), SOON, "{}", world.logs());
    world.member("one").authorized().restart(&RestartBody::default()).await.unwrap();
    await_answer(&mut world, "one", token, "none").await;
    wait_while!(world.member("one").status().await.is_none_or(|it| it.pending_restart), SOON, "{}", world.logs());
    assert!(!world.logs().contains("stays"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_typing_error_is_refused_by_name_and_a_unit_is_taken() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    for (parameters, expected) in [
        (json!({"max_conections": 500}), "max_conections: unknown parameter; did you mean `max_connections`?"),
        (json!({"plpgsql.check_assert": "on"}), "did you mean `plpgsql.check_asserts`?"),
        (json!({"work_mem": "1kB"}), "`1kB` is out of range: expected 64kB to 2147483647kB"),
        (json!({"Port": 1}), "managed by pgha"),
        // What no catalog tells: the program says it.
        (json!({"timezone": "Mars/Olympus"}), "PostgreSQL reports: invalid value for parameter \"TimeZone\""),
        (json!({"log_destination": "nowhere"}), "Unrecognized key word: \"nowhere\""),
        // What only a start would find.
        (json!({"superuser_reserved_connections": 500}), "must be less than max_connections"),
        (json!({"shared_preload_libraries": "auto_explain,nope"}), "library `nope` is not installed"),
        (json!({"shared_preload_libraries": "bitcode"}), "library `bitcode` is not installed"),
        (
            json!({"shared_preload_libraries": "pg_stat_statements", "pg_stat_statements.max": "abc"}),
            "`abc` is not an integer",
        ),
        (json!({"ssl": "on"}), "required file `server.crt`, `server.key`"),
        (
            json!({"ssl": "on", "ssl_cert_file": "PG_VERSION", "ssl_key_file": "PG_VERSION"}),
            "PostgreSQL reports: could not load",
        ),
        (json!({"wal_level": "minimal"}), "expected replica or logical"),
        (
            json!({"logging_collector": "on", "log_directory": "/nowhere/log"}),
            "log_directory: PostgreSQL cannot create or write",
        ),
        (json!({"unix_socket_group": "nogroupx"}), "group `nogroupx` does not exist"),
        (json!({"unix_socket_permissions": "0000"}), "expected at least 0700"),
        // What no host has.
        (json!({"max_locks_per_transaction": 200_000_000}), "max_locks_per_transaction: PostgreSQL would need"),
        (json!({"min_dynamic_shared_memory": "900GB"}), "min_dynamic_shared_memory: PostgreSQL would need"),
        (json!({"huge_pages": "on", "huge_page_size": "1GB"}), "huge pages, but this host has 0"),
    ] {
        let said = refused(&mut world, &standby, parameters).await;
        assert!(said.contains(expected), "{said}");
    }
    let said = refused(&mut world, &primary, json!({"jti": "on", "fsync": "perhaps"})).await;
    assert!(said.contains("parameters.fsync: `perhaps`") && said.contains("\npostgresql.parameters.jti: "), "{said}");
    let patch = json!({"sycnhronous_mode": true});
    let error = world.member(&primary).authorized().patch_config(patch.as_object().unwrap()).await.unwrap_err();
    assert!(error.to_string().contains("did you mean `synchronous_mode`?"), "{error}");
    let slots = json!({"slots": {"cdc": {"database": "postgres", "plugin": "pgoutput"}, standby.as_str(): {"type": "physical"}}});
    let error = world.member(&primary).authorized().patch_config(slots.as_object().unwrap()).await.unwrap_err();
    let said = error.to_string();
    assert!(said.contains("slots.cdc: a logical slot needs wal_level = logical, but it is replica"), "{said}");
    assert!(!said.contains(&format!("slots.{standby}")), "{said}");
    let before = world.member(&primary).authorized().config().await.unwrap();
    assert!(before.settings().parameters.is_empty(), "{before:?}");

    // Simultaneous patches of one agent all take effect.
    let agent = world.member(&primary).authorized();
    let patches = ["at.one", "at.two", "at.three"].map(|name| json!({"postgresql": {"parameters": {name: 1}}}));
    let requests = patches.iter().map(|patch| agent.patch_config(patch.as_object().unwrap()));
    futures_util::future::try_join_all(requests).await.unwrap();
    assert_eq!(agent.config().await.unwrap().settings().parameters.len(), patches.len());

    let patch = json!({"member_slots_ttl": "30min", "slots": {"backup": null},
        "postgresql": {"parameters": {"work_mem": "0.5GB", "synchronous_commit": "local", "other.thing": 1}}});
    let patched = world.member(&primary).authorized().patch_config(patch.as_object().unwrap()).await.unwrap();
    let remarks = patched.remarks.join("\n");
    assert!(remarks.contains("synchronous_commit = local") && remarks.contains("other.thing"), "{remarks}");
    for name in [&primary, &standby] {
        await_shown(&mut world, name, "work_mem", "512MB").await;
        let made = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'backup'";
        wait_while!(
            world.member(name).connect().await.unwrap().query_one(made, &[]).await.unwrap().get::<_, i64>(0) != 1,
            SOON,
            "{name} has no slot\n{}",
            world.logs()
        );
    }
}

/// The cluster's settings win over what follows from a host, and lose against a member's own; that is said when they are asked for.
#[tokio::test(flavor = "multi_thread")]
async fn a_setting_takes_effect_or_says_where_it_does_not() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members(["[postgres.defaults]\nmaintenance_work_mem = \"70MB\""; 3]).await;
    for name in ["one", "two", "three"] {
        assert_eq!(shown(&mut world, name, "maintenance_work_mem").await, "70MB");
    }
    let patch = json!({"postgresql": {"parameters": {"maintenance_work_mem": "80MB", "max_connections": 50}}});
    let patched = world.member("two").authorized().patch_config(patch.as_object().unwrap()).await.unwrap();
    assert!(
        patched.remarks.len() == 1
            && patched.remarks[0].contains("max_connections = 50 has no effect on one, three, two, which"),
        "{patched:?}"
    );
    for name in ["one", "two", "three"] {
        await_shown(&mut world, name, "maintenance_work_mem", "80MB").await;
        let why = world.member(name).why().await.unwrap();
        assert!(why.own_settings.iter().eq(["max_connections", "shared_buffers"]), "{why:?}");
        // Nothing waits for a restart, and nobody takes that for a lowering.
        assert_eq!((why.capacity["max_connections"], why.wanted_capacity["max_connections"]), (40, 40));
    }
    world.configure("one", json!({"postgresql": {"parameters": {"maintenance_work_mem": null}}})).await;
    await_shown(&mut world, "one", "maintenance_work_mem", "70MB").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_sees_the_change_before_it() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = super::two_members().await;
    let agent = world.member(&primary).authorized();
    for lag in 1..=50 {
        let patch = json!({"maximum_lag_on_failover": lag << 20});
        agent.patch_config(patch.as_object().unwrap()).await.unwrap();
        assert_eq!(agent.config().await.unwrap().raw()["maximum_lag_on_failover"], lag << 20);
    }
}

/// Somebody has written the znode without asking, as `patronictl edit-config` does.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_stored_wrong_keeps_no_member_down() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    let mut config = world.member(&primary).authorized().config().await.unwrap().raw().clone();
    config.insert("sycnhronous_mode".to_owned(), json!(true));
    config.insert(
        "postgresql".to_owned(),
        json!({"parameters": {"max_conections": 500, "timezone": "Mars", "superuser_reserved_connections": 500, "work_mem": "6MB"}}),
    );
    let zookeeper = zookeeper_client::Client::connect(&world.zookeeper_address()).await.unwrap();
    zookeeper.set_data("/service/test/config", &ClusterConfig::new(config).render(), None).await.unwrap();
    for name in [&primary, &standby] {
        // One bad line would keep a reload from taking any.
        await_shown(&mut world, name, "work_mem", "6MB").await;
        await_finding(&mut world, name, "setting_left_out").await;
        await_finding(&mut world, name, "cluster_setting_unusable").await;
        let findings = world.member(name).why().await.unwrap().findings;
        let left_out: Vec<&str> =
            findings.iter().filter(|it| it.code == "setting_left_out").map(|it| it.text.as_str()).collect();
        assert_eq!(left_out.len(), 3, "{left_out:?}");
        assert!(left_out.iter().any(|text| text.contains("did you mean `max_connections`?")), "{left_out:?}");
    }
    let before = world.member(&standby).postmaster();
    world.member(&standby).kill_postmaster();
    wait_while!(
        [None, before].contains(&world.member(&standby).postmaster()),
        SOON,
        "the standby was not started\n{}",
        world.logs()
    );
    world.await_standbys(&[&standby], SOON).await;
    assert_eq!(shown(&mut world, &standby, "work_mem").await, "6MB");
    // What is wrong already keeps nobody from doing what has to be done.
    world.configure(&primary, json!({"postgresql": {"parameters": {"work_mem": "7MB", "max_conections": null}}})).await;
    await_shown(&mut world, &primary, "work_mem", "7MB").await;
    let mut findings;
    wait_while!(
        {
            findings = world.member(&primary).why().await.unwrap().findings;
            findings.iter().any(|it| it.text.contains("max_conections"))
        },
        SOON,
        "still reported: {findings:?}"
    );
    world.await_heir(&primary, &standby, SOON).await;
}

/// Only a start takes such a setting, and nobody sees it before.
#[tokio::test(flavor = "multi_thread")]
async fn what_alter_system_has_set_keeps_no_member_down() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    let altered = [
        (&primary, "shared_buffers", "7TB", "PostgreSQL would need"),
        (&primary, "shared_preload_libraries", "nope", "library `nope` is not installed"),
        (&standby, "max_connections", "20", "`20` is less than the 40"),
        (&standby, "wal_level", "minimal", "expected replica or logical"),
    ];
    for (name, setting, value, _) in altered {
        let client = world.member(name).connect().await.unwrap();
        client.batch_execute(&format!("ALTER SYSTEM SET {setting} = '{value}'")).await.unwrap();
    }
    for (name, setting, _, why) in altered {
        let of_it = |text: &str| text.contains(&format!("{setting} = ")) && text.contains(why);
        let mut findings;
        wait_while!(
            {
                findings = world.member(name).why().await.map(|why| why.findings).unwrap_or_default();
                !findings.iter().any(|it| it.code == "alter_system_refused" && of_it(&it.text))
            },
            SOON,
            "{name} does not report {setting}: {findings:?}\n{}",
            world.logs()
        );
    }
    for name in [&standby, &primary] {
        let before = world.member(name).postmaster();
        world.member(name).kill_postmaster();
        wait_while!(
            [None, before].contains(&world.member(name).postmaster()),
            SOON,
            "{name} was not started\n{}",
            world.logs()
        );
        let told = await_finding(&mut world, name, "alter_system_undone").await;
        assert!(told.contains("was reverted"), "{told}");
    }
    await_shown(&mut world, &standby, "max_connections", "40").await;
}

/// An edited file keeps Postgres from taking anything at a reload, synchronous standbys too.
#[tokio::test(flavor = "multi_thread")]
async fn what_postgres_refuses_in_its_files_is_told() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    let base = world.member(&primary).dir.join("data/postgresql.base.conf");
    let good = std::fs::read_to_string(&base).unwrap();
    std::fs::write(&base, format!("{good}\nmax_conections = 5\n")).unwrap();
    let client = world.member(&primary).connect().await.unwrap();
    client.batch_execute("SELECT pg_reload_conf()").await.unwrap();
    let told = await_finding(&mut world, &primary, "file_refused").await;
    assert!(told.contains("max_conections in") && told.contains("unrecognized configuration parameter"), "{told}");
    std::fs::write(&base, good).unwrap();
    client.batch_execute("SELECT pg_reload_conf()").await.unwrap();
    wait_while!(
        world.member(&primary).why().await.unwrap().findings.iter().any(|it| it.code == "file_refused"),
        SOON,
        "still reported\n{}",
        world.logs()
    );

    // The rules for lines of pg_hba.conf are Postgres' own.
    if postgres_version().has_oauth() {
        world.configure(&primary, json!({"postgresql": {"parameters": {"oauth_validator_libraries": "check"}}})).await;
        await_shown(&mut world, &primary, "oauth_validator_libraries", "check").await;
    }
    let hba_file = world.member(&primary).dir.join("data/pg_hba.conf");
    let own = std::fs::read_to_string(&hba_file).unwrap();
    let lines: Vec<&str> = include_str!("../../../pgha-core/src/postgres/hba/taken.conf")
        .lines()
        .chain(include_str!("../../../pgha-core/src/postgres/hba/refused.conf").lines())
        .chain(include_str!("../../../pgha-core/src/postgres/hba/newer.conf").lines())
        .collect();
    std::fs::write(&hba_file, lines.join("\n")).unwrap();
    let rows =
        client.query("SELECT line_number, coalesce(error, '') FROM pg_hba_file_rules WHERE type IS NULL", &[]).await;
    std::fs::write(&hba_file, own).unwrap();
    let refused: BTreeMap<i32, String> = rows.unwrap().iter().map(|row| (row.get(0), row.get(1))).collect();
    for (number, line) in (1..).zip(lines) {
        let error = refused.get(&number);
        // Debian's builds have these methods, and others may not.
        let lacks = |method| error.is_some_and(|it| it.contains(&format!("\"{method}\": not supported by this build")));
        if !lacks("pam") && !lacks("ldap") {
            assert_eq!(hba::check(line, postgres_version()).is_err(), error.is_some(), "{line}: {error:?}");
        }
    }
}

/// The catalog and the readers of values agree with the program, value by value.
#[test]
fn postgres_and_the_catalog_agree() {
    if !world::is_possible() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let catalog = parameters::Catalog::built_in(postgres_version());
    let takes = |name: &str, value: &str| {
        std::fs::write(dir.path().join("postgresql.conf"), format!("{name} = '{value}'\n")).unwrap();
        let mut program = std::process::Command::new(postgres_bin().join("postgres"));
        let said = program.args(["-C", "server_version", "-D"]).arg(dir.path()).output().unwrap();
        said.status.success()
    };
    let numbers = [
        "64",
        "-1",
        "0",
        "1.5",
        " 100 ",
        "0x40",
        "010",
        "1e3",
        "1e",
        ".5",
        "5.",
        "",
        "x",
        "1x",
        "100kB",
        "1MB",
        "1 GB ",
        "1mb",
        "0.1GB",
        "1TB",
        "99TB",
        "1us",
        "100ms",
        "5s",
        "0.5min",
        "1h",
        "1d",
        "1 d x",
        "99999999999",
        "inf",
        "nan",
        "+7",
        "--1",
        "1,5",
        "08",
        "0x",
        "1B",
        "4097.5kB",
        "2147483647",
        "2147483648",
    ];
    let names = [
        "work_mem",
        "shared_buffers",
        "max_connections",
        "wal_sender_timeout",
        "checkpoint_timeout",
        "autovacuum_naptime",
        "max_wal_size",
        "track_activity_query_size",
        "random_page_cost",
        "vacuum_cost_delay",
        "log_rotation_age",
    ];
    let words = [
        "on", "OFF", "t", "o", "of", "yes", "n", "1", "0", "2", "", "on ", "debug", "info", "archive", "replica", "tru",
    ];
    let enums = [
        "jit",
        "synchronous_commit",
        "wal_level",
        "log_min_error_statement",
        "client_min_messages",
        "recovery_prefetch",
        "ssl_max_protocol_version",
        "bytea_output",
    ];
    let odd = [
        ("max_conections", "1"),
        ("a.b", "1"),
        ("server_version", "1"),
        ("sort_mem", "64"),
        ("default_with_oids", "off"),
        ("force_parallel_mode", "off"),
        ("reserved_connections", "1"),
        ("old_snapshot_threshold", "1h"),
        ("transaction_timeout", "1s"),
        ("io_method", "sync"),
        ("io_workers", "2"),
        ("standard_conforming_strings", "off"),
        ("ssl_ecdh_curve", "prime256v1"),
    ];
    let table = names.iter().flat_map(|name| numbers.iter().map(move |value| (*name, *value)));
    let table = table.chain(enums.iter().flat_map(|name| words.iter().map(move |value| (*name, *value)))).chain(odd);
    let mut wrong = Vec::new();
    for (name, value) in table {
        if catalog.check(name, value).is_ok() != takes(name, value) {
            wrong.push(format!("{name} = '{value}': {:?}", catalog.check(name, value)));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
