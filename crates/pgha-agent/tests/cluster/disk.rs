//! A hung disk neither costs the leader lock nor prevents fencing.
//!
//! A pipe in the place of a file stands for the disk: whoever opens it waits until the test is at its other end.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::{SOON, count, make_worms, two_members};
use crate::place::give_to_postgres;
use crate::world::{self, World};

/// Longer than a lease lasts without a renewal, in the profile of these tests.
const LEASES: Duration = Duration::from_secs(8);

/// A file that hangs whoever opens it.
struct Hanging {
    path: PathBuf,
    /// What was there.
    aside: Option<PathBuf>,
}

impl Hanging {
    fn new(path: PathBuf) -> Self {
        let aside = path.exists().then(|| path.with_extension("aside"));
        if let Some(aside) = &aside {
            fs::rename(&path, aside).unwrap();
        }
        nix::unistd::mkfifo(&path, nix::sys::stat::Mode::from_bits_truncate(0o666)).unwrap();
        give_to_postgres(&path);
        Self { path, aside }
    }
}

impl Drop for Hanging {
    /// The disk answers again: with an end of the file, or with an error.
    fn drop(&mut self) {
        let pipe = self.path.with_extension("pipe");
        fs::rename(&self.path, &pipe).unwrap();
        if let Some(aside) = &self.aside {
            fs::rename(aside, &self.path).unwrap();
        }
        for way in [OpenOptions::new().read(true), OpenOptions::new().write(true)] {
            let _ = way.custom_flags(nix::libc::O_NONBLOCK).open(&pipe);
        }
        fs::remove_file(&pipe).unwrap();
    }
}

/// Fails where the primary does not serve on, for longer than a lease lasts.
async fn serves_on(world: &mut World, primary: &str) {
    let postmaster = world.member(primary).postmaster_of_processes();
    let begun = Instant::now();
    while begun.elapsed() < LEASES {
        let status = world.member(primary).probe("/primary").await;
        assert_eq!(status, Some(200), "after {:?}\n{}", begun.elapsed(), world.logs());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(world.member(primary).postmaster_of_processes(), postmaster, "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_renews_while_its_files_cannot_be_written() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 3).await;
    let dir = world.member(&primary).dir.clone();
    let files = ["data/pgha.sync.conf.new", "data/postgresql.conf.new", "state/past.json.new", "state/config.json.new"];
    let hanging: Vec<Hanging> = files.map(|file| Hanging::new(dir.join(file))).into_iter().collect();
    // All of them are to be written now: the standby is not waited for any more, and a setting is changed.
    let setting = serde_json::json!({"postgresql": {"parameters": {"work_mem": "5MB"}}});
    world.configure(&primary, setting).await;
    world.member(&standby).power_off();
    serves_on(&mut world, &primary).await;
    drop(hanging);
    world.await_async(&primary, SOON).await;
    wait_while!(show(&mut world, &primary, "work_mem").await != "5MB", SOON, "the setting was lost\n{}", world.logs());
    make_worms(&mut world, &primary, 1).await;
    world.member(&standby).start();
    world.await_standbys(&[&standby], SOON).await;
    assert_eq!(world.await_sync(SOON).await, standby);
    assert_eq!(count(&mut world, &primary).await, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_renews_while_its_data_directory_cannot_be_read() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 3).await;
    let dir = world.member(&primary).dir.clone();
    let hanging = Hanging::new(dir.join("data/postmaster.pid"));
    serves_on(&mut world, &primary).await;
    assert_eq!(world.await_sync(SOON).await, standby);
    drop(hanging);
    make_worms(&mut world, &primary, 1).await;
    assert_eq!(count(&mut world, &primary).await, 4);
    assert_eq!(world.await_primary(&[], SOON).await, primary);
}

/// Neither the agent nor the guard waits for the disk of a Postgres that it has to kill.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_is_fenced_in_time_while_its_data_directory_cannot_be_read() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    make_worms(&mut world, &primary, 1).await;
    let dir = world.member(&primary).dir.clone();
    let postmaster = world.member(&primary).postmaster();
    crate::stop_zookeeper_without_failsafe(&mut world, &primary).await;
    let hanging = Hanging::new(dir.join("data/postmaster.pid"));
    crate::await_fencing(&mut world, &primary, postmaster).await;
    drop(hanging);
    world.continue_zookeeper();
    let primary = world.await_primary(&[], SOON).await;
    let names: Vec<String> = world.members.iter().map(|member| member.name.clone()).collect();
    let others: Vec<&str> = names.iter().map(String::as_str).filter(|name| *name != primary).collect();
    world.await_standbys(&others, SOON).await;
    assert_eq!(count(&mut world, &primary).await, 1);
}

async fn show(world: &mut World, name: &str, setting: &str) -> String {
    let client = world.member(name).connect().await.unwrap();
    client.query_one(&format!("SHOW {setting}"), &[]).await.unwrap().get(0)
}
