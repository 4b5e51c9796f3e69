//! Operator requests: pause, restart and reload.

use std::time::Duration;

use pgha_core::wire::rest::{RestartBody, SwitchoverBody};

use super::misconfiguration::await_finding;
use super::topology::{await_answer, three_members};
use super::{SOON, make_worms, settle, two_members};
use crate::world::{self, World};

/// Waits until the member streams from a postmaster that is not `before`.
async fn await_new_postmaster(world: &mut World, name: &str, before: Option<i32>) {
    wait_while!(
        [None, before].contains(&world.member(name).postmaster()),
        SOON,
        "{name} is not started again\n{}",
        world.logs()
    );
    world.await_standbys(&[name], SOON).await;
}

/// Settings that operators make for clients, and that the agents' own sessions would not survive.
#[tokio::test(flavor = "multi_thread")]
async fn defaults_of_clients_are_not_those_of_agents() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 3).await;
    let client = world.member(&primary).connect().await.unwrap();
    let roles = "CREATE ROLE app; ALTER ROLE postgres SET role = 'app'; ALTER DATABASE postgres SET search_path = app";
    client.batch_execute(roles).await.unwrap();
    client.batch_execute("ALTER ROLE ALL SET default_transaction_isolation = serializable").await.unwrap();
    let finding = await_finding(&mut world, &standby, "weak_setting").await;
    assert!(finding.contains("every query on the read port fails"), "{finding}");
    let parameters = serde_json::json!({
        "default_transaction_read_only": "on",
        "default_transaction_deferrable": "on",
        "statement_timeout": "1",
        "lock_timeout": "1",
        "idle_session_timeout": "100",
        "idle_in_transaction_session_timeout": "100",
    });
    world.configure(&primary, serde_json::json!({"postgresql": {"parameters": parameters}})).await;
    settle().await;
    world.await_heir(&primary, &standby, SOON).await;
    world.member(&primary).power_off();
    assert_eq!(world.await_primary(&[&primary], SOON).await, standby);
    world.member(&primary).start();
    world.await_standbys(&[&primary], SOON).await;
    assert!(world.logs().contains("rewound"), "no pg_rewind was needed\n{}", world.logs());
    world.await_heir(&standby, &primary, SOON).await;
    let none: serde_json::Map<_, _> =
        parameters.as_object().unwrap().keys().map(|name| (name.clone(), serde_json::Value::Null)).collect();
    // No client gets in, but the agents do. The file exists, so the setting is accepted.
    let libraries =
        serde_json::json!({"postgresql": {"parameters": {"session_preload_libraries": "llvmjit_types.bc"}}});
    world.configure(&standby, libraries).await;
    let (former, heir) = (primary, standby);
    wait_while!(world.member(&heir).connect().await.is_ok(), SOON, "the library is not missed\n{}", world.logs());
    world.await_heir(&heir, &former, SOON).await;
    let mut parameters = none;
    parameters.insert("session_preload_libraries".to_owned(), serde_json::Value::Null);
    world.configure(&heir, serde_json::json!({"postgresql": {"parameters": parameters}})).await;
    wait_while!(world.member(&heir).connect().await.is_err(), SOON, "no client gets in\n{}", world.logs());
    let client = world.member(&heir).connect().await.unwrap();
    client.batch_execute("SET ROLE none; SET search_path = public").await.unwrap();
    let kept: i64 = client.query_one("SELECT count(*) FROM worms", &[]).await.unwrap().get(0);
    assert_eq!(kept, 3);
}

/// Only the leader knows, and another member was asked.
#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_reaches_whom_asked() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    let heir = world.await_sync(SOON).await;
    let other = if heir == "two" { "three" } else { "two" };
    let body = |scheduled_at| SwitchoverBody {
        leader: Some("one".try_into().unwrap()),
        candidate: Some(other.try_into().unwrap()),
        scheduled_at,
        force: false,
    };
    let agent = world.member(other).authorized();
    wait_while!(
        agent.cluster().await.unwrap().member(other).is_none_or(|member| member.state != "streaming"),
        SOON,
        "{other} does not announce that it streams\n{}",
        world.logs()
    );
    for _ in 0..3 {
        let refused = agent.switchover(&body(None)).await.unwrap_err();
        assert_eq!(refused.status(), Some(412), "{refused}");
        assert!(refused.to_string().contains(&format!("{other} is not a synchronous standby")), "{refused}");
    }
    let soon = pgha_core::wire::IsoTime::utc(jiff::Timestamp::now() + Duration::from_secs(2)).to_string();
    assert_eq!(agent.switchover(&body(Some(soon))).await.unwrap().status, 202);
    wait_while!(
        {
            let refused = agent.cluster().await.unwrap().pgha_refused_switchover;
            !refused.is_some_and(|it| it.why.contains("not a synchronous standby"))
        },
        SOON,
        "the refusal is not reported\n{}",
        world.logs()
    );

    let settings = world.member(other).dir.join("data/postgresql.base.conf");
    let right = std::fs::read_to_string(&settings).unwrap();
    std::fs::write(&settings, format!("{right}\nno setting at all\n")).unwrap();
    let failed = agent.restart(&RestartBody::default()).await.unwrap_err();
    assert_eq!(failed.status(), Some(503), "{failed}");
    assert!(failed.to_string().contains("refused, because PostgreSQL could not be started again"), "{failed}");
    std::fs::write(&settings, right).unwrap();
    world.await_standbys(&[other], SOON).await;
}

/// Tags, settings and lines of `pg_hba.conf` change under a running agent; what cannot is named, and a mistake changes nothing.
#[tokio::test(flavor = "multi_thread")]
async fn a_reload_takes_up_agent_toml() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    let member = world.member(&standby);
    let postmaster = member.postmaster();
    let agent = member.authorized();
    let original = std::fs::read_to_string(member.dir.join("agent.toml")).unwrap();
    member.edit(|text| {
        text.replace("[postgres.parameters]", "[postgres.parameters]\nwork_mem = \"7MB\"")
            .replace("hba = [", "hba = [\"host all nobody 127.0.0.9/32 reject\", ")
            .replace("[rest]", "[tags]\nnofailover = true\n[rest]")
            .replace("locale = \"C.UTF-8\"", "locale = \"C\"")
    });
    let told = agent.reload().await.unwrap();
    assert_eq!(told.status, 202);
    for part in [
        "tags.nofailover",
        "postgres.hba",
        "postgres.parameters.work_mem",
        "needs a restart of the agent: postgres.locale",
    ] {
        assert!(told.text.contains(part), "{part}: {}", told.text);
    }
    let shown = "SELECT current_setting('work_mem') || (SELECT count(*) FROM pg_hba_file_rules \
                 WHERE user_name = '{nobody}' AND address = '127.0.0.9')";
    await_answer(&mut world, &standby, shown, "7MB1").await;
    let of_tag =
        |view: pgha_core::wire::rest::ClusterView| view.member(&standby).is_some_and(|it| it.tags.nofailover());
    wait_while!(
        !of_tag(world.member(&primary).authorized().cluster().await.unwrap()),
        SOON,
        "the tag is not announced\n{}",
        world.logs()
    );
    let body = SwitchoverBody {
        leader: Some(primary.as_str().try_into().unwrap()),
        candidate: Some(standby.as_str().try_into().unwrap()),
        scheduled_at: None,
        force: false,
    };
    assert_eq!(world.member(&primary).authorized().switchover(&body).await.unwrap_err().status(), Some(412));
    // A machine with much to do has other findings: ZooKeeper is slow there.
    let codes = |why: pgha_core::wire::rest::PghaStatus| {
        let codes = why.findings.into_iter().map(|it| it.code);
        codes.filter(|code| code.starts_with("configuration")).collect::<Vec<_>>()
    };
    assert_eq!(codes(world.member(&standby).why().await.unwrap()), ["configuration_waits"]);

    world
        .member(&standby)
        .edit(|text| text.replace("\"7MB\"", "\"8mb\"").replace("127.0.0.9/32 reject", "127.0.0.9/32 rejct"));
    let told = agent.reload().await.unwrap().text;
    assert!(told.contains("would reject it: work_mem: `8mb`") && told.contains("rejct` of hba: "), "{told}");

    world.member(&standby).edit(|text| text.replace("nofailover = true", "nofailover = maybe"));
    let refused = agent.reload().await.unwrap_err();
    assert_eq!(refused.status(), Some(422), "{refused}");
    let line = original.lines().position(|line| line.trim() == "[rest]").unwrap() + 2;
    assert!(refused.to_string().contains(&format!("agent.toml: TOML parse error at line {line}, column")), "{refused}");
    await_finding(&mut world, &standby, "configuration_refused").await;
    assert!(of_tag(world.member(&primary).authorized().cluster().await.unwrap()), "a mistake has changed something");

    std::fs::write(world.member(&standby).dir.join("agent.toml"), original).unwrap();
    world.member(&standby).reload_agent();
    await_answer(&mut world, &standby, "SHOW work_mem", "4MB").await;
    wait_while!(
        !codes(world.member(&standby).why().await.unwrap()).is_empty(),
        SOON,
        "a finding stays\n{}",
        world.logs()
    );
    assert_eq!(world.member(&standby).postmaster(), postmaster, "Postgres was restarted\n{}", world.logs());
}

/// A pause keeps the cluster from doing things by itself, and from nothing else.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_asked_for_in_a_pause_is_done_whole() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    world.configure(&primary, serde_json::json!({"pause": true})).await;
    world.await_reason(&standby, "paused", SOON).await;

    let before = world.member(&standby).postmaster();
    world.member(&standby).authorized().reinitialize().await.unwrap();
    await_new_postmaster(&mut world, &standby, before).await;

    let before = world.member(&standby).postmaster();
    world.member(&standby).authorized().restart(&RestartBody::default()).await.unwrap();
    await_new_postmaster(&mut world, &standby, before).await;

    world.await_heir(&primary, &standby, SOON).await;
    let before = world.member(&primary).postmaster();
    let body = SwitchoverBody {
        leader: Some(primary.as_str().try_into().unwrap()),
        candidate: Some(standby.as_str().try_into().unwrap()),
        scheduled_at: None,
        force: false,
    };
    let answer = world.member(&primary).authorized().switchover(&body).await;
    let answer = answer.unwrap_or_else(|error| panic!("{error}\n{}", world.logs()));
    assert_eq!(answer.status, 200, "{}", answer.text);
    await_new_postmaster(&mut world, &primary, before).await;
    assert_eq!(world.await_sync(SOON).await, primary);

    // What nobody asked for is not done.
    let before = world.member(&primary).postmaster();
    world.member(&primary).kill_postmaster();
    settle().await;
    settle().await;
    assert!(!world::MemberProcess::is_running(world.member(&primary).postmaster()), "started\n{}", world.logs());
    world.await_reason(&primary, "paused", SOON).await;
    world.configure(&standby, serde_json::json!({"pause": null})).await;
    await_new_postmaster(&mut world, &primary, before).await;
}

/// The first request is sent to a server that hangs; the second one arrives when the agent has no connection.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_outlasts_a_short_zookeeper_outage() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    let client = world.member(&standby).authorized();
    for (lag, is_disconnected) in [(1_000_001, false), (1_000_002, true)] {
        world.await_primary(&[], SOON).await;
        world.stop_zookeeper();
        if is_disconnected {
            world.await_reason(&standby, "silent_waiting", SOON).await;
        }
        let outage = async {
            tokio::time::sleep(Duration::from_millis(1500)).await;
            world.continue_zookeeper();
        };
        let patch = serde_json::json!({"maximum_lag_on_failover": lag});
        let (patched, ()) = tokio::join!(client.patch_config(patch.as_object().unwrap()), outage);
        patched.unwrap_or_else(|error| panic!("{error}\n{}", world.logs()));
        wait_while!(
            world.member(&primary).client().config().await.unwrap().raw().get("maximum_lag_on_failover")
                != Some(&lag.into()),
            SOON,
            "the change was not stored\n{}",
            world.logs()
        );
    }
}
