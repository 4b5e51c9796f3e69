//! Each verb shows only the global flags that it uses, and accepts all of them.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

const ALL: &str = "plan check yes force rollback recreate accept-host-key sudo-password-file programs verbose json";

const SHOWN: [(&str, &str); 29] = [
    ("check", "rollback accept-host-key sudo-password-file programs json"),
    ("status", "accept-host-key sudo-password-file programs json"),
    ("validate", "json"),
    ("ctl", "accept-host-key sudo-password-file"),
    ("logs", "accept-host-key sudo-password-file json"),
    ("report", "accept-host-key sudo-password-file json"),
    ("restart", "plan check yes force accept-host-key sudo-password-file programs verbose json"),
    ("reboot", "plan check yes force accept-host-key sudo-password-file programs verbose json"),
    ("upgrade", ALL),
    ("remove", ALL),
    ("replace", ALL),
    ("destroy", "plan check force accept-host-key sudo-password-file programs verbose json"),
    ("rotate", ALL),
    ("reclaim", ALL),
    ("recover", ALL),
    ("restore", "plan check yes rollback accept-host-key sudo-password-file programs json"),
    ("site", "accept-host-key sudo-password-file json"),
    ("site status", "accept-host-key sudo-password-file json"),
    ("site switchover", "plan check yes force accept-host-key sudo-password-file programs json"),
    ("site promote", "plan check yes accept-host-key sudo-password-file json"),
    ("site rejoin", "plan check yes accept-host-key sudo-password-file json"),
    ("adopt", ALL),
    ("drill", "plan check yes force accept-host-key sudo-password-file programs json"),
    ("monitoring", "plan check json"),
    ("packages", "plan check json"),
    ("init", "plan accept-host-key sudo-password-file programs"),
    ("schema", ""),
    ("completions", ""),
    ("man", ""),
];

fn run(directory: &Path, arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
    command.args(arguments.split(' ')).current_dir(directory).output().unwrap()
}

fn printed(directory: &Path, arguments: &str) -> String {
    let output = run(directory, arguments);
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The global flags that `is_listed` finds, in the notation of [`SHOWN`].
fn flags(is_listed: impl Fn(&str) -> bool) -> String {
    ALL.split(' ').filter(|flag| is_listed(flag)).collect::<Vec<_>>().join(" ")
}

#[test]
fn help_man_pages_and_completions_show_the_flags_that_a_verb_uses() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    printed(directory, "man pages");
    fs::write(directory.join("completions"), printed(directory, "completions bash")).unwrap();
    assert_eq!(fs::read_dir(directory.join("pages")).unwrap().count(), 1 + SHOWN.len(), "list the new verb");
    for (verb, expected) in SHOWN {
        let help = printed(directory, &format!("{verb} --help"));
        // The texts mention flags too, but further to the right.
        let named =
            help.lines().filter_map(|line| line.get(4..)?.strip_prefix("  --").or(line.get(4..)?.strip_prefix(", --")));
        let named: Vec<&str> = named.filter_map(|rest| rest.split(' ').next()).collect();
        assert_eq!(flags(|flag| named.contains(&flag)), expected, "{verb} --help");

        let page = fs::read_to_string(directory.join(format!("pages/pgha-install-{}.1", verb.replace(' ', "-"))));
        let page = page.unwrap().replace(r"\-", "-");
        assert_eq!(flags(|flag| page.contains(&format!(r"\fB--{flag}\fR"))), expected, "man page of {verb}");

        let complete = format!(
            ". ./completions; COMP_WORDS=(pgha-install {verb} --); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
             _pgha__install pgha-install -- none; echo \"${{COMPREPLY[*]}}\""
        );
        let offered = Command::new("bash").args(["-c", &complete]).current_dir(directory).output().unwrap().stdout;
        let offered = String::from_utf8(offered).unwrap();
        let offered: Vec<&str> = offered.split_whitespace().filter_map(|word| word.strip_prefix("--")).collect();
        assert!(offered.contains(&"help"), "completions of {verb}: {offered:?}");
        assert_eq!(flags(|flag| offered.contains(&flag)), expected, "completions of {verb}");
    }
}

#[test]
fn flags_that_a_verb_does_not_show_are_accepted_and_keep_their_effect() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let unused = "-y --force --rollback --recreate --programs none";
    printed(directory, &format!("init --postgres 15 192.0.2.1 {unused}"));
    let list = printed(directory, &format!("packages inventory.toml {unused} --sudo-password-file none --json"));
    assert!(list.starts_with('{'), "{list}");
    assert_eq!(run(directory, "init --postgres 15 192.0.2.1 --plan --check").status.code(), Some(3));
    for arguments in ["site --json --force status none.toml", "site status none.toml --plan --json"] {
        let output = run(directory, arguments);
        assert!(String::from_utf8_lossy(&output.stdout).contains("none.toml"), "{arguments}: {output:?}");
    }
}
