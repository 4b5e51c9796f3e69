//! Major upgrades from the tests' PostgreSQL to the one in `PGHA_NEW_POSTGRES_BIN`. The long group `major` runs each pair.

use std::collections::BTreeSet;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs};

use pgha_core::postgres::version::PgVersion;
use pgha_core::types::name::{NodeName, SystemId};
use pgha_core::types::time::Millis;
use pgha_core::upgrade::UpgradeState;
use pgha_core::wire::{Identity, UpgradePhase, UpgradePlan, UpgradeRecord, UpgradeRequest};

use crate::server::{postgres_bin, postgres_version, version_in};
use crate::world::{MemberProcess, World, is_possible};
use crate::{SOON, await_answer, count, make_worms, one_member, place, two_members};

const RESERVE: &str = "three";
const WARNINGS: &str = "pgha_upgrade_warnings.json";
const LONG: Duration = Duration::from_secs(120);

struct Staged {
    world: World,
    primary: String,
    standby: String,
    plan: UpgradePlan,
}

/// It is killed when it is dropped.
struct Consumer(Child);

impl Drop for Consumer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn name(text: &str) -> NodeName {
    NodeName::try_from(text).unwrap()
}

fn plan(from: Identity, to: Identity, primary: &str) -> UpgradePlan {
    let time_limit = Millis::from_secs(90);
    UpgradePlan { from, to, primary: name(primary), standbys: BTreeSet::new(), reserve: None, time_limit, force: false }
}

/// The answer of `pgha-agent major`, which must succeed.
fn major(member: &MemberProcess, command: &str, input: &str) -> String {
    let file = member.dir.join("input");
    fs::write(&file, input).unwrap();
    let mut program = place::as_postgres(&member.program);
    program.args(["major", command, "--config"]).arg(member.dir.join("agent.toml"));
    let output = program.stdin(fs::File::open(file).unwrap()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

async fn await_phase(world: &mut World, member: &str, phase: UpgradePhase) -> UpgradeRecord {
    let begun = Instant::now();
    loop {
        match world.member(member).client().upgrade_status().await.ok().and_then(|status| status.record) {
            Some(record) if record.phase == phase => return record,
            record => {
                let is_over = record.as_ref().is_some_and(|it| it.phase.is_over());
                assert!(!is_over && begun.elapsed() < LONG, "not {phase}: {record:?}\n{}", world.logs());
            }
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

impl Staged {
    async fn new() -> Self {
        Self::of(two_members().await).await
    }

    /// With the logical slot `cdc`, whose consumer writes to the file `state/changes` and confirms every three seconds.
    async fn with_consumer() -> (Self, Consumer) {
        let mut world = World::new();
        for member in ["one", "two"] {
            world.add(member);
            world.member(member).edit(|text| text.replace("shared_buffers", "wal_level = \"logical\"\nshared_buffers"));
            world.member(member).start();
            world.await_primary(&[], SOON).await;
        }
        world.await_sync(SOON).await;
        let mut it = Self::of((world, "one".to_owned(), "two".to_owned())).await;
        it.ask("one", "SELECT slot_name::text FROM pg_create_logical_replication_slot('cdc', 'test_decoding')").await;
        // A standby that restarts for its copy would miss the shutdown checkpoint.
        for standby in [RESERVE, "two"] {
            let copies = "SELECT count(*)::text FROM pg_replication_slots WHERE slot_name = 'cdc'";
            await_answer(&mut it.world, standby, copies, "1").await;
        }
        let member = it.world.member("one");
        let mut command = place::as_postgres(&postgres_bin().join("pg_recvlogical"));
        command.args(
            "-d postgres -U postgres --start -S cdc -f changes --fsync-interval=3 --status-interval=3".split(' '),
        );
        command.env("PGHOST", member.dir.join("run")).env("PGPORT", member.postgres_port.to_string());
        let consumer = Consumer(command.current_dir(member.dir.join("state")).stderr(Stdio::null()).spawn().unwrap());
        await_answer(
            &mut it.world,
            "one",
            "SELECT count(*)::text FROM pg_stat_replication WHERE state = 'streaming'",
            "3",
        )
        .await;
        (it, consumer)
    }

    /// Inserts rows until the session is terminated.
    async fn keep_writing(&mut self) -> tokio::task::JoinHandle<()> {
        let session = self.world.member(&self.primary).connect().await.unwrap();
        tokio::spawn(async move {
            while session.batch_execute("INSERT INTO worms DEFAULT VALUES; SELECT pg_sleep(0.01)").await.is_ok() {}
        })
    }

    async fn of((mut world, primary, standby): (World, String, String)) -> Self {
        let bin = env::var("PGHA_NEW_POSTGRES_BIN").expect("PGHA_NEW_POSTGRES_BIN names the newer programs");
        world.add(RESERVE);
        let settings = fs::read_to_string(world.member(&primary).dir.join("agent.toml")).unwrap();
        let level = settings.lines().find(|line| line.contains("wal_level")).unwrap_or_default();
        world.member(RESERVE).edit(|text| text.replace("shared_buffers", &format!("{level}\nshared_buffers")));
        world.member(RESERVE).start();
        make_worms(&mut world, &primary, 20).await;
        world.await_standbys(&[RESERVE], SOON).await;
        let mut state: Option<UpgradeState> = None;
        for member in [&primary, &standby, RESERVE] {
            let member = world.member(member);
            let mut stage = place::as_postgres(&member.program);
            stage.args(["major", "stage", "--to", &version_in(bin.as_ref()).to_string(), "--bin-dir", &bin]);
            stage.arg("--data-dir").arg(member.dir.join("upgraded")).arg("--config").arg(member.dir.join("agent.toml"));
            let output =
                stage.args(state.map(|it| format!("--system-id={}", it.to.identity.system_id))).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            state = pgha_host::upgrade_state::read(&member.dir.join("state")).unwrap();
            member.client().reload().await.unwrap();
        }
        let UpgradeState { from, to, .. } = state.unwrap();
        let (standbys, reserve) = ([name(&standby)].into(), Some(name(RESERVE)));
        let plan = UpgradePlan { standbys, reserve, ..plan(from.identity, to.identity, &primary) };
        Self { world, primary, standby, plan }
    }

    async fn request(&mut self, request: UpgradeRequest, until: UpgradePhase) -> UpgradeRecord {
        self.world.member(RESERVE).client().request_upgrade(&request).await.unwrap();
        await_phase(&mut self.world, RESERVE, until).await
    }

    async fn begin(&mut self, until: UpgradePhase) -> UpgradeRecord {
        self.request(UpgradeRequest::Begin(self.plan.clone()), until).await
    }

    async fn ask(&mut self, member: &str, query: &str) -> String {
        self.world.member(member).connect().await.unwrap().query_one(query, &[]).await.unwrap().get(0)
    }

    /// All members run this version with this many rows.
    async fn assert_whole(&mut self, version: PgVersion, rows: i64) {
        let primary = self.world.await_primary(&[], LONG).await;
        for member in ["one", "two", RESERVE] {
            if member != primary {
                self.world.await_reason(member, "following", LONG).await;
                self.world.await_standbys(&[member], LONG).await;
            }
            assert_eq!(self.ask(member, "SHOW server_version_num").await[..2], version.to_string());
        }
        assert_eq!(count(&mut self.world, &primary).await, rows);
    }
}

#[tokio::test]
async fn an_upgrade_that_is_not_staged_stops_nothing() {
    if !is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    let session = world.member(&primary).connect().await.unwrap();
    let id: i64 = session.query_one("SELECT system_identifier FROM pg_control_system()", &[]).await.unwrap().get(0);
    let from = Identity { version: PgVersion::V15, system_id: SystemId(id.cast_unsigned()) };
    let plan = plan(from, Identity { version: PgVersion::V18, system_id: SystemId(1) }, &primary);
    world.member(&primary).client().request_upgrade(&UpgradeRequest::Begin(plan)).await.unwrap();
    let record = await_phase(&mut world, &primary, UpgradePhase::Canceled).await;
    assert!(record.why.unwrap().contains("not staged"));
    session.batch_execute("CREATE TABLE unaffected ()").await.unwrap();
}

/// The second run is that of an installer that has missed the first one's answer.
#[tokio::test]
async fn the_warnings_of_an_extension_update_are_reported_again() {
    if !is_possible() {
        return;
    }
    let mut world = one_member().await;
    let member = world.member("one");
    let outdated = "CREATE EXTENSION pg_trgm VERSION '1.5';
        CREATE FUNCTION complain() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN
            RAISE NOTICE 'the format has changed';
            RAISE WARNING 'some indexes are stale' USING HINT = 'Rebuild them.';
        END$$;
        CREATE EVENT TRIGGER complain ON ddl_command_end WHEN tag IN ('ALTER EXTENSION') EXECUTE FUNCTION complain();
        ALTER EVENT TRIGGER complain ENABLE ALWAYS";
    member.connect().await.unwrap().batch_execute(outdated).await.unwrap();
    let warning = r#"pg_trgm in database \"postgres\": NOTICE: the format has changed WARNING: some indexes are stale HINT: Rebuild them.""#;
    for updates in [true, false] {
        let report = major(member, "aftercare", "");
        assert!(report.contains(warning) && report.contains("is updated from 1.5") == updates, "{report}");
    }
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn the_warnings_of_pg_upgrade_are_reported() {
    const WARNING: &str = "pg_upgrade: WARNING:  subscription was created, but is not connected HINT:";
    let mut it = Staged::new().await;
    let (primary, standby) = (it.primary.clone(), it.standby.clone());
    let member = it.world.member(&primary);
    let subscription = "CREATE SUBSCRIPTION s CONNECTION 'host=/none' PUBLICATION p WITH (connect = false)";
    member.connect().await.unwrap().batch_execute(subscription).await.unwrap();
    let request = serde_json::json!({"to": it.plan.to.version, "bin_dir": env::var("PGHA_NEW_POSTGRES_BIN").unwrap()});
    major(member, "request-rehearsal", &request.to_string());
    major(member, "rehearse", "");
    let report = major(member, "rehearsal", "");
    assert!(report.contains(WARNING), "{report}");

    it.begin(UpgradePhase::Released).await;
    it.world.await_primary(&[], SOON).await;
    it.world.member(&primary).power_off();
    assert_eq!(it.world.await_primary(&[&primary], SOON).await, standby);
    let report = major(it.world.member(&standby), "aftercare", "");
    assert!(report.contains(WARNING), "{report}");
}

/// The last table would take ten minutes for each row.
#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn no_statistics_prolong_the_outage() {
    let mut it = Staged::new().await;
    let primary = it.primary.clone();
    let tables = "
        CREATE FUNCTION slow(int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
            PERFORM pg_sleep(600) WHERE current_setting('application_name') = 'pgha';
            RETURN true;
        END$$;
        CREATE TABLE parent (\"Odd; one\" int, plain int) PARTITION BY RANGE (plain);
        CREATE TABLE part PARTITION OF parent DEFAULT WITH (autovacuum_enabled = off);
        ALTER TABLE parent ALTER \"Odd; one\" SET STATISTICS 10000;
        CREATE INDEX ON parent (slow(plain));
        CREATE TABLE single (a int, b int) WITH (autovacuum_enabled = off);
        CREATE STATISTICS large ON a, b FROM single; ALTER STATISTICS large SET STATISTICS 10000;
        CREATE STATISTICS computed ON (slow(a)) FROM single;
        INSERT INTO parent SELECT n, n FROM generate_series(1, 10000) AS n; INSERT INTO single TABLE parent;
        CREATE TABLE last AS SELECT 1 AS id; CREATE INDEX ON last (id) WHERE slow(id); DROP TABLE worms";
    it.world.member(&primary).connect().await.unwrap().batch_execute(tables).await.unwrap();
    let record = it.begin(UpgradePhase::Released).await;
    assert_eq!(record.why, None, "{}", it.world.logs());
    it.world.await_primary(&[], SOON).await;
    // The smallest sample gives two bounds. A parent's column with a raised target needs `ANALYZE ONLY`.
    let bounds = "SELECT string_agg(concat_ws(' ', tablename, attname, array_length(histogram_bounds, 1)), ', '
        ORDER BY tablename, attname) FROM pg_stats WHERE schemaname = 'public'";
    let with_only = if it.plan.to.version.keeps_statistics() { "parent Odd; one 2, " } else { "" };
    let expected = format!("{with_only}parent plain 2, part Odd; one 2, part plain 2, single a 2, single b 2");
    await_answer(&mut it.world, &primary, bounds, &expected).await;
    let targets = "SELECT string_agg(coalesce(target, -1)::text, ' ' ORDER BY name) FROM (
        SELECT attrelid::regclass::text::name, attstattarget FROM pg_attribute WHERE attname = 'Odd; one'
        UNION ALL SELECT stxname, stxstattarget FROM pg_statistic_ext) AS targets(name, target)";
    assert_eq!(it.ask(&primary, targets).await, "-1 10000 10000 10000");
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn the_linked_standby_takes_over_with_all_rows() {
    let mut it = Staged::new().await;
    let (primary, standby) = (it.primary.clone(), it.standby.clone());
    if postgres_version().has_login_triggers() {
        // It would write in the servers of `pg_upgrade`.
        let trigger = "
            CREATE FUNCTION log_login() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN
                IF current_setting('listen_addresses') = '' THEN
                    INSERT INTO public.worms DEFAULT VALUES;
                END IF;
            END$$;
            CREATE EVENT TRIGGER log_login ON login EXECUTE FUNCTION log_login()";
        it.world.member(&primary).connect().await.unwrap().batch_execute(trigger).await.unwrap();
    }
    let record = it.begin(UpgradePhase::Released).await;
    assert_eq!((record.linked().count(), record.why), (1, None), "{}", it.world.logs());
    it.world.await_primary(&[], SOON).await;
    assert_eq!(it.ask(&primary, "SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming'").await, "sync");
    await_answer(&mut it.world, &primary, "SELECT attname::text FROM pg_stats WHERE tablename = 'worms'", "id").await;
    let upgraded = it.world.member(&primary).dir.join("upgraded");
    assert_eq!(fs::read_to_string(upgraded.join(WARNINGS)).unwrap(), "[]");
    assert!(!upgraded.join("pg_upgrade_output.d").exists());
    make_worms(&mut it.world, &primary, 5).await;
    it.world.await_reason(RESERVE, "upgrade_reserve", SOON).await;
    assert_eq!(it.world.member(RESERVE).probe("/replica").await, Some(503));
    assert_eq!(count(&mut it.world, &primary).await, 25);
    let findings = it.world.member(&primary).why().await.unwrap().findings;
    assert!(findings.iter().all(|it| it.code != "role_repaired"), "{findings:?}");
    for file in ["state/upgrade-lookup.json", "upgraded/pgha_upgrade_lookup.json"] {
        assert!([&primary, &standby].iter().all(|member| !it.world.member(member).dir.join(file).exists()), "{file}");
    }

    it.world.member(&primary).power_off();
    assert_eq!(it.world.await_primary(&[&primary], SOON).await, standby);
    let check = "CREATE EXTENSION amcheck; SELECT bt_index_parent_check('worms_pkey', true)";
    it.world.member(&standby).connect().await.unwrap().batch_execute(check).await.unwrap();
    assert_eq!(it.world.member(&standby).log().matches("cloned source").count(), 1);
    it.world.member(&primary).start();
    it.request(UpgradeRequest::Finish, UpgradePhase::Finished).await;
    it.assert_whole(it.plan.to.version, 25).await;
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn the_indexes_of_changed_text_functions_are_named() {
    let bin = env::var("PGHA_NEW_POSTGRES_BIN").expect("PGHA_NEW_POSTGRES_BIN names the newer programs");
    let (mut world, to) = (one_member().await, version_in(bin.as_ref()));
    let member = world.member("one");
    let indexes =
        "CREATE EXTENSION fuzzystrmatch; CREATE EXTENSION pg_trgm; CREATE TABLE t (body text, words tsvector);
        CREATE INDEX stems ON t USING gin (to_tsvector('english', body)); CREATE INDEX sounds ON t (soundex(body));
        CREATE INDEX trigrams ON t USING gin (body gin_trgm_ops); CREATE INDEX stored ON t USING gin (words)";
    member.connect().await.unwrap().batch_execute(indexes).await.unwrap();
    let mut check = place::as_postgres(&member.program);
    check.args(["major", "check", "--to", &to.to_string(), "--bin-dir", &bin, "--config"]);
    let output = check.arg(member.dir.join("agent.toml")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let report = String::from_utf8_lossy(&output.stdout);
    let named = ["stems", "sounds", "trigrams", "stored"].map(|index| report.contains(&format!("public.{index} ")));
    assert_eq!(named, [to >= PgVersion::V19, to >= PgVersion::V19, false, false], "{report}");
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn a_failure_of_pg_upgrade_cancels() {
    let mut it = Staged::new().await;
    let session = it.world.member(&it.primary).connect().await.unwrap();
    session.batch_execute("CREATE TABLE unconvertible (handler regproc)").await.unwrap();
    let record = it.begin(UpgradePhase::Canceled).await;
    assert!(record.why.as_ref().unwrap().contains("unconvertible"), "{record:?}");
    assert_eq!(it.world.await_primary(&[], SOON).await, it.primary);
    it.assert_whole(postgres_version(), 20).await;
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn a_standby_without_the_checksums_of_the_primary_is_recloned() {
    let mut it = Staged::new().await;
    it.plan.standbys.extend(it.plan.reserve.take());
    let standby = it.standby.clone();
    it.world.member(&standby).stop();
    let mut disable = place::as_postgres(&postgres_bin().join("pg_checksums"));
    let output = disable.arg("--disable").arg(it.world.member(&standby).dir.join("data")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    it.world.member(&standby).start();
    it.world.await_standbys(&[&standby], SOON).await;
    make_worms(&mut it.world, &it.primary, 5).await;
    let record = it.begin(UpgradePhase::Released).await;
    assert!(record.failed.get(&name(&standby)).is_some_and(|why| why.contains("checksums")), "{record:?}");
    it.assert_whole(it.plan.to.version, 25).await;
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn a_logical_consumer_gets_every_row_once() {
    let (mut it, _consumer) = Staged::with_consumer().await;
    it.keep_writing().await;
    it.begin(UpgradePhase::Released).await;
    it.world.await_primary(&[], SOON).await;
    make_worms(&mut it.world, "one", 5).await;
    let (rows, begun) = (usize::try_from(count(&mut it.world, "one").await - 20).unwrap(), Instant::now());
    let file = it.world.member("one").dir.join("state/changes");
    let received = || fs::read_to_string(&file).unwrap().matches("table public.worms: INSERT").count();
    while received() < rows && begun.elapsed() < SOON {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(received(), rows);
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn no_background_worker_starts_before_the_release() {
    const LAUNCHERS: &str = "SELECT count(*)::text FROM pg_stat_activity WHERE backend_type ~ '^logical'";
    let mut it = Staged::new().await;
    let (primary, standby) = (it.primary.clone(), it.standby.clone());
    it.begin(UpgradePhase::Starting).await;
    // The release waits for it.
    it.world.member(&standby).power_off();
    let member = it.world.member(&primary);
    let mut psql = place::as_postgres(&postgres_bin().join("psql"));
    psql.args(["-XAt", "-c", LAUNCHERS, "-p", &member.postgres_port.to_string(), "-h"]).arg(member.dir.join("run"));
    let mut launchers = || psql.output().ok().filter(|it| it.status.success()).map(|it| it.stdout);
    wait_for!(launchers(), SOON, "{}", it.world.logs());
    it.world.member(&primary).kill_agent();
    it.world.member(&primary).start();
    await_phase(&mut it.world, &primary, UpgradePhase::Starting).await;
    assert_eq!(wait_for!(launchers(), SOON, "{}", it.world.logs()), b"0\n");
    it.world.member(&standby).start();
    await_phase(&mut it.world, RESERVE, UpgradePhase::Released).await;
    it.world.await_primary(&[], SOON).await;
    await_answer(&mut it.world, &primary, LAUNCHERS, "1").await;
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn a_logical_consumer_that_disconnects_during_the_shutdown_cancels() {
    assert!(!postgres_version().keeps_logical_replication(), "from this version, pg_upgrade checks the slots");
    let (mut it, consumer) = Staged::with_consumer().await;
    let writer = it.keep_writing().await;
    it.begin(UpgradePhase::Stopping).await;
    writer.await.unwrap();
    drop(consumer);
    let record = await_phase(&mut it.world, RESERVE, UpgradePhase::Canceled).await;
    assert!(record.why.as_ref().unwrap().contains("cdc"), "{record:?}");
    assert_eq!(it.world.await_primary(&[], SOON).await, "one");
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn a_standby_whose_files_differ_is_recloned() {
    let mut it = Staged::new().await;
    it.plan.standbys.extend(it.plan.reserve.take());
    let file = it.ask(&it.primary.clone(), "SELECT pg_relation_filepath('worms')").await;
    fs::write(it.world.member(&it.standby).dir.join("data").join(file), vec![1; 3 * 8192]).unwrap();
    let record = it.begin(UpgradePhase::Released).await;
    assert_eq!(record.failed.keys().collect::<Vec<_>>(), [&name(&it.standby)], "{record:?}");
    it.assert_whole(it.plan.to.version, 20).await;
}

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn the_reserve_standby_takes_over_if_the_new_version_never_serves() {
    let mut it = Staged::new().await;
    it.begin(UpgradePhase::Starting).await;
    it.world.member(&it.primary).power_off();
    await_phase(&mut it.world, RESERVE, UpgradePhase::Reverted).await;
    assert_eq!(it.world.await_primary(&[], SOON).await, RESERVE);
    it.world.member(&it.primary).start();
    it.assert_whole(postgres_version(), 20).await;
}
