//! Runs `units/lib/lost-check` with files in place of the other members, and a `systemctl` that prints its arguments.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::Path;
use std::process::Command;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../units/lib/lost-check");

/// Whether db1 stops its services if it has the record `own`, and the others answer with `theirs`.
fn stops(directory: &Path, own: Option<&str>, theirs: &str) -> bool {
    let config =
        "name=db1 urls=u list=own marker=marker units=agent\ncurl() { cat theirs; }\nsystemctl() { echo \"$@\"; }\n";
    for (name, text) in [("config", config), ("theirs", theirs)].into_iter().chain(own.map(|text| ("own", text))) {
        fs::write(directory.join(name), text).unwrap();
    }
    let output = Command::new("sh").args([SCRIPT, "once", "./config"]).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout == b"stop --no-block agent\n"
}

#[test]
fn an_unreadable_record_is_not_a_missing_one() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("own")).unwrap();
    assert!(!stops(directory.path(), None, "1 db1 a\n"));
    fs::remove_dir(directory.path().join("own")).unwrap();
    assert!(stops(directory.path(), None, "1 db1 a\n1 db1 a\n"));
}

#[test]
fn a_host_stops_permanently_on_a_record_of_its_loss_that_it_lacks() {
    let directory = tempfile::tempdir().unwrap();
    assert!(!stops(directory.path(), None, ""));
    assert!(!stops(directory.path(), None, "1 db11 a\n1 db2 db1\n"));
    assert!(!stops(directory.path(), Some("1 db1 a\n"), "1 db1 a\n"), "it was added again");
    assert!(stops(directory.path(), Some("1 db1 a\n"), "1 db1 a\n2 db1 a\n"));
    assert!(stops(directory.path(), None, ""), "the survivors are unreachable at the next boot");
}
