//! Misconfiguration by operators and other programs: a duplicate `application_name`, and overridden or mismatched parameters.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::wire::rest::ClusterView;

use super::topology::three_members;
use super::{SOON, count, make_worms};
use crate::server::postgres_bin;
use crate::world::{self, World};

/// A receiver of WAL that is no member's standby, and confirms whatever it is sent.
struct Receiver {
    child: Child,
    _dir: tempfile::TempDir,
}

impl Receiver {
    /// Streams from `primary` under a name, as a backup tool does.
    fn begin(world: &mut World, primary: &str, name: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let primary = world.member(primary);
        let child = Command::new(postgres_bin().join("pg_receivewal"))
            .args(["--synchronous", "--no-password", "--host=127.0.0.1", "--username=replicator"])
            .arg(format!("--port={}", primary.postgres_port))
            .arg("--directory")
            .arg(dir.path())
            .env("PGAPPNAME", name)
            .env("PGPASSFILE", primary.dir.join("run/pgpass"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        Self { child, _dir: dir }
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until a member's findings have this one.
pub(super) async fn await_finding(world: &mut World, name: &str, code: &str) -> String {
    let mut findings;
    wait_for!(
        {
            findings = world.member(name).why().await.map(|why| why.findings).unwrap_or_default();
            findings.iter().find(|finding| finding.code == code).map(|finding| finding.text.clone())
        },
        SOON,
        "{name} does not report {code}: {findings:?}\n{}",
        world.logs()
    )
}

/// The walreceiver of a member.
async fn walreceiver(world: &mut World, name: &str) -> Pid {
    let client = world.member(name).connect().await.unwrap();
    let sql = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walreceiver'";
    Pid::from_raw(client.query_one(sql, &[]).await.unwrap().get(0))
}

/// Waits until commits wait for a standby, by name or as one of a quorum.
async fn await_counted(world: &mut World) -> String {
    let begun = Instant::now();
    loop {
        for name in ["two", "three"] {
            if world.member(name).probe("/read-only-sync").await == Some(200)
                || world.member(name).probe("/quorum").await == Some(200)
            {
                return name.to_owned();
            }
        }
        assert!(begun.elapsed() < SOON, "commits wait for nobody\n{}", world.logs());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A receiver under the name of the synchronous standby, which stands still: commits must not be acknowledged on its word.
async fn a_namesake_does_not_count(settings: serde_json::Value) {
    let mut world = three_members([""; 3]).await;
    world.configure("one", settings).await;
    let sync = await_counted(&mut world).await;
    make_worms(&mut world, "one", 1).await;
    // The third one has copied the name under which the standby itself streams.
    let sql = format!("SELECT application_name FROM pg_stat_replication WHERE application_name LIKE '{sync}~%'");
    let copied: String = world.member("one").connect().await.unwrap().query_one(&sql, &[]).await.unwrap().get(0);
    let receivers: Vec<Receiver> =
        [sync.as_str(), "pgha?first", &copied].map(|name| Receiver::begin(&mut world, "one", name)).into();
    let told = await_finding(&mut world, "one", "namesake").await;
    assert!(told.contains(&format!("application_name of {sync}")), "{told}");
    wait_while!(
        !world.member("one").log().contains("uses the application_name of a member"),
        SOON,
        "a copied name counts\n{}",
        world.logs()
    );
    let stopped = walreceiver(&mut world, &sync).await;
    kill(stopped, Signal::SIGSTOP).unwrap();
    // Postgres ends the walsender of a standby that is silent after 5 s; nobody writes meanwhile.
    tokio::time::sleep(Duration::from_secs(8)).await;
    make_worms(&mut world, "one", 6).await;
    world.member("one").power_off();
    kill(stopped, Signal::SIGCONT).unwrap();
    let primary = world.await_primary(&["one"], SOON).await;
    assert_eq!(count(&mut world, &primary).await, 7, "acknowledged rows were lost\n{}", world.logs());
    drop(receivers);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namesake_of_a_named_standby_does_not_count() {
    if world::is_possible() {
        a_namesake_does_not_count(serde_json::json!({"synchronous_mode": true})).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namesake_does_not_count_for_a_quorum() {
    if world::is_possible() {
        a_namesake_does_not_count(serde_json::json!({"synchronous_mode": "quorum"})).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namesake_does_not_count_in_strict_mode() {
    if world::is_possible() {
        let strict = serde_json::json!({"synchronous_mode": true, "synchronous_mode_strict": true});
        a_namesake_does_not_count(strict).await;
    }
}

/// Runs a statement as the superuser, without the agent.
/// Three members, and the synchronous standby among them. The primary has written its settings anew for its standbys: that would also take an
/// override away before the agent has seen it.
async fn three_settled_members() -> (World, String) {
    let mut world = three_members([""; 3]).await;
    let sync = world.await_sync(SOON).await;
    let streaming = |view: ClusterView| view.members.iter().filter(|member| member.state == "streaming").count();
    wait_while!(
        !world.member("one").client().cluster().await.is_ok_and(|view| streaming(view) == 2),
        SOON,
        "one does not know of its standbys\n{}",
        world.logs()
    );
    // This waits for another look, which comes after the writing.
    world.await_heir("one", &sync, SOON).await;
    (world, sync)
}

async fn alter_system(world: &mut World, name: &str, setting: &str, value: &str) {
    let client = world.member(name).connect().await.unwrap();
    client.batch_execute(&format!("ALTER SYSTEM SET {setting} = '{value}'")).await.unwrap();
    client.batch_execute("SELECT pg_reload_conf()").await.unwrap();
}

async fn shown(world: &mut World, name: &str, setting: &str) -> String {
    let client = world.member(name).connect().await.unwrap();
    client.query_one(&format!("SHOW {setting}"), &[]).await.unwrap().get(0)
}

/// Waits until a setting is as it was, and the member tells who had set it.
async fn await_restored(world: &mut World, name: &str, setting: &str, own: &str) {
    let begun = Instant::now();
    wait_while!(shown(world, name, setting).await != own, SOON, "{name}: {setting} stays overridden\n{}", world.logs());
    eprintln!("{setting} restored after {:?}", begun.elapsed());
    let told = await_finding(world, name, "setting_was_overridden").await;
    assert!(told.contains("ALTER SYSTEM"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_alter_system_overrides_is_restored_and_told() {
    if !world::is_possible() {
        return;
    }
    let (mut world, sync) = three_settled_members().await;
    make_worms(&mut world, "one", 1).await;
    // WAL is thrown away meanwhile, and archived all the same.
    let own = shown(&mut world, "one", "archive_command").await;
    alter_system(&mut world, "one", "archive_command", "/bin/true").await;
    let client = world.member("one").connect().await.unwrap();
    let mut thrown_away: Vec<String> = Vec::new();
    for _ in 0..3 {
        let sql = "SELECT pg_walfile_name(pg_current_wal_lsn()), pg_switch_wal()::text, txid_current()";
        thrown_away.push(client.query_one(sql, &[]).await.unwrap().get(0));
    }
    await_restored(&mut world, "one", "archive_command", &own).await;
    let archive = world.archive();
    wait_while!(
        !thrown_away.iter().all(|segment| archive.join(segment).exists()),
        SOON,
        "{thrown_away:?} are not in the archive\n{}",
        world.logs()
    );
    // A standby that is sent elsewhere comes back.
    let own = shown(&mut world, &sync, "primary_conninfo").await;
    alter_system(&mut world, &sync, "primary_conninfo", "host=127.0.0.1 port=1 user=x").await;
    await_restored(&mut world, &sync, "primary_conninfo", &own).await;
    world.await_standbys(&[&sync], SOON).await;
    // The user's own settings stay, and are told of.
    alter_system(&mut world, "one", "work_mem", "5MB").await;
    let told = await_finding(&mut world, "one", "alter_system").await;
    assert!(told.contains("work_mem"), "{told}");
    world.configure("one", serde_json::json!({"postgresql": {"parameters": {"full_page_writes": "off"}}})).await;
    let told = await_finding(&mut world, "one", "weak_setting").await;
    assert!(told.contains("full_page_writes = off"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_that_somebody_lets_go_without_a_standby_are_told_of() {
    if !world::is_possible() {
        return;
    }
    let (mut world, _) = three_settled_members().await;
    alter_system(&mut world, "one", "synchronous_standby_names", "").await;
    let told = await_finding(&mut world, "one", "setting_was_overridden").await;
    assert!(
        told.contains("synchronous_standby_names was set by ALTER SYSTEM") && told.contains("commits between"),
        "{told}"
    );
    wait_while!(
        shown(&mut world, "one", "synchronous_standby_names").await.is_empty(),
        SOON,
        "synchronous_standby_names is still empty\n{}",
        world.logs()
    );
    // It may be the other one.
    world.await_sync(SOON).await;
}

async fn is_pending(world: &mut World, name: &str) -> bool {
    world.member(name).status().await.is_some_and(|status| status.pending_restart)
}

async fn await_pending(world: &mut World, name: &str, pending: bool) {
    wait_while!(
        is_pending(world, name).await != pending,
        SOON,
        "{name}: pending_restart is not {pending}\n{}",
        world.logs()
    );
}

async fn await_worms(world: &mut World, name: &str, rows: i64) {
    wait_while!(count(world, name).await != rows, SOON, "{name} has not replayed {rows} rows\n{}", world.logs());
}

async fn restart(world: &mut World, name: &str) {
    let answer = world.member(name).authorized().restart(&pgha_core::wire::rest::RestartBody::default()).await;
    assert!(answer.is_ok(), "{answer:?}\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_raise_waits_on_the_primary_until_standbys_have_it() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    make_worms(&mut world, "one", 1).await;
    world.configure("one", serde_json::json!({"postgresql": {"parameters": {"max_worker_processes": 12}}})).await;
    await_pending(&mut world, "two", true).await;
    await_pending(&mut world, "three", true).await;
    assert_eq!(
        await_finding(&mut world, "one", "held_back").await,
        "max_worker_processes = 12 is deferred on the primary until three, two run with that value"
    );
    // The wrong order does no harm.
    restart(&mut world, "one").await;
    assert_eq!(shown(&mut world, "one", "max_worker_processes").await, "8");
    for name in ["two", "three"] {
        restart(&mut world, name).await;
        world.await_standbys(&[name], SOON).await;
    }
    await_pending(&mut world, "one", true).await;
    restart(&mut world, "one").await;
    assert_eq!(shown(&mut world, "one", "max_worker_processes").await, "12");
    for name in ["one", "two", "three"] {
        await_pending(&mut world, name, false).await;
    }
    // A standby learns from the WAL what its primary runs with (`XLOG_PARAMETER_CHANGE`).
    make_worms(&mut world, "one", 1).await;
    for name in ["two", "three"] {
        await_worms(&mut world, name, 2).await;
    }
    // Lowered, the primary goes first.
    world.configure("one", serde_json::json!({"postgresql": {"parameters": {"max_worker_processes": 9}}})).await;
    await_pending(&mut world, "one", true).await;
    assert!(!is_pending(&mut world, "two").await && !is_pending(&mut world, "three").await);
    restart(&mut world, "one").await;
    for name in ["two", "three"] {
        await_pending(&mut world, name, true).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_that_pauses_for_want_of_a_setting_is_restarted_and_nobody_waits_for_a_promotion() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    world.await_sync(SOON).await;
    make_worms(&mut world, "one", 1).await;
    alter_system(&mut world, "one", "max_worker_processes", "12").await;
    restart(&mut world, "one").await;
    world.await_reason("two", "restarting_to_replay", SOON).await;
    assert_eq!(world.member("two").status().await.unwrap().replication_state.as_deref(), Some("replay paused"));
    // Commits wait for one that streams, whether it replays or not.
    world.await_sync(SOON).await;
    make_worms(&mut world, "one", 2).await;
    world.member("one").power_off();
    let begun = Instant::now();
    let primary = world.await_primary(&["one"], SOON).await;
    eprintln!("{primary} leads after {:?}", begun.elapsed());
    assert_eq!(count(&mut world, &primary).await, 3, "acknowledged rows were lost");
    world.await_standbys(&[if primary == "two" { "three" } else { "two" }], SOON).await;
}
