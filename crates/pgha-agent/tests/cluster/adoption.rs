//! The agent's part of an adoption. The tests take the installer's steps on servers without agents.

use std::fs;
use std::time::Instant;

use pgha_core::types::lsn::Timeline;
use pgha_core::wire::{SiteAction, SiteRecord, Token};

use super::{SOON, make_worms};
use crate::place::{as_postgres, write_for_postgres};
use crate::server::postgres_bin;
use crate::sites::{
    EAST, PAUSE, WEST, add_standby_cluster, addresses, await_following, await_rows, logged, record, request, run,
    start_foreign_servers, start_server, start_with_site,
};
use crate::topology::{ask, await_answer};
use crate::world::{self, MemberProcess, PASSWORD, World};

#[tokio::test(flavor = "multi_thread")]
async fn existing_servers_become_a_cluster_without_a_clone() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    start_foreign_servers(&mut world).await;
    make_worms(&mut world, "east1", 5).await;
    await_rows(&mut world, EAST, 5).await;
    // After a switchover, the standby's data is still on the previous timeline.
    run(world.member("east1"), "pg_ctl", &["stop"]);
    write_for_postgres(&world.member("east1").dir.join("data/standby.signal"), "");
    run(world.member("east2"), "pg_ctl", &["promote"]);
    run(world.member("east2"), "pg_ctl", &["stop"]);
    // One directory is like Debian's, and the other like Patroni's.
    for file in ["postgresql.conf", "pg_hba.conf", "pg_ident.conf"] {
        fs::remove_file(world.member("east1").dir.join("data").join(file)).unwrap();
    }
    write_for_postgres(&world.member("east2").dir.join("data/postgresql.base.conf"), "hba_file = '/nonexistent'");

    let id = control(world.member("east2"), "Database system identifier");
    world.add("empty");
    for member in &world.members {
        member.edit(|text| {
            let text = text.replace("[postgres]", "[postgres]\nkeep_data = true\nkeep_superuser_password = true");
            format!("{text}\n[bootstrap]\norigin = 'existing'\nsystem_identifier = '{id}'\n")
        });
        // The tests' own connections fail if the agent sets this password.
        let secrets = member.dir.join("secrets.toml");
        write_for_postgres(&secrets, &fs::read_to_string(&secrets).unwrap().replace(PASSWORD, "unused"));
    }
    for name in ["empty", "east1"] {
        world.member(name).start();
        world.await_reason(name, "awaiting_adopted_data", SOON).await;
    }
    world.member("east2").start();
    assert_eq!(world.await_primary(&[], SOON).await, "east2");
    make_worms(&mut world, "east2", 1).await;
    await_rows(&mut world, &["east1", "empty", "east2"], 6).await;
    let jobs = (logged(&world, "cloned source="), logged(&world, "rewound source="));
    assert_eq!(jobs, (1, 0), "only the empty member needs a clone\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cutover_can_be_reversed_and_repeated() {
    const SLOT: &str = "SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = 'cdc'";
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    start_foreign_servers(&mut world).await;
    let client = world.member("east1").connect().await.unwrap();
    client.batch_execute("ALTER SYSTEM SET wal_level = logical").await.unwrap();
    for name in EAST {
        run(world.member(name), "pg_ctl", &["stop"]);
    }
    // A standby's limits must not be below the primary's.
    let conf = world.member("east1").dir.join("data/postgresql.conf");
    let limits = "max_wal_senders = 32\nmax_worker_processes = 32\n";
    write_for_postgres(&conf, &(fs::read_to_string(&conf).unwrap() + limits));
    start_server(world.member("east1"));
    add_standby_cluster(&mut world, WEST);
    let hosts = addresses(&mut world, &["east1"], |member| member.postgres_port);
    let bootstrap = "[bootstrap.parameters]\nwal_level = 'logical'\n\
                     [bootstrap.slots.cdc.logical]\ndatabase = 'postgres'\nplugin = 'pgoutput'";
    start_with_site(&mut world, WEST, &format!("hosts = {hosts:?}\nsslmode = 'disable'\nfollows = true\n{bootstrap}"));
    await_following(&mut world, WEST).await;
    for sql in [
        "SELECT lsn::text FROM pg_create_logical_replication_slot('cdc', 'pgoutput')",
        "SELECT end_lsn::text FROM pg_replication_slot_advance('cdc', pg_current_wal_flush_lsn())",
    ] {
        let position = ask(&mut world, "east1", sql).await;
        make_worms(&mut world, "east1", 1).await;
        for name in WEST {
            await_answer(&mut world, name, SLOT, &position).await;
        }
    }

    let primary = cut_over(&mut world, 3).await;
    let generation = record(&mut world, &primary).await.generation;
    request(&mut world, &primary, SiteAction::Demote, generation).await;
    await_record(&mut world, &primary, |it| it.token.is_some()).await;
    run(world.member("east1"), "pg_ctl", &["promote"]);
    make_worms(&mut world, "east1", 1).await;
    await_record(&mut world, &primary, |it| it.token.is_none()).await;
    await_rows(&mut world, WEST, 4).await;

    let primary = cut_over(&mut world, 5).await;
    let jobs = (logged(&world, "cloned source="), logged(&world, "rewound source="));
    assert_eq!(jobs, (2, 0), "a member was cloned again or rewound\n{}", world.logs());

    run(world.member("east1"), "pg_ctl", &["promote"]);
    wait_while!(
        world.member(&primary).why().await.unwrap().findings.iter().all(|it| it.code != "source_is_primary"),
        SOON,
        "two primaries are not reported\n{}",
        world.logs()
    );
}

/// Returns the new primary once the source has received one more row from it, and so has `rows`.
async fn cut_over(world: &mut World, rows: i64) -> String {
    let leader = await_following(world, WEST).await;
    let source = world.member("east1");
    run(source, "pg_ctl", &["stop"]);
    let timeline = Timeline(control(source, "Latest checkpoint's TimeLineID").parse().unwrap());
    let checkpoint = control(source, "Latest checkpoint location").parse().unwrap();
    let promotion = record(world, leader).await.promotion(Token { timeline, checkpoint, reserved: timeline });
    world.member(leader).client().change_site(&promotion).await.unwrap();
    let primary = world.await_primary(EAST, SOON).await;

    let port = world.member(&primary).postgres_port;
    let source = world.member("east1");
    let conninfo =
        format!(r"host=127.0.0.1 port={port} user=replicator password=r:e\\\\p application_name=_pgha_site_source");
    let settings = format!("wal_level = logical\nprimary_slot_name = '_pgha_site'\nprimary_conninfo = '{conninfo}'\n");
    write_for_postgres(&source.dir.join("data/postgresql.auto.conf"), &settings);
    write_for_postgres(&source.dir.join("data/standby.signal"), "");
    start_server(source);
    world.await_sync(SOON).await;
    make_worms(world, &primary, 1).await;
    await_rows(world, &["east1", "west1", "west2"], rows).await;
    primary
}

async fn await_record(world: &mut World, name: &str, holds: fn(&SiteRecord) -> bool) {
    let begun = Instant::now();
    loop {
        let now = record(world, name).await;
        if holds(&now) {
            return;
        }
        assert!(now.why.is_none() && begun.elapsed() < 2 * SOON, "{name} has {now:?}\n{}", world.logs());
        tokio::time::sleep(PAUSE).await;
    }
}

/// A value that `pg_controldata` prints.
fn control(server: &MemberProcess, label: &str) -> String {
    let mut command = as_postgres(&postgres_bin().join("pg_controldata"));
    let output = command.arg(server.dir.join("data")).env("LC_ALL", "C").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().find_map(|line| line.strip_prefix(label)?.strip_prefix(':')).unwrap().trim().to_owned()
}
