//! Commands on hosts must work with the uutils of Ubuntu 26.04, version 0.8, as they do with GNU coreutils.

use std::fs;
use std::path::Path;

/// What uutils does differently in a line of shell code.
fn difference(line: &str) -> Option<&'static str> {
    let mut commands = line.split([';', '&', '|', '(', '`']).flat_map(|command| command.split("-exec "));
    commands.find_map(|command| {
        let words: Vec<&str> = command.split_whitespace().map(|word| word.trim_matches('"')).collect();
        match words.as_slice() {
            ["sync", file, ..] if file.starts_with(['/', '$', '{', '.']) || words.len() == 2 => {
                Some("`sync FILE` flushes all file systems: add -d")
            }
            ["chown", owner, ..] if owner.ends_with(':') => Some("`chown USER:` keeps the group"),
            ["cp", ..] if words.contains(&"--parents") => Some("`cp --parents` fails for a directory"),
            ["install", ..] if words.contains(&"-D") => Some("`install -D` does not follow symbolic links"),
            ["date", format, ..] if (1..=9).any(|width| format.contains(&format!("%{width}N"))) => {
                Some("`date` ignores the width of %N")
            }
            _ => None,
        }
    })
}

#[test]
fn no_command_depends_on_gnu_coreutils() {
    for line in ["a && sync \"$new\"", "chown \"$2:\" x", "cp -a --parents a b", "install -D a b", "$(date +%s%3N)"] {
        assert!(difference(line).is_some(), "{line}");
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pending =
        ["src", "templates", "../../units", "../pgha-postgres/src/config"].map(|it| root.join(it)).to_vec();
    let mut found = Vec::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let code = text.lines().map(str::trim).filter(|line| !line.starts_with('#') && !line.starts_with("//"));
        found.extend(code.filter_map(|line| Some(format!("{}: {line}: {}", path.display(), difference(line)?))));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
