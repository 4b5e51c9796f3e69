//! Major upgrades from the tests' PostgreSQL to the one in `PGHA_NEW_POSTGRES_BIN`. The long group `major` runs each pair.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use std::{env, fs};

use pgha_core::postgres::version::PgVersion;
use pgha_core::types::name::{NodeName, SystemId};
use pgha_core::types::time::Millis;
use pgha_core::upgrade::UpgradeState;
use pgha_core::wire::{Identity, UpgradePhase, UpgradePlan, UpgradeRecord, UpgradeRequest};

use crate::server::{postgres_version, version_in};
use crate::world::{World, is_possible};
use crate::{SOON, count, make_worms, place, two_members};

const RESERVE: &str = "three";
const LONG: Duration = Duration::from_secs(120);

struct Staged {
    world: World,
    primary: String,
    standby: String,
    plan: UpgradePlan,
}

fn name(text: &str) -> NodeName {
    NodeName::try_from(text).unwrap()
}

fn plan(from: Identity, to: Identity, primary: &str) -> UpgradePlan {
    let time_limit = Millis::from_secs(90);
    UpgradePlan { from, to, primary: name(primary), standbys: BTreeSet::new(), reserve: None, time_limit, force: false }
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
        let bin = env::var("PGHA_NEW_POSTGRES_BIN").expect("PGHA_NEW_POSTGRES_BIN names the newer programs");
        let (mut world, primary, standby) = two_members().await;
        world.add(RESERVE);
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

#[tokio::test]
#[ignore = "needs two versions: cargo xtask test --long major"]
async fn the_linked_standby_takes_over_with_all_rows() {
    let mut it = Staged::new().await;
    let (primary, standby) = (it.primary.clone(), it.standby.clone());
    let record = it.begin(UpgradePhase::Released).await;
    assert_eq!((record.linked().count(), record.why), (1, None), "{}", it.world.logs());
    it.world.await_primary(&[], SOON).await;
    let ready =
        "SELECT sync_state FROM pg_stat_replication, pg_stats WHERE tablename = 'worms' AND state = 'streaming'";
    assert_eq!(it.ask(&primary, ready).await, "sync");
    make_worms(&mut it.world, &primary, 5).await;
    it.world.await_reason(RESERVE, "upgrade_reserve", SOON).await;
    assert_eq!(it.world.member(RESERVE).probe("/replica").await, Some(503));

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
