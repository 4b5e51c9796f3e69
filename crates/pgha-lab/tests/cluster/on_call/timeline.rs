//! What has happened in the last hour, who did it, and the archive for a bug report.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{faults::CONVERGED, wait::until};
use serde_json::Value;

use crate::{
    defaults::scene,
    site::{Said, Site},
};

/// A value that no log and no report may have.
const SECRET: &str = "needle-7f3a";

fn logs(site: &Site<'_>, options: &[&str]) -> Result<Said> {
    site.run_plain(Path::new("logs"), &[&[&*site.inventory().to_string_lossy()], options].concat())
}

/// Whether each list of words is in one line, in this order.
fn has_in_order(text: &str, events: &[&[&str]]) -> bool {
    let mut lines = text.lines();
    events.iter().all(|words| lines.any(|line| words.iter().all(|word| line.contains(word))))
}

pub(super) fn last_hour(site: &Site<'_>) -> Result<String> {
    let cluster = scene::cluster(site)?;
    let before = cluster.await_complete(CONVERGED)?;
    cluster.write(&format!(
        "CREATE ROLE \"ada\u{1b}[2J\" PASSWORD '{SECRET}'; CREATE TABLE cards AS SELECT '{SECRET}' AS number; \
         INSERT INTO cards VALUES ('{SECRET}'); DROP ROLE \"ada\u{1b}[2J\"; DROP TABLE cards"
    ))?;
    let old = cluster.host(&before.primary)?;
    // journald syncs only every few minutes.
    old.run("journalctl --sync")?;
    old.power_off()?;
    let (new, _) = cluster.await_successor(&before.primary, CONVERGED)?;
    let partial = logs(site, &["--since", "5m"])?;
    let is_named = has_in_order(&partial.text, &[&["warning: ", old.name()]]);
    ensure!(partial.code == Some(4) && is_named && partial.text.contains(new), "{:?}:\n{}", partial.code, partial.text);
    old.power_on()?;
    cluster.await_complete(CONVERGED)?;

    let Said { code, text } = logs(site, &[])?;
    let host = |name: &str, service: &str| format!("Z {name} {service} ");
    let story: [&[&str]; 4] = [
        &[&host(old.name(), "postgres"), r#"DDL: CREATE ROLE "ada\u{1b}[2J" PASSWORD ?"#],
        &[&host(old.name(), "postgres"), "DDL: DROP TABLE cards"],
        &[&host(new, "postgres"), "selected new timeline"],
        &[&host(old.name(), "postgres"), "started streaming"],
    ];
    ensure!(code == Some(0) && has_in_order(&text, &story), "{code:?}:\n{text}");
    ensure!(!text.contains("connection authorized") && !text.contains('\u{1b}'), "routine or an escape:\n{text}");

    let everything = logs(site, &["--json", "--level", "info"])?.text;
    let entries: Vec<Value> = everything.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    for service in ["agent", "postgres", "zookeeper", "haproxy", "pgbouncer@write", "keepalived"] {
        ensure!(entries.iter().any(|entry| entry["service"] == service), "no line of {service}");
    }
    ensure!(!everything.contains(SECRET), "the logs have the secret");
    let filtered = logs(site, &["--host", old.name(), "--service", "postgres", "--grep", "drop table CARDS"])?.text;
    ensure!(filtered.lines().count() == 1, "filtered:\n{filtered}");

    // The first match is from the past, so the second is written when the installer follows.
    let options = ["--follow", "--grep", "table cards as"];
    let mut follower = site.lab.controller("timeout");
    follower.arg("60").arg(Site::programs().join("pgha-install")).arg("logs").arg(site.inventory()).args(options);
    let mut follower = follower.stdout(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(follower.stdout.take().context("no standard output")?).lines();
    lines.next().context("--follow has printed no past line")??;
    let create = "CREATE TABLE cards AS SELECT; DROP TABLE cards";
    cluster.write(create)?;
    let followed = lines.next().context("--follow has printed no new line")??;
    // It ends when it finds that its reader has left.
    drop(lines);
    cluster.write(create)?;
    ensure!(followed.contains(new) && follower.wait()?.success(), "--follow has printed {followed}");
    Ok(format!("{} of {} lines", text.lines().count(), entries.len()))
}

pub(super) fn who_did_it(site: &Site<'_>) -> Result<String> {
    let cluster = scene::cluster(site)?;
    let host = cluster.host(&cluster.await_complete(CONVERGED)?.other)?;
    host.run("id alice || useradd alice")?;
    site.extend("[cluster]\noperators = ['alice']\n[postgres.parameters]\nwork_mem = '6MB'")?;
    let mut installer = site.installer(&site.inventory(), &["--yes"])?;
    let output = installer.env("SUDO_USER", "bob").stdin(Stdio::null()).output()?;
    ensure!(output.status.success(), "{output:?}");
    let alice = |command: &str| host.run(&format!("runuser -u alice -- {command}"));
    alice("sudo -n /usr/local/bin/pghactl switchover --yes")?;
    cluster.await_complete(CONVERGED)?;

    let alice_at = format!("alice@{}", host.name());
    until("the requests", CONVERGED, || {
        let history = alice("/usr/local/bin/pghactl history")?;
        let requests: [&[&str]; 2] = [&["bob@", "postgres.parameters.work_mem"], &[&alice_at, "| ok ", "switchover"]];
        Ok(if has_in_order(&history, &requests) { Ok(()) } else { Err(history) })
    })?;
    let own = alice("sudo -n /usr/local/bin/pgha-agent logs")?;
    ensure!(own.contains("postgres[") && own.contains("pgha-agent["), "an operator reads:\n{own}");
    let some = alice("sudo -n /usr/local/bin/pgha-agent logs postgres --since -1d")?;
    ensure!(some.contains("postgres[") && !some.contains("pgha-agent["), "an operator reads:\n{some}");
    scene::restore(site)?;
    Ok(String::new())
}

/// It covers the agent's checks that are due once a minute.
pub(super) fn idle_log(site: &Site<'_>) -> Result<String> {
    let primary = scene::cluster(site)?.await_complete(CONVERGED)?.primary;
    // The poolers close the sessions of the installer's checks after a minute.
    thread::sleep(Duration::from_secs(135));
    let text = logs(site, &["--host", &primary, "--since", "65s", "--level", "info"])?.text;
    // The poolers' statistics remain, and whatever an overloaded host causes.
    let logins = text.lines().filter(|line| line.contains("connection authorized")).count();
    ensure!(logins == 0 && text.lines().count() <= 20, "an idle primary has logged:\n{text}");
    Ok(format!("{} lines in 65 s:\n{text}", text.lines().count()))
}

pub(super) fn report(site: &Site<'_>) -> Result<String> {
    let cluster = scene::cluster(site)?;
    let host = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    // Only the decision journals keep a former value.
    for value in [SECRET, "null"] {
        host.run(&format!("pghactl config set postgresql.parameters.app.key={value}"))?;
    }
    // As a hook could.
    let password = pgha_lab::cluster::secret(&site.secrets(), "rest_password")?;
    host.run(&format!("systemd-run --wait --unit=pgha-careless echo leaked {password}"))?;
    let directory = tempfile::tempdir()?;
    let archive = directory.path().join("report.tar.gz");
    let said = site.order("report", &["--output", &archive.to_string_lossy()])?;
    ensure!(said.code == Some(0), "{:?}:\n{}", said.code, said.text);
    let metadata = archive.metadata()?;
    ensure!(metadata.permissions().mode() & 0o777 == 0o600, "{metadata:?}");

    let tar = |mode: &str| {
        Ok::<_, anyhow::Error>(String::from_utf8(Command::new("tar").arg(mode).arg(&archive).output()?.stdout)?)
    };
    let (names, content) = (tar("-tf")?, tar("-xOf")?);
    for name in
        ["summary.txt", "inventory.toml", "logs.txt", "system.txt", "cluster.txt", "agent.toml", "journal.jsonl"]
    {
        ensure!(names.contains(name), "no {name} in:\n{names}");
    }
    for text in
        ["leaked (hidden)", "[[hosts]]", "| Leader ", "synchronous_mode", "\"turn\":", "[zookeeper]", "PRETTY_NAME"]
    {
        ensure!(content.contains(text), "the report lacks `{text}`");
    }
    let secrets: toml::Table = fs::read_to_string(site.secrets())?.parse()?;
    let values = secrets.iter().filter(|(key, _)| !key.ends_with("username")).filter_map(|(_, value)| value.as_str());
    // The others are lists and counters.
    for value in values.filter(|value| value.len() >= 16).chain([SECRET, "PRIVATE KEY", "SCRAM-SHA-256$"]) {
        let found = content.lines().find(|line| line.contains(value));
        ensure!(found.is_none(), "the report has a secret: {found:?}");
    }
    Ok(format!("{} kB", metadata.len() / 1000))
}
