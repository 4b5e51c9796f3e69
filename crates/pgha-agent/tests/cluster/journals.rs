//! Replays the journals of real agents after each test, and checks that the state machine makes the same decisions.

use std::path::Path;

use pgha_sim::replay::replay;

/// Takes all turns again that the journal of this member has.
pub(crate) fn take_again(state_dir: &Path) {
    let Ok(files) = std::fs::read_dir(state_dir.join("journal")) else { return };
    let mut paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    paths.sort();
    let mut story = Vec::new();
    let summary = replay(&paths, false, &mut story).unwrap();
    assert!(summary.turns > 0, "{paths:?}");
    // Each difference with the turn before it.
    let story = String::from_utf8(story).unwrap();
    let lines: Vec<_> = story.lines().collect();
    let is_told = |pair: &[&str]| ["OTHERWISE", "MEMORY", "ZNODES", "ASTRAY"].iter().any(|mark| pair[1].contains(mark));
    let differences: Vec<_> = lines.windows(2).filter(|pair| is_told(pair)).flatten().copied().collect();
    assert!(summary.agrees(), "{}: {summary}\n{}", state_dir.display(), differences.join("\n"));
}
