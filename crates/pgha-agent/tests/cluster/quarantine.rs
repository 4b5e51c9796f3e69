//! The analysis of quarantined WAL, on segments that PostgreSQL has written.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use pgha_core::types::lsn::{Lsn, Segment, SegmentSize, Timeline};
use pgha_core::wire::rest::AnalysisState;

use super::causes::run;
use super::{SOON, make_worms, one_member};
use crate::place::give_to_postgres;
use crate::world::{self, MemberProcess, World};

const SIZE: SegmentSize = SegmentSize::USUAL;

struct Quarantine {
    member: PathBuf,
    timeline: Timeline,
}

impl Quarantine {
    fn segment(&self, at: Lsn) -> String {
        Segment::of(self.timeline, at, SIZE).to_string()
    }

    /// Adds a directory with a fork point, and the segments that contain `positions`.
    fn add(&self, name: &str, fork: Lsn, positions: &[Lsn]) -> PathBuf {
        let dir = self.member.join("state/quarantine").join(name);
        fs::create_dir_all(&dir).unwrap();
        give_to_postgres(&dir);
        let point = serde_json::json!({"timeline": self.timeline, "at": fork});
        fs::write(dir.join("parting.json"), point.to_string()).unwrap();
        for segment in positions.iter().map(|at| self.segment(*at)) {
            fs::copy(self.member.join("data/pg_wal").join(&segment), dir.join(&segment)).unwrap();
            give_to_postgres(&dir.join(segment));
        }
        dir
    }

    /// Adds many, because `pg_waldump` may look at whichever file the directory lists first.
    fn preallocate(&self, dir: &Path, from: Lsn) {
        for at in (0..100).map(|index| Lsn(from.0 + index * SIZE.bytes())) {
            File::create(dir.join(self.segment(at))).unwrap().set_len(SIZE.bytes()).unwrap();
        }
    }
}

async fn text(member: &MemberProcess, expression: &str) -> String {
    member.row(&format!("SELECT ({expression})::text")).await.unwrap().get(0)
}

async fn position(world: &mut World) -> Lsn {
    text(world.member("one"), "pg_current_wal_insert_lsn()").await.parse().unwrap()
}

fn name(dir: &str) -> &str {
    dir.rsplit('/').next().unwrap()
}

pub(super) async fn await_discarded(world: &mut World, name: &str, rows: u64) {
    let mut listed;
    wait_while!(
        {
            listed = world.member(name).client().discarded().await.unwrap();
            !listed.0.iter().any(|it| it.kept && it.tables.get("postgres.public.worms") == Some(&rows))
        },
        SOON,
        "{name} does not list {rows} rows: {listed:?}\n{}",
        world.logs()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_directory_is_analyzed_or_reported() {
    if !world::is_possible() {
        return;
    }
    let mut world = one_member().await;
    run(&mut world, "one", "SELECT pg_create_physical_replication_slot('keeps_wal', true)").await;
    make_worms(&mut world, "one", 1).await;
    let before_rows = position(&mut world).await;
    make_worms(&mut world, "one", 3).await;
    run(&mut world, "one", "SELECT pg_switch_wal()").await;
    make_worms(&mut world, "one", 4).await;
    let after_rows = position(&mut world).await;
    run(&mut world, "one", "SELECT pg_create_restore_point('no heap record'), pg_switch_wal()").await;

    let file = text(world.member("one"), &format!("pg_walfile_name('{after_rows}')")).await;
    let last = Segment::parse(&file).unwrap();
    let (end, both) = (last.end(SIZE), [before_rows, after_rows]);
    let quarantine = Quarantine { member: world.member("one").dir.clone(), timeline: last.timeline };
    quarantine.add("rows", before_rows, &both);
    quarantine.preallocate(&quarantine.add("rows-and-preallocated", before_rows, &both), end);
    quarantine.add("no-heap-record", after_rows, &[after_rows]);
    quarantine.add("switch", end, &[after_rows]);
    quarantine.preallocate(&quarantine.add("switch-and-preallocated", end, &[]), end);
    quarantine.preallocate(&quarantine.add("behind", Lsn(end.0 + 4096), &[after_rows]), end);
    quarantine.add("first-missing", before_rows, &[after_rows]);
    let truncated = quarantine.add("truncated", before_rows, &both).join(&file);
    File::options().write(true).open(truncated).unwrap().set_len(100).unwrap();
    // Another major version has another `xlp_magic` and `xlp_sysid`.
    let upgraded = quarantine.add("upgraded", after_rows, &[after_rows]).join(&file);
    for (offset, bytes) in [(0, &0xD10D_u16.to_ne_bytes()[..]), (24, &7_u64.to_ne_bytes())] {
        File::options().write(true).open(&upgraded).unwrap().write_all_at(bytes, offset).unwrap();
    }

    let client = world.member("one").client();
    let pending = async || {
        let list = client.unanalyzed().await.ok()?;
        Some(list.0.iter().filter(|it| it.state == AnalysisState::Pending).count())
    };
    wait_while!(pending().await != Some(9), SOON, "{:?}", client.unanalyzed().await);
    // An agent analyzes the quarantine when it starts.
    world.member("one").stop();
    world.member("one").start();
    wait_while!(pending().await != Some(0), SOON, "{:?}\n{}", client.unanalyzed().await, world.logs());

    let (listed, failed) = (client.discarded().await.unwrap().0, client.unanalyzed().await.unwrap().0);
    let rows = listed.iter().map(|it| (name(&it.quarantine), it.tables.get("postgres.public.worms").copied()));
    let expected = [
        ("behind", None),
        ("no-heap-record", None),
        ("rows", Some(7)),
        ("rows-and-preallocated", Some(7)),
        ("switch", None),
        ("switch-and-preallocated", None),
    ];
    assert_eq!(rows.collect::<Vec<_>>(), expected, "{failed:?}");
    assert_eq!(
        failed.iter().map(|it| name(&it.quarantine)).collect::<Vec<_>>(),
        ["first-missing", "truncated", "upgraded"]
    );
    for (it, cause) in failed.iter().zip([quarantine.segment(before_rows).as_str(), &file, "system identifier 7,"]) {
        assert!(matches!(&it.state, AnalysisState::Failed { error } if error.contains(cause)), "{it:?}");
    }
}
