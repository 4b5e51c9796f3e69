//! Types the transcripts of the quickstart and of the PITR guide, and checks that the programs print what the pages show.
//!
//! The prompt `$` is the control node, and `db1$` a host. Only words are compared, because numbers, times and the choice of a
//! standby differ between runs.

use std::{env, fs, process::Stdio, thread, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{Host, cluster::DATABASES, quickstart::VIRTUAL_IP, quote, release, wait::until};

use crate::applications::guide::blocks;
use crate::sections::{Group, Section, print};
use crate::site::Site;

const QUICKSTART: &str = include_str!("../../../../docs/quickstart.md");
const PITR: &str = include_str!("../../../../docs/guides/pitr.md");

/// Members have the addresses `.11` to `.13` of this network in the manual.
const EXAMPLE_NETWORK: &str = "192.0.2.";
const CONFIRMATION: &str = "Continue? Type yes:";
/// Keeps the variables of the control node's shell between commands.
const VARIABLES: &str = "variables.sh";

pub(crate) fn group() -> Group {
    Group::new(vec![
        Section::new("init-version", init_version),
        Section::new("quickstart", |site| follow(site, QUICKSTART)),
        Section::new("pitr-guide", |site| follow(site, PITR)).after("quickstart"),
    ])
    .on_hosts(&DATABASES)
}

/// Without `--postgres`, `init` chooses the version that the hosts ship.
fn init_version(site: &Site<'_>) -> Result<String> {
    let printed = on_control_node(site, &adapt(site, "pgha-install init --plan --ssh-user admin 192.0.2.11")?, false)?;
    let version = release::current().postgres();
    let expected = [format!("\npostgres = {version}\n"), format!("PostgreSQL {version}, which is available on db1")];
    ensure!(expected.iter().all(|text| printed.contains(text)), "{printed}");
    Ok(format!("PostgreSQL {version}"))
}

/// A command of a transcript, and the lines below it.
struct Command {
    /// Empty for the control node.
    host: &'static str,
    line: &'static str,
    shown: Vec<&'static str>,
}

fn transcript(page: &'static str) -> Result<Vec<Command>> {
    let mut commands = Vec::<Command>::new();
    for text in blocks(page, "console").flat_map(str::lines) {
        match text.split_once("$ ").filter(|(host, _)| host.is_empty() || DATABASES.contains(host)) {
            Some((host, line)) => commands.push(Command { host, line, shown: Vec::new() }),
            None => commands.last_mut().context("a transcript begins without a command")?.shown.push(text),
        }
    }
    ensure!(!commands.is_empty(), "the page has no transcript");
    Ok(commands)
}

/// Both pages end with all rows of the quickstart's table.
fn follow(site: &Site<'_>, page: &'static str) -> Result<String> {
    let commands = transcript(page)?;
    for Command { host, line, shown } in &commands {
        // pgBackRest records the end of a backup to the second, and a recovery target must come after it.
        if line.contains("now()") {
            thread::sleep(Duration::from_secs(2));
        }
        let printed = if host.is_empty() {
            on_control_node(site, &adapt(site, line)?, shown.contains(&CONFIRMATION))?
        } else {
            on_host(&site.lab.host(host)?, line)?
        };
        // The pages are updated from this.
        print(&format!("{host}$ {line}\n{printed}"));
        let missing = missing(shown, &printed);
        ensure!(missing.is_empty(), "`{line}` does not print {missing:#?}, but:\n{printed}");
    }
    let rows = on_control_node(site, r#"psql "$DB" -Atc 'SELECT count(*) FROM orders'"#, false)?;
    ensure!(rows.trim() == "1000", "the table has {rows} rows");
    Ok(format!("{} commands", commands.len()))
}

/// Substitutes the lab's addresses, login and PostgreSQL version.
fn adapt(site: &Site<'_>, line: &str) -> Result<String> {
    let (key, known_hosts) = (site.lab.identity(), site.lab.known_hosts());
    let login = format!("--ssh-user ops --ssh-key {} --ssh-known-hosts {}", key.display(), known_hosts.display());
    let version = format!("--postgres {}", release::current().postgres());
    let mut line = line.replace("--ssh-user admin", &login).replace("--postgres 15", &version);
    line = line.replace(&format!("{EXAMPLE_NETWORK}100"), &VIRTUAL_IP.to_string());
    for (name, number) in DATABASES.iter().zip(11..) {
        line = line.replace(&format!("{EXAMPLE_NETWORK}{number}"), &site.lab.host(name)?.address().to_string());
    }
    ensure!(!line.contains(EXAMPLE_NETWORK), "`{line}` has an address that is not in the lab");
    Ok(line)
}

/// As the quickstart says, `pghactl why` may report ZooKeeper's slow start for a minute. No other finding is waited out.
fn on_host(host: &Host, line: &str) -> Result<String> {
    Ok(until("the end of zookeeper_slow", Duration::from_secs(75), || {
        let printed = host.run(&format!("{line} 2>&1"))?;
        Ok(if line == "pghactl why" && has_only_zookeeper_slow(&printed) { Err(printed) } else { Ok(printed) })
    })?)
}

fn has_only_zookeeper_slow(printed: &str) -> bool {
    let mut findings = printed.lines().filter(|line| line.starts_with('!')).peekable();
    findings.peek().is_some() && findings.all(|line| line.contains("(zookeeper_slow"))
}

/// With `confirms`, the command's input is a terminal, on which `yes` is typed. Its output is a pipe, so it has no progress bars.
fn on_control_node(site: &Site<'_>, line: &str, confirms: bool) -> Result<String> {
    let line = if confirms {
        let piped = quote(&format!("set -o pipefail; {line} 2>&1 | cat"));
        format!("echo yes | SHELL=/bin/bash script --quiet --return --command {piped} /dev/null")
    } else {
        line.to_owned()
    };
    fs::File::options().create(true).append(true).open(site.file(VARIABLES))?;
    let script = format!("exec 2>&1; set -ae; . ./{VARIABLES}\n{line}\nexport -p > {VARIABLES}");
    let path = format!("{}:{}", Site::programs().display(), env::var("PATH")?);
    let mut shell = site.lab.controller("bash");
    let output =
        shell.args(["-c", &script]).env("PATH", path).current_dir(site.file(".")).stdin(Stdio::null()).output()?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "`{line}` has failed with {}:\n{printed}", output.status);
    Ok(printed)
}

/// The shown lines with which no printed line begins.
fn missing<'a>(shown: &[&'a str], printed: &str) -> Vec<&'a str> {
    fn words(line: &str) -> Vec<&str> {
        let is_word = |it: &&str| it.contains(char::is_alphabetic) && !it.contains(char::is_numeric);
        line.split_whitespace().filter(is_word).collect()
    }
    let is_printed = |line: &str| printed.lines().any(|other| words(other).starts_with(&words(line)));
    shown.iter().copied().filter(|line| !words(line).is_empty() && !is_printed(line)).collect()
}

#[test]
fn a_changed_word_is_noticed_and_a_changed_number_is_not() {
    let printed = "verified: db2 is the primary, with 2 standbys (0.3 s)\n";
    assert!(missing(&["...", "verified: db1 is the primary, with 3 standbys"], printed).is_empty());
    assert_eq!(missing(&["verified: db2 is the leader"], printed).len(), 1);
}

#[test]
fn no_other_finding_is_waited_out() {
    let slow = "! db1: ZooKeeper took more than 500ms to respond (zookeeper_slow, for 21 s)\n  hint: check the disk\n";
    assert!(has_only_zookeeper_slow(slow));
    assert!(!has_only_zookeeper_slow(&format!("{slow}! db1: WAL archiving fails (archive_failing, for 2 s)\n")));
    assert!(!has_only_zookeeper_slow("Cluster main is healthy\n"));
}
