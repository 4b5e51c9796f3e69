//! Standbys read the primary's hot blocks into their page cache.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::stat::Mode;
use pgha_core::wire::rest::SwitchoverBody;
use rustix::fs::{Advice, fadvise};
use serde_json::json;

use super::topology::await_answer;
use super::{SOON, make_worms, two_members};
use crate::world::{self, World};

/// One row per block: twice the shared buffers.
const BLOCKS: u64 = 8000;

/// Creates a table with prewarming off, reads a third of the blocks of its first half, and returns its file on the standby.
async fn hot_table(world: &mut World, primary: &str, standby: &str, kind: &str) -> PathBuf {
    world.configure(primary, json!({"prewarm": false})).await;
    let client = world.member(primary).connect().await.unwrap();
    let create = format!(
        "CREATE {kind} TABLE wide (id int, filler char(500)) WITH (fillfactor = 10, autovacuum_enabled = off);
         INSERT INTO wide SELECT id, '' FROM generate_series(1, {BLOCKS}) AS id"
    );
    client.batch_execute(&create).await.unwrap();
    // Of the rest of the table, nothing stays in the shared buffers.
    let displace = "CREATE UNLOGGED TABLE other (LIKE wide) WITH (fillfactor = 10);
                    INSERT INTO other SELECT * FROM wide; INSERT INTO other SELECT * FROM wide; DROP TABLE other";
    client.batch_execute(displace).await.unwrap();
    let read = format!(
        "SELECT count((SELECT id FROM wide WHERE ctid = format('(%s,1)', block)::tid))
           FROM generate_series(0, {BLOCKS} / 2, 3) AS block; SELECT pg_stat_force_next_flush()"
    );
    client.batch_execute(&read).await.unwrap();
    make_worms(world, primary, 1).await;
    client.batch_execute("CHECKPOINT").await.unwrap();
    make_worms(world, primary, 1).await;
    await_answer(world, standby, "SELECT count(*)::text FROM worms", "2").await;
    world.member(standby).connect().await.unwrap().batch_execute("CHECKPOINT").await.unwrap();
    let path: String = client.query_one("SELECT pg_relation_filepath('wide')", &[]).await.unwrap().get(0);
    world.member(standby).dir.join("data").join(path)
}

fn evict(path: &Path) {
    let file = File::open(path).unwrap();
    file.sync_all().unwrap();
    fadvise(&file, 0, None, Advice::DontNeed).unwrap();
    assert_eq!(cached_blocks(path), 0, "{} is on a file system without a page cache", path.display());
}

fn cached_blocks(path: &Path) -> u64 {
    let output = Command::new("fincore").args(["--noheadings", "--bytes", "--output=RES"]).arg(path).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().parse::<u64>().unwrap() / 8192
}

#[tokio::test(flavor = "multi_thread")]
async fn the_successor_has_the_working_set_and_no_more() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    let file = hot_table(&mut world, &primary, &standby, "").await;
    evict(&file);
    let agent = world.member(&standby).authorized();
    wait_while!(agent.prewarm().await.unwrap().status != 200, SOON, "the pass does not end");
    assert_eq!(cached_blocks(&file), 0, "`prewarm` is off");

    world.configure(&primary, json!({"prewarm": null})).await;
    let is_warm = || cached_blocks(&file) >= BLOCKS / 2;
    wait_while!(!is_warm(), 2 * SOON, "{} blocks are cached\n{}", cached_blocks(&file), world.logs());
    wait_while!(agent.prewarm().await.unwrap().status != 200, SOON, "the pass does not end");
    assert!(cached_blocks(&file) < BLOCKS * 6 / 10, "{} blocks are cached", cached_blocks(&file));
    let functions = "SELECT count(*)::text FROM pg_proc WHERE proname = 'buffers'";
    await_answer(&mut world, &primary, functions, "0").await;

    evict(&file);
    let body = SwitchoverBody {
        leader: Some(primary.as_str().try_into().unwrap()),
        candidate: None,
        scheduled_at: None,
        force: false,
    };
    let switchover = tokio::spawn(async move { agent.switchover(&body).await });
    wait_while!(world.member(&primary).probe("/primary").await == Some(200), 2 * SOON, "{}", world.logs());
    assert!(is_warm(), "the primary has stopped with {} blocks cached", cached_blocks(&file));
    switchover.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_does_not_wait_for_a_read_that_hangs() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    // A standby has no free space map of an unlogged table, and a promotion opens none. Opening a FIFO blocks.
    let map = format!("{}_fsm", hot_table(&mut world, &primary, &standby, "UNLOGGED").await.display());
    nix::unistd::mkfifo(map.as_str(), Mode::from_bits_truncate(0o644)).unwrap();
    let client = world.member(&primary).connect().await.unwrap();
    client.batch_execute("INSERT INTO wide VALUES (0, '')").await.unwrap();
    world.configure(&primary, json!({"prewarm": null})).await;
    let member = world.member(&standby);
    let hangs = |thread: std::fs::DirEntry| {
        let read = |name| std::fs::read_to_string(thread.path().join(name)).unwrap_or_default();
        read("comm") == "prewarm\n" && ["wait_for_partner", "fifo_open"].contains(&read("wchan").as_str())
    };
    let threads = |pid| std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    wait_while!(!member.processes().into_iter().flat_map(threads).any(hangs), 2 * SOON, "{}", member.log());

    world.member(&primary).power_off();
    assert_eq!(world.await_primary(&[&primary], SOON).await, standby);
    make_worms(&mut world, &standby, 1).await;
}
