//! A test process that is killed leaves no processes and no files behind.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::world::{self, MemberProcess};
use crate::{SOON, one_member};

/// Set for the copy of the test that is killed.
const VICTIM: &str = "PGHA_TEST_VICTIM";

/// Starts a cluster, prints its directory and its processes, and waits to be killed.
async fn run_victim() {
    let mut world = one_member().await;
    // Stopped processes do not notice that their postmaster is gone.
    world.member("one").freeze_postgres();
    let mut pids = world.member("one").processes();
    pids.push(world.zookeeper_pid());
    eprintln!("{VICTIM}{}", serde_json::json!([world.archive(), pids]));
    std::io::stdin().read_line(&mut String::new()).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_test_leaves_nothing_behind() {
    if !world::is_possible() {
        return;
    }
    if std::env::var_os(VICTIM).is_some() {
        return run_victim().await;
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "cleanup::a_killed_test_leaves_nothing_behind", "--nocapture"]).env(VICTIM, "1");
    let mut victim = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(victim.stderr.take().unwrap()).lines().map_while(Result::ok);
    let report = lines.inspect(|line| eprintln!("{line}")).find_map(|line| Some(line.strip_prefix(VICTIM)?.to_owned()));
    victim.kill().unwrap();
    victim.wait().unwrap();

    let (directory, mut pids): (String, Vec<i32>) = serde_json::from_str(&report.expect("a running cluster")).unwrap();
    assert!(pids.len() > 4, "agent, guard, postmaster, its children and ZooKeeper: {pids:?}");
    wait_while!(
        {
            pids.retain(|pid| MemberProcess::is_running(Some(*pid)));
            !pids.is_empty() || Path::new(&directory).exists()
        },
        SOON,
        "left behind: {directory} or {pids:?}"
    );
}
