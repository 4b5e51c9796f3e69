//! Which member is fit to be the primary: one that new clients can log in to, that has replayed its WAL, and that the tags prefer.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::types::name::NodeName;
use pgha_core::wire::rest::SwitchoverBody;
use serde_json::json;

use super::misconfiguration::await_finding;
use super::topology::three_members;
use super::{SOON, Writer, count, make_worms, settle, two_members};
use crate::server::postgres_bin;
use crate::world::{self, MemberProcess, World};

/// Longer than the agent takes to confirm any fault.
const LONG: Duration = Duration::from_secs(8);

async fn run(world: &mut World, name: &str, sql: &str) {
    world.member(name).connect().await.unwrap().batch_execute(sql).await.unwrap();
}

/// Waits until a query that returns one boolean returns true.
async fn await_true(world: &mut World, name: &str, sql: &str) {
    let client = world.member(name).connect().await.unwrap();
    wait_while!(
        !client.query_one(sql, &[]).await.unwrap().get::<_, bool>(0),
        SOON,
        "not true on {name}: {sql}\n{}",
        world.logs()
    );
}

/// Removes the files in `/dev/shm` that this member's processes have mapped, as logind's `RemoveIPC` would.
fn remove_shared_memory(world: &mut World, name: &str) {
    let files = world.member(name).shared_memory_files();
    assert!(files.len() > 1, "the statistics have no segment of their own: {files:?}");
    for file in files {
        fs::remove_file(file).unwrap();
    }
}

/// Waits until `to` has taken over with all rows, and `from` is its synchronous standby.
async fn await_failover(world: &mut World, from: &str, to: &str) {
    let begun = Instant::now();
    assert_eq!(world.await_primary(&[from], SOON).await, to);
    eprintln!("{to} is the primary after {:?}", begun.elapsed());
    assert_eq!(count(world, to).await, 3);
    world.await_heir(to, from, SOON).await;
}

async fn await_probe(world: &mut World, name: &str, path: &str, status: u16) {
    wait_while!(
        world.member(name).probe(path).await != Some(status),
        SOON,
        "{path} of {name} is not {status}\n{}",
        world.logs()
    );
}

/// Waits until `primary` has read in ZooKeeper that both standbys stream.
async fn await_streaming(world: &mut World, primary: &str) {
    let client = world.member(primary).client();
    wait_while!(
        client.cluster().await.unwrap().members.iter().filter(|it| it.state == "streaming").count() < 2,
        SOON,
        "the standbys do not stream\n{}",
        world.logs()
    );
}

async fn stays_primary(world: &mut World, name: &str) {
    let (postmaster, begun) = (world.member(name).postmaster(), Instant::now());
    while begun.elapsed() < LONG {
        assert_eq!(world.member(name).probe("/primary").await, Some(200), "{}", world.logs());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(world.member(name).postmaster(), postmaster, "Postgres was restarted\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_without_its_shared_memory_is_replaced() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 3).await;
    // Statistics of so many tables need a segment that every new session has to open.
    run(
        &mut world,
        &primary,
        "DO $$ BEGIN FOR i IN 1..1500 LOOP EXECUTE format('CREATE TABLE t%s ()', i); END LOOP; END $$",
    )
    .await;
    world.await_heir(&primary, &standby, SOON).await;
    remove_shared_memory(&mut world, &primary);
    assert!(world.member(&primary).connect().await.is_err(), "logins still work");
    await_failover(&mut world, &primary, &standby).await;
    assert_eq!(count(&mut world, &primary).await, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn other_local_faults_of_logins_cause_a_failover_or_a_restart() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    make_worms(&mut world, &first, 3).await;
    world.await_heir(&first, &second, SOON).await;
    kill(Pid::from_raw(world.member(&first).postmaster().unwrap()), Signal::SIGSTOP).unwrap();
    await_failover(&mut world, &first, &second).await;

    // No file descriptor is left for a new connection.
    let pid = world.member(&second).postmaster().unwrap().to_string();
    let mut limit = crate::place::as_postgres(std::path::Path::new("/usr/bin/prlimit"));
    assert!(limit.args(["--pid", &pid, "--nofile=7:"]).status().unwrap().success());
    assert!(!matches!(tokio::time::timeout(Duration::from_secs(1), world.member(&second).connect()).await, Ok(Ok(_))));
    await_failover(&mut world, &second, &first).await;

    // A standby leaves the read pool, and returns after a restart.
    let standby = world.member(&second);
    let (postmaster, socket) =
        (standby.postmaster(), standby.dir.join(format!("run/.s.PGSQL.{}", standby.postgres_port)));
    fs::remove_file(&socket).unwrap();
    await_probe(&mut world, &second, "/replica", 503).await;
    await_probe(&mut world, &second, "/replica", 200).await;
    assert!(socket.exists() && world.member(&second).postmaster() != postmaster, "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_library_causes_a_failover_only_if_a_standby_has_it() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 3).await;
    let session = world.member(&primary).connect().await.unwrap();
    session.batch_execute("ALTER ROLE postgres SET session_preload_libraries = missing").await.unwrap();
    assert!(world.member(&primary).connect().await.is_err());
    await_finding(&mut world, &primary, "logins_blocked").await;
    assert_eq!(world.member(&standby).probe("/replica").await, Some(200));
    session.batch_execute("ALTER ROLE postgres RESET session_preload_libraries").await.unwrap();

    let setting = |value| json!({"postgresql": {"parameters": {"session_preload_libraries": value}}});
    // The file exists, so the setting is accepted.
    world.configure(&primary, setting(json!("llvmjit_types.bc"))).await;
    await_finding(&mut world, &primary, "logins_fail").await;
    stays_primary(&mut world, &primary).await;
    world.configure(&primary, setting(json!(null))).await;
    stays_primary(&mut world, &primary).await;

    // An idle server gets no test logins, except after those of the other monitors.
    let sessions = "SELECT sum(sessions)::int8 FROM pg_stat_database";
    wait_while!(
        {
            let before: i64 = session.query_one(sessions, &[]).await.unwrap().get(0);
            tokio::time::sleep(LONG / 2).await;
            session.query_one(sessions, &[]).await.unwrap().get::<_, i64>(0) > before
        },
        3 * SOON,
        "the logins never pause\n{}",
        world.logs()
    );

    session.batch_execute("ALTER SYSTEM SET session_preload_libraries = missing").await.unwrap();
    session.batch_execute("SELECT pg_reload_conf()").await.unwrap();
    assert_eq!(world.await_primary(&[&primary], SOON).await, standby);
    assert_eq!(count(&mut world, &standby).await, 3);
}

/// Pauses replay on `standby`, and writes about 60 MB of WAL.
async fn fall_behind(world: &mut World, primary: &str, standby: &str) {
    run(world, standby, "SELECT pg_wal_replay_pause()").await;
    run(world, primary, "CREATE TABLE backlog AS SELECT repeat('x', 1000) FROM generate_series(1, 60000)").await;
}

pub(super) fn switchover(leader: &str, candidate: Option<&str>) -> SwitchoverBody {
    let name = |text: &str| NodeName::try_from(text).unwrap();
    SwitchoverBody { leader: Some(name(leader)), candidate: candidate.map(name), scheduled_at: None, force: false }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_serves_until_the_candidate_has_replayed() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    make_worms(&mut world, &first, 0).await;
    world.await_heir(&first, &second, SOON).await;
    let writer = Writer::begin(&world);
    settle().await;
    world.member(&first).client().switchover(&switchover(&first, Some(&second))).await.unwrap();
    world.await_heir(&second, &first, SOON).await;
    let (rows_before, _) = writer.end().await;

    fall_behind(&mut world, &second, &first).await;
    let (client, body) = (world.member(&second).client(), switchover(&second, Some(&first)));
    let refusal = client.switchover(&body).await.unwrap_err().to_string();
    assert!(refusal.contains(&format!("{first} has a replay lag of")), "{refusal}");

    let writer = Writer::begin(&world);
    let asked = tokio::spawn(async move { client.switchover(&body).await });
    world.await_reason(&second, "awaiting_replay", SOON).await;
    settle().await;
    let written = count(&mut world, &second).await;
    wait_while!(count(&mut world, &second).await == written, SOON, "the primary accepts no writes\n{}", world.logs());
    assert_eq!(world.member(&second).probe("/primary").await, Some(200));
    run(&mut world, &first, "SELECT pg_wal_replay_resume()").await;
    asked.await.unwrap().unwrap();
    world.await_heir(&first, &second, SOON).await;
    let (rows, _) = writer.end().await;
    assert!(count(&mut world, &first).await >= rows_before + rows, "acknowledged rows were lost");
}

/// From the agent's next start, `pg_rewind` waits for as long as the returned file exists.
fn hold_rewinds(member: &MemberProcess) -> PathBuf {
    let (bin, real, hold) = (member.dir.join("bin"), postgres_bin(), member.dir.join("hold"));
    fs::create_dir(&bin).unwrap();
    for name in fs::read_dir(&real).unwrap().map(|it| it.unwrap().file_name()).filter(|name| name != "pg_rewind") {
        symlink(real.join(&name), bin.join(&name)).unwrap();
    }
    let (held, original) = (hold.display(), real.display());
    let script = format!("#!/bin/sh\nwhile [ -e {held} ]; do sleep 0.1; done\nexec {original}/pg_rewind \"$@\"\n");
    fs::write(bin.join("pg_rewind"), script).unwrap();
    fs::set_permissions(bin.join("pg_rewind"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(&hold, "").unwrap();
    member.edit(|text| text.replace(real.to_str().unwrap(), bin.to_str().unwrap()));
    hold
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switchover_waits_for_a_running_rewind() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members(["", "[tags]\nfailover_priority = 2", ""]).await;
    make_worms(&mut world, "one", 1).await;
    world.await_heir("one", "two", SOON).await;
    let client = world.member("one").connect().await.unwrap();
    for sender in client.query("SELECT pid FROM pg_stat_replication", &[]).await.unwrap() {
        kill(Pid::from_raw(sender.get(0)), Signal::SIGSTOP).unwrap();
    }
    client.batch_execute("SET synchronous_commit = local; CREATE TABLE diverged ()").await.unwrap();
    world.member("one").power_off();
    assert_eq!(world.await_primary(&["one"], SOON).await, "two", "{}", world.logs());
    world.await_heir("two", "three", SOON).await;

    let hold = hold_rewinds(world.member("one"));
    world.member("one").start();
    wait_while!(!world.member("one").log().contains("running pg_rewind"), SOON, "{}", world.logs());
    let (client, body) = (world.member("two").client(), switchover("two", Some("three")));
    let asked = tokio::spawn(async move { client.switchover(&body).await });
    world.await_reason("two", "awaiting_rewind", SOON).await;
    run(&mut world, "two", "CREATE TABLE meanwhile ()").await;
    fs::remove_file(hold).unwrap();
    asked.await.unwrap().unwrap();

    assert_eq!(world.await_primary(&["two"], SOON).await, "three", "{}", world.logs());
    world.await_standbys(&["one", "two"], SOON).await;
    await_true(&mut world, "one", "SELECT to_regclass('diverged') IS NULL AND to_regclass('meanwhile') IS NOT NULL")
        .await;
    assert!(!world.member("one").log().contains("rejoin_clone"), "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switchover_without_a_candidate_goes_to_a_standby_that_has_replayed() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members(["", "[tags]\nfailover_priority = 2", ""]).await;
    // The priority makes it the synchronous standby, which alone could be promoted.
    world.await_heir("one", "two", SOON).await;
    fall_behind(&mut world, "one", "two").await;
    world.member("one").client().switchover(&switchover("one", None)).await.unwrap();
    assert_eq!(world.await_primary(&["one"], SOON).await, "three", "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_higher_failover_priority_wins_when_the_primary_stops() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members(["", "", "[tags]\nfailover_priority = 2"]).await;
    for mode in [json!(false), json!(false), json!(false), json!("quorum")] {
        let state = if mode == json!(false) { "async" } else { "quorum" };
        world.configure("one", json!({ "synchronous_mode": mode })).await;
        let ready = format!(
            "SELECT count(*) = 2 FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = '{state}'"
        );
        await_true(&mut world, "one", &ready).await;
        await_streaming(&mut world, "one").await;
        world.await_reason("one", "leading", SOON).await;
        world.member("one").stop();
        assert_eq!(world.await_primary(&["one"], SOON).await, "three", "{}", world.logs());
        if state == "quorum" {
            break;
        }
        // A named candidate does not yield to the priority.
        world.member("one").start();
        await_streaming(&mut world, "three").await;
        await_true(&mut world, "three", &ready).await;
        world.member("three").client().switchover(&switchover("three", Some("one"))).await.unwrap();
        assert_eq!(world.await_primary(&["three"], SOON).await, "one", "{}", world.logs());
    }
}
