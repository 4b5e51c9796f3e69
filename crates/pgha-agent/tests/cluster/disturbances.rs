//! Disturbances that were ridden out are reported afterwards.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::time::Duration;

use jiff::Timestamp;
use nix::{fcntl::OFlag, sys::stat::Mode};
use pgha_core::wire::rest::DisturbanceView;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{SOON, allow_failsafe, two_members};
use crate::world::{self, MemberProcess, World};

const LENGTH: Duration = Duration::from_secs(4);

/// Waits for the report of the disturbance that was in progress at `during`.
async fn await_report(world: &mut World, name: &str, during: Timestamp) -> DisturbanceView {
    let covers =
        |it: &DisturbanceView| (it.started.at..it.started.at + Duration::from_millis(it.duration_ms)).contains(&during);
    wait_for!(
        world.member(name).why().await.into_iter().flat_map(|status| status.disturbances).find(covers),
        SOON,
        "{name} reports no disturbance at {during}\n{}",
        world.logs()
    )
}

/// Lets a disturbance last, and returns its middle.
async fn last() -> Timestamp {
    let middle = Timestamp::now() + LENGTH / 2;
    tokio::time::sleep(LENGTH).await;
    middle
}

async fn counter(world: &mut World, name: &str, metric: &str, cause: &str) -> u64 {
    let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", world.member(name).rest_port)).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    let sample = format!("{metric}{{scope=\"test\",name=\"{name}\",cause=\"{cause}\"}} ");
    text.lines().find_map(|line| line.strip_prefix(&sample)).unwrap().parse().unwrap()
}

/// Creates the agent's temporary file as a full FIFO, and waits until a save blocks on it. Reading it ends the save.
async fn block_save(member: &MemberProcess) -> File {
    let (prepared, temporary) = (member.dir.join("run/fifo"), member.dir.join("run/disturbances.json.new"));
    nix::unistd::mkfifo(&prepared, Mode::S_IRWXU).unwrap();
    fs::set_permissions(&prepared, fs::Permissions::from_mode(0o666)).unwrap();
    let mut fifo =
        File::options().read(true).write(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(&prepared).unwrap();
    while fifo.write(&[0; 4096]).is_ok() {}
    wait_for!(fs::hard_link(&prepared, &temporary).ok(), SOON, "{} stays", temporary.display());
    let is_open = |pid: &i32| {
        let mut files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|path| path == temporary))
    };
    wait_while!(!member.processes().iter().any(is_open), SOON, "{} saves no disturbances", member.name);
    fifo
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_that_begins_during_a_save_is_reported() {
    if !world::is_possible() {
        return;
    }
    let (mut world, _, standby) = two_members().await;
    let mut fifo = block_save(world.member(&standby)).await;
    world.member(&standby).freeze_agent();
    let paused = last().await;
    while fifo.read(&mut [0; 4096]).is_ok() {}
    world.member(&standby).thaw_agent();
    assert_eq!(await_report(&mut world, &standby, paused).await.cause, "paused");
}

#[tokio::test(flavor = "multi_thread")]
async fn stalls_and_pauses_are_reported_and_outlive_the_agent() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    allow_failsafe(&mut world, &primary, &standby).await;
    world.stop_zookeeper();
    let stalled = last().await;
    world.continue_zookeeper();
    let stall = await_report(&mut world, &primary, stalled).await;
    assert_eq!((stall.cause.as_str(), stall.failsafe, stall.frozen_ms), ("zookeeper_unreachable", true, 0));
    assert!(stall.duration_ms >= 3000, "{stall:?}");
    assert!(counter(&mut world, &primary, "pgha_disturbances_total", &stall.cause).await >= 1);
    let total = counter(&mut world, &primary, "pgha_disturbance_milliseconds_total", &stall.cause).await;
    assert!(total >= stall.duration_ms, "{total}, {stall:?}");
    let on_standby = await_report(&mut world, &standby, stalled).await;

    world.member(&standby).freeze_agent();
    let paused = last().await;
    world.member(&standby).thaw_agent();
    assert_eq!(await_report(&mut world, &standby, paused).await.cause, "paused");

    // As systemd does when its watchdog expires.
    world.member(&standby).freeze_agent();
    let killed = last().await;
    world.member(&standby).kill_agent();
    world.member(&standby).start();
    assert_eq!(await_report(&mut world, &standby, killed).await.cause, "paused");
    assert_eq!(await_report(&mut world, &standby, stalled).await, on_standby);
    assert!(world.member(&primary).log().contains(&stall.text), "{}", world.logs());
}
