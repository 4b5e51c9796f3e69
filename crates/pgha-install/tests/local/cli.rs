//! The program itself: exit codes, and that nothing is left behind where nothing was done.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on says where")]

use std::path::Path;
use std::process::{Command, Output};

const INVENTORY: &str = "[ssh]\nuser = \"nobody\"\nkey = \"/nowhere/key\"\nport = 1\nknown_hosts = \"/nowhere/known_hosts\"\n\
                         [[hosts]]\nname = \"a\"\naddress = \"127.0.0.1\"\nroles = [\"postgres\", \"zookeeper\", \"archive\"]\n";

fn run(directory: &Path, inventory: &str, arguments: &[&str]) -> Output {
    std::fs::write(directory.join("cluster.toml"), inventory).unwrap();
    Command::new(env!("CARGO_BIN_EXE_pgha-install"))
        .arg("cluster.toml")
        .args(arguments)
        .current_dir(directory)
        .output()
        .unwrap()
}

/// A directory with the programs to install. Any ELF program will do where no host is reached.
fn programs() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    for name in ["pgha-agent", "pgha-guard", "pghactl"] {
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_pgha-install"), directory.path().join(name)).unwrap();
    }
    directory
}

fn left_behind(directory: &Path) -> Vec<String> {
    let mut names: Vec<String> =
        std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_bad_inventory_is_status_2() {
    let directory = tempfile::tempdir().unwrap();
    let output = run(directory.path(), &INVENTORY.replace("user =", "usr ="), &[]);
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("unknown key `usr`") && said.contains("cluster.toml:2:1"), "{said}");
    assert_eq!(left_behind(directory.path()), ["cluster.toml"]);
}

#[test]
fn a_missing_program_is_status_2_and_names_the_flag() {
    let (directory, programs) = (tempfile::tempdir().unwrap(), programs());
    let missing = programs.path().join("pgha-guard");
    std::fs::remove_file(&missing).unwrap();
    let output = run(directory.path(), INVENTORY, &["--programs", programs.path().to_str().unwrap()]);
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains(&format!("cannot read {}", missing.display())) && said.contains("--programs"), "{said}");
}

#[test]
fn an_unreachable_host_is_status_1_and_leaves_its_log_alone() {
    let (directory, programs) = (tempfile::tempdir().unwrap(), programs());
    let output = run(directory.path(), INVENTORY, &["--programs", programs.path().to_str().unwrap()]);
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("a: connect: cannot connect to 127.0.0.1 port 1"), "{said}");
    assert!(said.contains("try: "), "{said}");
    assert_eq!(left_behind(directory.path()), [".gitignore", "cluster.log", "cluster.toml"]);
    let output =
        run(directory.path(), INVENTORY, &["--programs", programs.path().to_str().unwrap(), "--plan", "--json"]);
    let events = String::from_utf8(output.stdout).unwrap();
    let events: Vec<serde_json::Value> = events.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let words: Vec<&str> = events.iter().map(|event| event["event"].as_str().unwrap()).collect();
    assert_eq!((words[0], words[words.len() - 1]), ("started", "failed"), "{words:?}");
}

#[test]
fn check_needs_plan() {
    let directory = tempfile::tempdir().unwrap();
    let output = run(directory.path(), INVENTORY, &["--check"]);
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn the_plan_of_a_workflow_lists_its_steps_and_writes_nothing() {
    let (directory, programs) = (tempfile::tempdir().unwrap(), programs());
    std::fs::write(directory.path().join("cluster.toml"), INVENTORY).unwrap();
    let plan = |flags: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
        command.args(["rotate", "cluster.toml", "--plan", "--programs"]).arg(programs.path()).args(flags);
        let output = command.current_dir(directory.path()).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "the host is unreachable");
        String::from_utf8(output.stdout).unwrap()
    };
    let text = plan(&["--announce"]);
    let steps = "Steps of `rotate --announce`:\n  1. bring the hosts up to date\n  2. distribute the new CA\n";
    assert!(text.starts_with(steps), "{text}");
    let event = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["event"].as_str().unwrap().to_owned();
    let text = plan(&["--passwords", "--json"]);
    let events: Vec<String> = text.lines().map(event).filter(|event| event != "remark").collect();
    assert_eq!(events, ["started", "workflow_planned", "connecting", "failed"]);
    assert_eq!(left_behind(directory.path()), ["cluster.toml"]);
}

#[test]
fn a_malformed_restore_is_status_2_and_reaches_no_host() {
    let (directory, programs) = (tempfile::tempdir().unwrap(), programs());
    let balancer = "[[hosts]]\nname = \"lb\"\naddress = \"127.0.0.2\"\nroles = [\"haproxy\"]\n";
    let inventory = format!("{INVENTORY}cluster_address = \"192.0.2.1\"\n{balancer}cluster_address = \"192.0.2.2\"\n");
    std::fs::write(directory.path().join("cluster.toml"), inventory).unwrap();
    for (arguments, message) in [
        (&[][..], "--latest"),
        (&["--time", "2027-01-31 12:34:56"], "has no time zone"),
        (&["--time", "yesterday"], "is not a time"),
        (&["--xid", "x"], "is not a transaction ID"),
        (&["--latest", "--xid", "7"], "cannot be used with"),
        (&["--latest", "--exclusive"], "cannot be used with"),
        (&["--latest", "--copy", "a", "--in-place"], "cannot be used with"),
        (&["--test", "--copy", "a"], "cannot be used with"),
        (&["--before-drop"], "--database"),
        (&["--before-drop", "--database", "a", "--table", "t"], "cannot be used with"),
        (&["--latest", "--as", "b"], "--database"),
        (&["--latest", "--replace"], "--table"),
        (&["--latest", "--database", "a", "--as", "postgres"], "is a built-in database"),
        (&["--latest", "--database", ""], "1 to 63 bytes"),
        (&["--latest", "--copy", "b"], "the inventory has no host b"),
        (&["--latest", "--host", "lb"], "lb is not a member"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
        command.args(["restore", "cluster.toml", "--programs"]).arg(programs.path()).args(arguments);
        let output = command.current_dir(directory.path()).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {errors}");
        assert!(errors.contains(message), "{arguments:?}: {errors}");
    }
    assert_eq!(left_behind(directory.path()), ["cluster.toml"]);
}

#[test]
fn reclaim_writes_nothing_without_a_host() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("cluster.toml"), INVENTORY).unwrap();
    for (arguments, status, message) in [
        (&[][..], 1, "a: read the credentials: cannot connect"),
        (&["--offline", "--reissue"], 1, "a: read the credentials: cannot connect"),
        (&["--offline"], 2, "--reissue"),
        (&["--from", "b"], 2, "the inventory has no host b"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
        command.args(["reclaim", "cluster.toml"]).args(arguments);
        let output = command.current_dir(directory.path()).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(status) && errors.contains(message), "{arguments:?}: {errors}");
    }
    assert_eq!(left_behind(directory.path()), [".gitignore", "cluster.log", "cluster.toml"]);
}

#[test]
fn site_commands_need_no_binaries_and_refuse_an_unreachable_site() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("cluster.toml"), INVENTORY).unwrap();
    for (verb, status, last) in
        [("status", 4, "site_status"), ("switchover", 1, "failed"), ("promote", 1, "failed"), ("rejoin", 1, "failed")]
    {
        let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
        command.args(["site", verb, "cluster.toml", "--plan", "--json", "--programs", "/nowhere"]);
        let output = command.current_dir(directory.path()).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let event: serde_json::Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
        assert_eq!((output.status.code(), event["event"].as_str()), (Some(status), Some(last)), "{text}");
        assert!(text.contains("no agent of"), "{text}");
    }
    assert_eq!(left_behind(directory.path()), ["cluster.toml"]);
}
