//! Two clusters with one ZooKeeper: a standby cluster follows its source, and the sites change their roles.

use std::fs;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::wire::rest::SwitchoverBody;
use pgha_core::wire::{Generation, MemberRole, Mode, SiteAction, SiteRecord, SiteRequest};

use super::archive::{CURRENT_SEGMENT, hang_recovery};
use super::quarantine::await_discarded;
use super::{SOON, count, make_worms, nothing_lost, settle, under_load};
use crate::place::{as_postgres, give_to_postgres};
use crate::server::{postgres_bin, postgres_version};
use crate::topology::{ask, await_answer};
use crate::world::{self, MemberProcess, PASSWORD, World};

/// The members of the first site, and of the second.
pub(super) const EAST: &[&str] = &["east1", "east2"];
pub(super) const WEST: &[&str] = &["west1", "west2"];
pub(super) const PAUSE: Duration = Duration::from_millis(50);

#[tokio::test(flavor = "multi_thread")]
async fn a_site_switchover_loses_nothing_and_needs_no_rewind() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_sites(EAST, WEST).await;
    let clones = logged(&world, "cloned source=");
    let writer = under_load(&mut world, "east1", |_| ()).await;
    for (from, to) in [(EAST, WEST), (WEST, EAST)] {
        let before = record(&mut world, from[0]).await;
        let primary = switch(&mut world, from, to).await;
        let after = record(&mut world, &primary).await;
        assert_eq!((after.mode, after.generation), (Mode::Primary, after.parity.generation_after(before.generation)));
        let timeline = world.member(&primary).why().await.unwrap().timeline.unwrap();
        assert_eq!(after.parity.timeline_from(timeline), timeline, "the timeline ID is one of the other site's");

        let late = SiteRequest { action: SiteAction::Demote, generation: before.generation, force: false, token: None };
        let answer = world.member(&primary).client().change_site(&late).await;
        assert!(answer.is_err(), "a request for a past generation was accepted: {answer:?}");
    }
    nothing_lost(&mut world, writer, "two site switchovers").await;
    let primary = world.await_primary(WEST, SOON).await;
    let rows = count(&mut world, &primary).await;
    await_rows(&mut world, &[EAST, WEST].concat(), rows).await;
    let jobs = (logged(&world, "cloned source="), logged(&world, "rewound source="));
    assert_eq!(jobs, (clones, 0), "a member was cloned or rewound\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_returns_after_a_promotion_is_fenced_until_it_rejoins() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_sites(EAST, &["west1"]).await;
    world.member("west1").power_off();
    make_worms(&mut world, "east1", 7).await;
    await_rows(&mut world, EAST, 17).await;
    for name in EAST.iter().rev() {
        world.member(name).power_off();
    }
    world.member("west1").start();
    world.await_reason("west1", "awaiting_source", SOON).await;
    settle().await;
    assert_eq!(world.primary().await, None, "a standby cluster has promoted itself\n{}", world.logs());

    let known = record(&mut world, "west1").await;
    let generation = known.parity.generation_after(known.generation);
    request(&mut world, "west1", SiteAction::Promote, generation).await;
    world.await_primary(EAST, SOON).await;
    make_worms(&mut world, "west1", 2).await;

    for name in EAST {
        world.member(name).start();
    }
    let leader = await_leader(&mut world, EAST, "site_fenced").await;
    settle().await;
    await_rows(&mut world, &[leader], 17).await;
    assert_eq!(logged(&world, "rewound source="), 0, "a fenced site was rewound\n{}", world.logs());

    request(&mut world, leader, SiteAction::Rejoin, generation).await;
    await_following(&mut world, EAST).await;
    await_rows(&mut world, EAST, 12).await;
    await_discarded(&mut world, leader, 7).await;

    let primary = switch(&mut world, &["west1"], EAST).await;
    make_worms(&mut world, &primary, 1).await;
    await_rows(&mut world, &["east1", "east2", "west1"], 13).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_hangs_keeps_no_restarted_site_from_its_promotion() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_sites(&["east1"], &["west1"]).await;
    let segment = ask(&mut world, "east1", CURRENT_SEGMENT).await;
    for name in ["west1", "east1"] {
        world.member(name).power_off();
    }
    world.member("west1").start();
    world.await_reason("west1", "awaiting_source", SOON).await;
    let archive = world.archive().with_file_name("archive-west");
    hang_recovery(&mut world, &archive, &segment, &["west1"]).await;

    let known = record(&mut world, "west1").await;
    request(&mut world, "west1", SiteAction::Promote, known.parity.generation_after(known.generation)).await;
    world.await_primary(&["east1"], 3 * SOON).await;
    assert_eq!(count(&mut world, "west1").await, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_site_that_is_ahead_of_the_new_source_rewinds() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_sites(EAST, WEST).await;
    let clones = logged(&world, "cloned source=");
    world.configure("east1", serde_json::json!({"synchronous_mode": false})).await;
    world.await_async("east1", SOON).await;
    settle().await;
    let sender = "SELECT active_pid::text FROM pg_replication_slots WHERE slot_name = 'east2'";
    kill(Pid::from_raw(ask(&mut world, "east1", sender).await.parse().unwrap()), Signal::SIGSTOP).unwrap();
    make_worms(&mut world, "east1", 7).await;
    await_rows(&mut world, WEST, 17).await;
    world.member("east1").power_off();
    assert_eq!(world.await_primary(&["east1"], SOON).await, "east2");
    assert_eq!(count(&mut world, "east2").await, 10, "the standby site is not ahead");

    make_worms(&mut world, "east2", 2).await;
    await_rows(&mut world, WEST, 12).await;
    let leader = await_following(&mut world, WEST).await;
    await_discarded(&mut world, leader, 7).await;
    assert_eq!(logged(&world, "cloned source="), clones, "a member was cloned\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_leader_without_zookeeper_keeps_its_role_until_another_may_have_the_lock() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_sites(&["east1"], &["west1"]).await;
    world.configure("west1", serde_json::json!({"pause": true})).await;
    wait_while!(world.member("west1").status().await.is_none_or(|it| !it.pause), SOON, "no pause\n{}", world.logs());
    world.stop_zookeeper();
    let mut status;
    wait_while!(
        {
            status = world.member("west1").status().await.unwrap();
            status.dcs_last_seen.is_some()
        },
        SOON,
        "it reaches ZooKeeper\n{}",
        world.logs()
    );
    assert_eq!((status.role, status.pause), (MemberRole::StandbyLeader, true), "{}", world.logs());
    wait_while!(world.member("west1").probe("/standby-leader").await != Some(503), SOON, "it leads\n{}", world.logs());
    world.continue_zookeeper();
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_keeps_running_while_the_standby_leader_restarts_its_agent_and_moves() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_sites(&["east1"], WEST).await;
    let postmasters = |world: &World| world.members.iter().map(MemberProcess::postmaster).collect::<Vec<_>>();
    let before = postmasters(&world);
    let leader = await_following(&mut world, WEST).await;
    world.member(leader).kill_agent();
    make_worms(&mut world, "east1", 1).await;
    await_rows(&mut world, WEST, 11).await;
    world.member(leader).start();

    let leader = await_following(&mut world, WEST).await;
    let candidate = *WEST.iter().find(|name| **name != leader).unwrap();
    let body = SwitchoverBody {
        leader: Some(leader.try_into().unwrap()),
        candidate: Some(candidate.try_into().unwrap()),
        scheduled_at: None,
        force: false,
    };
    let answer = world.member(leader).client().switchover(&body).await;
    assert!(answer.as_ref().is_ok_and(|answer| answer.status == 200), "{answer:?}\n{}", world.logs());
    world.await_reason(candidate, "standby_leading", SOON).await;
    assert_eq!(await_following(&mut world, WEST).await, candidate);
    let senders = "SELECT string_agg(application_name, ',') FROM pg_stat_replication";
    await_answer(&mut world, "east1", senders, &format!("_pgha_site_{candidate}")).await;
    make_worms(&mut world, "east1", 1).await;
    await_rows(&mut world, WEST, 12).await;
    assert_eq!(postmasters(&world), before, "PostgreSQL was restarted\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_cluster_follows_the_failover_of_a_foreign_source() {
    if !world::is_possible() {
        return;
    }
    let mut world = foreign_source(WEST).await;
    make_worms(&mut world, "east1", 1).await;
    await_rows(&mut world, &[EAST, WEST].concat(), 11).await;
    let clones = logged(&world, "cloned source=");

    world.member("east1").power_off();
    run(world.member("east2"), "pg_ctl", &["promote"]);
    make_worms(&mut world, "east2", 2).await;
    await_rows(&mut world, WEST, 13).await;
    let leader = await_following(&mut world, WEST).await;

    world.member("east2").power_off();
    let known = record(&mut world, leader).await;
    request(&mut world, leader, SiteAction::Promote, known.parity.generation_after(known.generation)).await;
    let primary = world.await_primary(EAST, SOON).await;
    world.await_sync(SOON).await;
    make_worms(&mut world, &primary, 1).await;
    await_rows(&mut world, WEST, 14).await;
    assert_eq!(logged(&world, "cloned source="), clones, "a member was cloned\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_leader_without_its_agent_loses_the_slot_to_its_successor() {
    if !world::is_possible() {
        return;
    }
    for is_paired in [false, true] {
        let mut world = if is_paired { two_sites(&["east1"], WEST).await } else { foreign_source(WEST).await };
        let former = await_following(&mut world, WEST).await;
        let successor = *WEST.iter().find(|name| **name != former).unwrap();
        world.member(former).kill_agent();
        let holder = "SELECT application_name FROM pg_stat_replication JOIN pg_replication_slots ON active_pid = pid \
                      WHERE slot_name = '_pgha_site'";
        await_answer(&mut world, "east1", holder, &format!("_pgha_site_{successor}")).await;
        make_worms(&mut world, "east1", 1).await;
        await_rows(&mut world, &[successor], 11).await;
    }
}

/// Before PostgreSQL 18 there is no such timeout, and an operator drops the slot instead.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_slot_that_a_foreign_source_gives_up_is_recreated_once() {
    if !world::is_possible() {
        return;
    }
    let mut world = foreign_source(&["west1"]).await;
    world.member("west1").stop();
    let source = world.member("east1").connect().await.unwrap();
    let execute = async |sql: &str| source.batch_execute(sql).await.unwrap();
    if postgres_version().has_idle_slot_timeout() {
        execute("ALTER SYSTEM SET idle_replication_slot_timeout = '1s'").await;
        execute("SELECT pg_reload_conf()").await;
        settle().await;
        execute("CHECKPOINT").await;
        await_answer(&mut world, "east1", "SELECT invalidation_reason FROM pg_replication_slots", "idle_timeout").await;
    } else {
        execute("SELECT pg_drop_replication_slot('_pgha_site')").await;
    }
    let created = logged(&world, "created the replication slot");
    make_worms(&mut world, "east1", 1).await;
    world.member("west1").start();
    await_rows(&mut world, &["west1"], 11).await;
    settle().await;
    assert_eq!(logged(&world, "created the replication slot"), created + 1, "{}", world.logs());
}

/// [`EAST`] runs without agents, and every server has ten rows.
async fn foreign_source(west: &[&'static str]) -> World {
    let mut world = World::new();
    start_foreign_servers(&mut world).await;
    make_worms(&mut world, "east1", 10).await;
    add_standby_cluster(&mut world, west);
    // The standby first: the order must not matter.
    let hosts = addresses(&mut world, &["east2", "east1"], |member| member.postgres_port);
    start_with_site(&mut world, west, &format!("hosts = {hosts:?}\nsslmode = 'disable'"));
    await_following(&mut world, west).await;
    await_rows(&mut world, west, 10).await;
    world
}

/// The first member of `east` is the primary, and every member has ten rows.
async fn two_sites(east: &[&'static str], west: &[&'static str]) -> World {
    let mut world = World::new();
    for name in east {
        world.add(name);
    }
    add_standby_cluster(&mut world, west);
    let [to_east, to_west] =
        [east, west].map(|site| format!("agents = {:?}", addresses(&mut world, site, |member| member.rest_port)));
    start_with_site(&mut world, &east[..1], &to_west);
    world.await_primary(&[], SOON).await;
    make_worms(&mut world, east[0], 5).await;
    start_with_site(&mut world, &east[1..], &to_west);
    for standby in &east[1..] {
        world.await_heir(east[0], standby, SOON).await;
    }
    start_with_site(&mut world, west, &to_east);
    await_following(&mut world, west).await;
    make_worms(&mut world, east[0], 5).await;
    await_rows(&mut world, &[east, west].concat(), 10).await;
    world
}

/// Adds members with their own cluster name and archive.
pub(super) fn add_standby_cluster(world: &mut World, members: &[&str]) {
    let archive = world.archive().with_file_name("archive-west");
    fs::create_dir(&archive).unwrap();
    give_to_postgres(&archive);
    for name in members {
        world.add_as(name, name, "[bootstrap]\norigin = 'source'");
        world.member(name).edit(|text| {
            text.replace("cluster = \"test\"", "cluster = \"west\"").replace("/archive\"", "/archive-west\"")
        });
    }
}

pub(super) fn addresses(world: &mut World, members: &[&str], port: fn(&MemberProcess) -> u16) -> Vec<String> {
    members.iter().map(|name| format!("127.0.0.1:{}", port(world.member(name)))).collect()
}

pub(super) fn start_with_site(world: &mut World, members: &[&str], keys: &str) {
    for name in members {
        world.member(name).edit(|text| format!("{text}\n[site]\n{keys}\n"));
        world.member(name).start();
    }
}

/// A primary and its standby without agents, in the directories of [`EAST`].
pub(super) async fn start_foreign_servers(world: &mut World) {
    for name in EAST {
        world.add(name);
    }
    let primary = world.member("east1");
    run(primary, "initdb", &["--auth=trust", "--data-checksums", "--locale=C.UTF-8", "--no-sync"]);
    start_server(primary);
    let roles = format!(
        r"ALTER ROLE postgres PASSWORD '{PASSWORD}';
          CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'r:e\p';
          CREATE ROLE pgha_rewind LOGIN PASSWORD 'rw';
          GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),
              pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO pgha_rewind"
    );
    let client = primary.connect().await.unwrap();
    client.batch_execute(&roles).await.unwrap();
    if postgres_version().has_login_triggers() {
        client.batch_execute("GRANT SET ON PARAMETER event_triggers TO pgha_rewind").await.unwrap();
    }
    let source = format!("--dbname=host=127.0.0.1 port={}", primary.postgres_port);
    let standby = world.member("east2");
    run(standby, "pg_basebackup", &[&source, "--checkpoint=fast", "--write-recovery-conf", "--no-sync"]);
    start_server(standby);
}

pub(super) fn start_server(server: &MemberProcess) {
    let dir = server.dir.display();
    let options = format!("-h 127.0.0.1 -p {} -k {dir}/run -N 40 -c wal_keep_size=256MB", server.postgres_port);
    run(server, "pg_ctl", &["start", "--log", &format!("{dir}/state/postgres.log"), "--options", &options]);
}

/// Runs a program of PostgreSQL on the server's data directory.
pub(super) fn run(server: &MemberProcess, program: &str, arguments: &[&str]) {
    let mut command = as_postgres(&postgres_bin().join(program));
    let output = command.arg("--pgdata").arg(server.dir.join("data")).args(arguments).output().unwrap();
    assert!(output.status.success(), "{program} on {}: {output:?}", server.name);
}

pub(super) async fn record(world: &mut World, name: &str) -> SiteRecord {
    let report = world.member(name).client().site().await.unwrap();
    report.record.unwrap_or_else(|| panic!("{name} has no site record\n{}", world.logs()))
}

pub(super) async fn request(world: &mut World, name: &str, action: SiteAction, generation: Generation) {
    let answer =
        world.member(name).client().change_site(&SiteRequest { action, generation, force: false, token: None }).await;
    assert!(answer.is_ok(), "{action:?} on {name}: {answer:?}\n{}", world.logs());
}

/// A site switchover. Returns the new primary when both sites are healthy again.
async fn switch(world: &mut World, from: &[&'static str], to: &[&'static str]) -> String {
    let asked = *from.last().unwrap();
    let generation = record(world, asked).await.generation;
    request(world, asked, SiteAction::Demote, generation).await;
    let begun = Instant::now();
    loop {
        let now = record(world, asked).await;
        if now.mode == Mode::Standby && now.generation > generation && now.token.is_none() {
            break;
        }
        assert!(now.why.is_none() && begun.elapsed() < 2 * SOON, "{asked} has {now:?}\n{}", world.logs());
        tokio::time::sleep(PAUSE).await;
    }
    let primary = world.await_primary(from, SOON).await;
    for standby in to.iter().filter(|name| **name != primary) {
        world.await_heir(&primary, standby, SOON).await;
    }
    await_following(world, from).await;
    primary
}

/// Waits until a member of the site has this reason. None may accept writes meanwhile.
async fn await_leader(world: &mut World, site: &[&'static str], code: &str) -> &'static str {
    let begun = Instant::now();
    loop {
        for name in site {
            let in_recovery = ask(world, name, "SELECT pg_is_in_recovery()::text").await;
            assert_ne!(in_recovery, "false", "{name} accepts writes\n{}", world.logs());
            if world.member(name).why().await.is_some_and(|why| why.code == code) {
                return name;
            }
        }
        assert!(begun.elapsed() < 2 * SOON, "none of {site:?} is {code}\n{}", world.logs());
        tokio::time::sleep(PAUSE).await;
    }
}

/// Waits for a healthy standby leader, from which the other members stream.
pub(super) async fn await_following(world: &mut World, site: &[&'static str]) -> &'static str {
    let leader = await_leader(world, site, "standby_leading").await;
    let port = world.member(leader).postgres_port.to_string();
    for name in site.iter().copied().filter(|name| *name != leader) {
        world.await_standbys(&[name], SOON).await;
        await_answer(world, name, "SELECT sender_port::text FROM pg_stat_wal_receiver", &port).await;
    }
    for (path, status) in [("/standby-leader", 200), ("/primary", 503)] {
        let answer = world.member(leader).probe(path).await;
        assert_eq!(answer, Some(status), "{path} on {leader}\n{}", world.logs());
    }
    leader
}

pub(super) async fn await_rows(world: &mut World, members: &[&str], rows: i64) {
    for name in members {
        await_answer(world, name, "SELECT count(*)::text FROM worms", &rows.to_string()).await;
    }
}

/// How often the agents have logged a text.
pub(super) fn logged(world: &World, text: &str) -> usize {
    world.members.iter().map(|member| member.log().matches(text).count()).sum()
}
