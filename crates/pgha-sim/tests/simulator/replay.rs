//! Replaying a journal gives the same decisions and detects tampering. Released formats stay readable.

#![expect(clippy::expect_used, reason = "a test that cannot go on says why")]

use std::path::{Path, PathBuf};
use std::process::Command;

use pgha_member::journal::Line;
use pgha_sim::history::journals;
use pgha_sim::replay::{Summary, replay};
use pgha_sim::scenario::Scenario;
use serde_json::Value;

/// A history with many faults: every member leads and follows, and agents are restarted.
const SEED: u64 = 11;

const NOTICE: &str = "decisions in format 1 are shown but not re-evaluated";

/// The journal of one member.
fn journal(seed: u64) -> Vec<u8> {
    journals(Scenario::of(seed)).into_values().next().expect("a member")
}

fn write(dir: &Path, name: &str, text: &[u8]) -> PathBuf {
    let path = dir.join(name);
    std::fs::write(&path, text).expect("a file");
    path
}

/// The summary and the story.
fn told(paths: &[PathBuf]) -> (Summary, String) {
    let mut story = Vec::new();
    let summary = replay(paths, false, &mut story).expect("journals that can be read");
    (summary, String::from_utf8(story).expect("text"))
}

/// Replaces the first.
fn tampered(journal: &[u8], what: &str, by: &str) -> Vec<u8> {
    let text = std::str::from_utf8(journal).expect("text");
    assert!(text.contains(what), "no {what}");
    text.replacen(what, by, 1).into_bytes()
}

/// Exit code, stdout and stderr of `pgha-sim replay`.
fn run_replay(flags: &[&str], paths: &[PathBuf]) -> (Option<i32>, String, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_pgha-sim")).arg("replay").args(flags).args(paths).output();
    let output = output.expect("a program that runs");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// A file that a released version wrote. Never regenerate one: a test that fails on it shows a compatibility break.
fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}

fn fixture_text(name: &str) -> String {
    std::fs::read_to_string(fixture(name)).expect("a fixture")
}

fn count_turns(journal: &str) -> u64 {
    journal.lines().filter(|line| line.starts_with("{\"turn\":")).count() as u64
}

/// The lines of starts and turns, without marks and summary.
fn timestamped(story: &str) -> Vec<&str> {
    story.lines().filter(|line| line.starts_with(|first: char| first.is_ascii_digit())).collect()
}

/// Whether every recorded field still has its value. Fields may be added.
fn preserves(current: &Value, recorded: &Value) -> bool {
    match (current, recorded) {
        (Value::Object(current), Value::Object(recorded)) => {
            recorded.iter().all(|(key, recorded)| current.get(key).is_some_and(|current| preserves(current, recorded)))
        }
        (Value::Array(current), Value::Array(recorded)) => {
            current.len() == recorded.len() && current.iter().zip(recorded).all(|(a, b)| preserves(a, b))
        }
        _ => current == recorded,
    }
}

#[test]
fn what_was_decided_in_a_history_is_decided_again() {
    for seed in SEED..SEED + 3 {
        let dir = tempfile::tempdir().expect("a directory");
        let journals = journals(Scenario::of(seed));
        let paths: Vec<_> = journals.iter().map(|(name, text)| write(dir.path(), name.as_str(), text)).collect();
        let (summary, story) = told(&paths);
        assert!(summary.agrees(), "seed {seed}: {summary}");
        assert!(summary.turns > 500, "seed {seed}: {summary}");
        assert!(story.contains("leading: running as the primary with a valid lease  > renew {\"version\":"));
    }
}

#[test]
fn a_run_goes_on_in_the_next_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = journal(SEED);
    // A head, and two lines for each turn.
    let lines: Vec<&[u8]> = journal.split_inclusive(|byte| *byte == b'\n').collect();
    let first = write(dir.path(), "1", &lines[..7].concat());
    let wrong = tampered(lines[7], "\"prepared\":false", "\"prepared\":true");
    let second = write(dir.path(), "2", &[lines[0], &wrong].concat());
    let (summary, story) = told(&[first.clone(), second.clone()]);
    assert_eq!((summary.turns, summary.misremembered), (4, 1), "{story}");
    assert!(story.contains("prepared is false, was true"), "{story}");
    assert_eq!(told(&[second, first]).0.misremembered, 0);
}

#[test]
fn a_journal_that_was_tampered_with_is_found() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = journal(SEED);
    for (what, by) in [
        ("\"code\":\"following\"", "\"code\":\"leading\""),
        ("\"actions\":[]", "\"actions\":[\"fence\"]"),
        ("\"request\":null", "\"request\":\"shutdown\""),
    ] {
        let (summary, story) = told(&[write(dir.path(), "tampered", &tampered(&journal, what, by))]);
        assert_eq!(summary.otherwise, 1, "{what}: {summary}");
        assert!(story.contains("\n  OTHERWISE  today "), "{story}");
    }
}

#[test]
fn what_is_read_and_written_otherwise_is_found() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = journal(SEED);
    let of = |what: &str, by: &str| told(&[write(dir.path(), "tampered", &tampered(&journal, what, by))]);
    let (summary, story) = of("\"znodes\":{\"leader\":{\"data\":\"db", "\"znodes\":{\"leader\":{\"data\":\"other");
    assert_eq!((summary.misread, summary.strayed), (1, 0), "{story}");
    assert!(story.contains("\n  ZNODES     today cluster.leader.name is "), "{story}");
    let (summary, story) = of(
        "\"effect\":{\"write\":{\"steps\":[{\"",
        "\"effect\":{\"write\":{\"steps\":[{\"delete\":{\"znode\":\"sync\"}},{\"",
    );
    assert_eq!((summary.misread, summary.strayed), (0, 1), "{story}");
    assert!(story.contains("\n  ASTRAY     today "), "{story}");
}

#[test]
fn exit_codes_and_places() {
    let dir = tempfile::tempdir().expect("a directory");
    let run = |path: &Path| run_replay(&["--quiet"], &[path.to_owned()]);
    let journal = journal(SEED);
    let (code, said, _) = run(&write(dir.path(), "good", &journal));
    assert_eq!(code, Some(0), "{said}");
    assert!(
        said.starts_with("files 1, ") && said.ends_with(" torn 0: today all is decided and done the same\n"),
        "{said}"
    );

    let (code, said, _) = run(&write(dir.path(), "torn", &journal[..journal.len() - 1]));
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains(" torn 1: today all is"), "{said}");

    let (code, said, _) =
        run(&write(dir.path(), "other", &tampered(&journal, "\"actions\":[]", "\"actions\":[\"exit\"]")));
    assert_eq!(code, Some(1), "{said}");
    assert!(
        said.ends_with(
            ": today 1 are decided otherwise, 0 leave another memory, 0 read znodes otherwise, 0 go otherwise\n"
        ),
        "{said}"
    );

    let bad = write(dir.path(), "bad", &tampered(&journal, "{\"turn\":{\"number\":", "{\"turn\":{\"number\":x"));
    let (code, _, said) = run(&bad);
    assert_eq!(code, Some(2), "{said}");
    assert_eq!(said, format!("pgha-sim: {}:2:19: expected value\n", bad.display()));

    let (code, _, said) = run(&dir.path().join("nowhere"));
    assert_eq!(code, Some(2), "{said}");
}

#[test]
fn format_1_is_shown_as_its_release_showed_it() {
    let names = ["format1/db1.jsonl", "format1/db2.jsonl"];
    let turns = count_turns(&names.map(fixture_text).concat());
    let summary = format!("files 2, turns {turns}, lost 0, torn 0: {NOTICE}\n");
    let story = fixture_text("format1/story.txt");
    assert_eq!(run_replay(&[], &names.map(fixture)), (Some(0), story + &summary, String::new()));
    assert_eq!(run_replay(&["--quiet"], &names.map(fixture)), (Some(0), summary, String::new()));
}

/// Agreement with the recorded decisions is not asserted: the rules may change, the format may not.
#[test]
fn format_4_is_read_without_loss_and_re_evaluated() {
    for name in ["format4/db1.jsonl", "format4/db2.jsonl"] {
        let text = fixture_text(name);
        for (line, recorded) in pgha_member::journal::lines(text.as_bytes()).zip(text.lines()) {
            let (number, line) = line.expect("a readable line");
            let current = match line {
                Line::Head(head) => head.render(),
                Line::Turn(turn) => turn.render(),
                Line::Course(course) => course.render(),
                Line::Format1(_) => panic!("{name}:{number} is not in format 1"),
            };
            let [current, recorded] =
                [&current[..], recorded.as_bytes()].map(|line| serde_json::from_slice::<Value>(line).expect("JSON"));
            assert!(preserves(&current, &recorded), "{name}:{number} is now read as {current}");
        }
        let (summary, story) = told(&[fixture(name)]);
        assert_eq!((summary.turns, summary.format1_turns), (count_turns(&text), 0), "{story}");
    }
}

#[test]
fn a_released_agent_is_not_expected_to_have_read_the_keys_of_newer_members() {
    let released = fixture_text("format4/db1.jsonl");
    let mixed = released
        .replace(r#"{\"conn_url\""#, r#"{\"pgha_knows_restore\":true,\"pgha_logical_slots\":[\"cdc\"],\"conn_url\""#);
    assert_ne!(mixed, released);
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("db1.jsonl");
    std::fs::write(&path, mixed).expect("a file");
    let (summary, story) = told(&[path]);
    assert_eq!(summary.misread, 0, "{story}");
}

#[test]
fn formats_can_be_mixed_in_a_directory_and_in_a_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let (old, new) = (fixture_text("format1/db1.jsonl"), journal(SEED));
    let (old_path, new_path) = (fixture("format1/db1.jsonl"), write(dir.path(), "new", &new));
    let ((_, old_story), (new_summary, new_story)) =
        (told(std::slice::from_ref(&old_path)), told(std::slice::from_ref(&new_path)));
    let old_turns = count_turns(&old);

    let upgraded = write(dir.path(), "upgraded", &[old.as_bytes(), &new].concat());
    let downgraded = write(dir.path(), "downgraded", &[&new, old.as_bytes()].concat());
    for (paths, story) in [
        (vec![old_path, new_path], format!("{old_story}{new_story}")),
        (vec![upgraded], format!("{old_story}{new_story}")),
        (vec![downgraded], format!("{new_story}{old_story}")),
    ] {
        let summary = format!(
            "files {}, turns {}, lost 0, torn 0: {NOTICE} ({old_turns} turns); \
             in the rest, today all is decided and done the same\n",
            paths.len(),
            old_turns + new_summary.turns
        );
        assert_eq!(run_replay(&[], &paths), (Some(0), story + &summary, String::new()));
    }

    let different = tampered(&new, "\"actions\":[]", "\"actions\":[\"exit\"]");
    let (code, stdout, _) = run_replay(&[], &[write(dir.path(), "different", &[old.as_bytes(), &different].concat())]);
    assert_eq!(code, Some(1));
    assert!(stdout.contains("in the rest, today 1 are decided otherwise"), "{stdout}");
}

#[test]
fn a_rotated_format_1_file_continues_the_run() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = fixture_text("format1/db1.jsonl");
    let lines: Vec<_> = text.split_inclusive('\n').collect();
    let first = write(dir.path(), "1", lines[..2].concat().as_bytes());
    let second = write(dir.path(), "2", [lines[0], &lines[2..].concat()].concat().as_bytes());
    assert_eq!(told(&[first, second]).1, told(&[fixture("format1/db1.jsonl")]).1);
}

#[test]
fn lost_turns_and_a_truncated_line_are_reported_in_format_1() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = fixture_text("format1/db1.jsonl");
    let journal = tampered(text.as_bytes(), "{\"turn\":{", "{\"turn\":{\"lost\":3,");
    let path = write(dir.path(), "truncated", &journal[..journal.len() - 100]);
    let (code, stdout, _) = run_replay(&[], std::slice::from_ref(&path));
    assert_eq!(code, Some(0), "{stdout}");
    assert_eq!(stdout.lines().nth(1), Some("  LOST       3 turns"));
    let (path, turns) = (path.display(), count_turns(&text) - 1);
    let end = format!("  the last line of {path} is torn\nfiles 1, turns {turns}, lost 3, torn 1: {NOTICE}\n");
    assert!(stdout.ends_with(&end), "{stdout}");
}

#[test]
fn garbage_and_unsupported_formats_are_reported_with_file_and_line() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = fixture_text("format1/db1.jsonl");
    let (_, story) = told(&[fixture("format1/db1.jsonl")]);
    for (garbage, error) in [
        ("\0\0\0", "1: expected value"),
        (r#"{"turn":{"number":1}}"#, "20: missing field `at`"),
        (r#"{"course":{"number":1,"steps":[]}}"#, "9: unknown variant `course`, expected `head` or `turn`"),
        (
            r#"{"head":{"format":5,"new":1}}"#,
            "19: journal format 5 is not supported; this version reads formats 1 and 4",
        ),
    ] {
        let path = write(dir.path(), "bad", format!("{text}{garbage}\n").as_bytes());
        let stderr = format!("pgha-sim: {}:{}:{error}\n", path.display(), text.lines().count() + 1);
        for flags in [&[][..], &["--merge"]] {
            assert_eq!(run_replay(flags, std::slice::from_ref(&path)), (Some(2), story.clone(), stderr.clone()));
        }
    }

    let path = write(dir.path(), "headless", text.split_once('\n').expect("a head").1.as_bytes());
    let stderr = format!("pgha-sim: {}:1:1: a journal must begin with a `head` line\n", path.display());
    assert_eq!(run_replay(&[], &[path]), (Some(2), String::new(), stderr));
}

#[test]
fn members_are_merged_in_time_order_across_formats() {
    let paths = ["format1/db1.jsonl", "format4/db1.jsonl", "format1/db2.jsonl", "format4/db2.jsonl"].map(fixture);
    let (code, by_file, _) = run_replay(&[], &paths);
    let (merged_code, merged, _) = run_replay(&["--merge"], &paths);
    let mut expected = timestamped(&by_file);
    expected.sort_by_key(|line| line.split(' ').next().map(str::to_owned));
    assert_ne!(expected, timestamped(&by_file));
    assert_eq!(timestamped(&merged), expected);
    assert_eq!((merged_code, merged.lines().last()), (code, by_file.lines().last()));
    assert_eq!(merged.matches(NOTICE).count(), 1);
    assert_eq!(run_replay(&["--merge", "--quiet"], &paths), run_replay(&["--quiet"], &paths));
}

#[test]
fn merging_keeps_marks_with_their_turn_and_a_run_in_order_when_the_clock_is_set_back() {
    let dir = tempfile::tempdir().expect("a directory");
    let write_journal = |member: &str, turns: &[(u32, u32)]| {
        let started = "2026-01-01T00:00:00Z";
        let head =
            serde_json::json!({"head": {"format": 1, "pgha": "0.1.0", "started": started, "settings": {"me": member}}});
        let turns = turns.iter().zip(1..).map(|((second, lost), number)| {
            serde_json::json!({"turn": {
                "number": number, "at": format!("2026-01-01T00:00:{second:02}Z"), "lost": lost,
                "code": "code", "text": "text", "actions": [], "memory": {}, "observation": {},
            }})
        });
        let text: String = std::iter::once(head).chain(turns).map(|line| format!("{line}\n")).collect();
        write(dir.path(), member, text.as_bytes())
    };
    let paths = [write_journal("db1", &[(10, 0), (5, 0), (30, 2)]), write_journal("db2", &[(7, 0), (20, 0)])];
    let (_, merged, _) = run_replay(&["--merge"], &paths);
    assert_eq!(
        merged.lines().skip(2).take(6).collect::<Vec<_>>(),
        [
            "2026-01-01T00:00:07.000Z  db2  1  code: text",
            "2026-01-01T00:00:10.000Z  db1  1  code: text",
            "2026-01-01T00:00:05.000Z  db1  2  code: text",
            "2026-01-01T00:00:20.000Z  db2  2  code: text",
            "  LOST       2 turns",
            "2026-01-01T00:00:30.000Z  db1  3  code: text",
        ]
    );
}
