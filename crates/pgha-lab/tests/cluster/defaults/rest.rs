//! What is readable without a credential, in git, and in the logs.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{cluster::DATABASES, faults::CONVERGED, http, wait::until};

use super::scene;
use crate::sections::Section;
use crate::site::{Site, feed};

const TIMEOUT: Duration = Duration::from_secs(10);
const NEEDLE: &str = "4111-needle";

pub(super) fn sections() -> Vec<Section> {
    vec![Section::new("credentials", credentials), Section::new("git", git), Section::new("log-values", log_values)]
}

fn monitoring(site: &Site<'_>) -> Result<String> {
    let into = site.file("prometheus");
    let said = site.order("monitoring", &["--into", &into.to_string_lossy()])?;
    ensure!(said.code == Some(0), "{}", said.text);
    Ok(fs::read_to_string(into.join("main/agents.password"))?)
}

fn credentials(site: &Site<'_>) -> Result<String> {
    let cluster = scene::cluster(site)?;
    let members = cluster.await_complete(CONVERGED)?;
    let (primary, other) = (cluster.host(&members.primary)?, cluster.host(&members.other)?);
    primary.run(&format!("pghactl config set postgresql.parameters.app.jwt_secret={NEEDLE}"))?;
    let anonymous = |port: u16, path: &str| http::get((primary.address(), port).into(), path, TIMEOUT);
    let check = anonymous(8008, "/primary")?;
    ensure!(check.status == 200 && check.body.is_empty(), "{check:?}");

    let login = format!("user = monitoring:{}", monitoring(site)?);
    let curl = "curl --silent --insecure --max-time 20 --write-out ' %{http_code}' --config -";
    for path in ["/config", "/patroni", "/cluster", "/metrics", "/pgha", "/pgha/backups", "/ui", "/ui/status"] {
        let refused = anonymous(8008, path)?;
        ensure!(refused.status == 401, "{path}: {refused:?}");
        let read = feed(&other, &format!("{curl} https://{}:8008{path}", primary.address()), &login)?.text;
        ensure!(read.ends_with(" 200") && !read.contains(NEEDLE), "{path}: {read}");
    }
    for path in ["/", "/metrics"] {
        let read = feed(&other, &format!("{curl} https://{}:7000{path}", primary.address()), "")?.text;
        ensure!(read.ends_with(" 401") || read.ends_with(" 403"), "HAProxy's {path}: {read}");
    }
    let words = format!("timeout 2 openssl s_client -quiet -connect {}:2281", primary.address());
    let answer = feed(&other, &words, "srvr\n")?.text;
    ensure!(!answer.contains("Mode:"), "ZooKeeper answers without a certificate: {answer}");

    let unprivileged = |arguments: &str| other.run(&format!("runuser -u nobody -- pghactl {arguments} 2>&1"));
    for command in ["list", "why", "version"] {
        let (shown, as_root) = (unprivileged(command)?, other.run(&format!("pghactl {command} 2>&1"))?);
        let names = DATABASES.into_iter().filter(|name| shown.contains(name) == as_root.contains(name));
        ensure!(names.count() == 3 && !shown.contains(" answered GET"), "pghactl {command}:\n{shown}");
    }
    let shown = unprivileged("config show")?;
    ensure!(shown.contains("(hidden)") && !shown.contains(NEEDLE), "{shown}");
    ensure!(other.run("pghactl config show")?.contains(NEEDLE), "root does not see the parameter");
    primary.run("pghactl config set postgresql.parameters.app.jwt_secret=null")?;
    Ok("a status code without a credential, and no secret with the read-only one".to_owned())
}

fn git(site: &Site<'_>) -> Result<String> {
    let mut needles = vec!["PRIVATE KEY".to_owned(), monitoring(site)?];
    let secrets: toml::Table = toml::from_str(&fs::read_to_string(site.secrets())?)?;
    let passwords = secrets.iter().filter(|(key, _)| key.ends_with("_password") || key.ends_with("_secret"));
    needles.extend(passwords.filter_map(|(_, value)| value.as_str().map(str::to_owned)));
    let (repository, directory) = (tempfile::tempdir()?, site.file(""));
    let mut git = std::process::Command::new("sh");
    git.args(["-c", "git init -q && git add -A && git ls-files"]).current_dir(&directory);
    let output = git.env("GIT_DIR", repository.path()).env("GIT_WORK_TREE", &directory).output()?;
    let staged = String::from_utf8(output.stdout)?;
    ensure!(staged.contains(".toml"), "git staged no inventory: {}", String::from_utf8_lossy(&output.stderr));
    for name in staged.lines() {
        let bytes = fs::read(directory.join(name)).with_context(|| format!("reading {name}"))?;
        let text = String::from_utf8_lossy(&bytes);
        ensure!(!needles.iter().any(|needle| text.contains(needle)), "git stages {name}");
    }
    Ok(format!("{} files staged, none with a password or key", staged.lines().count()))
}

fn log_values(site: &Site<'_>) -> Result<String> {
    let cluster = scene::cluster(site)?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    cluster.write(&format!("SELECT pg_sleep(1.1), '{NEEDLE}'"))?;
    let twice = format!("CREATE TEMP TABLE cards (n text UNIQUE); INSERT INTO cards VALUES ('{NEEDLE}'), ('{NEEDLE}')");
    ensure!(cluster.write(&twice).is_err() && cluster.write(&format!("SELECT '{NEEDLE}'::int")).is_err());
    let journal = "journalctl --output=cat --unit='pgha-*' --unit=haproxy";
    let log = until("the errors in the journal", TIMEOUT, || {
        let log = primary.run(journal)?;
        let has_both = log.contains("cards_n_key") && log.contains("SQLSTATE 22P02");
        Ok(if has_both { Ok(log) } else { Err(primary.journal("pgha-postgres", 10)?) })
    })?;
    let leaks: Vec<&str> = log.lines().filter(|line| line.contains(NEEDLE)).collect();
    ensure!(leaks.is_empty(), "{}", leaks.join("\n"));
    let slow = cluster.write(
        "BEGIN; CREATE EXTENSION IF NOT EXISTS pg_stat_statements; \
         DO $$ BEGIN PERFORM FROM pg_stat_statements WHERE max_exec_time > 1000 AND query = 'SELECT pg_sleep($1), $2'; \
         ASSERT FOUND; END $$; ROLLBACK",
    );
    slow.context("pg_stat_statements lacks the slow query")?;
    Ok("the errors are logged without their values, and the slow query is found".to_owned())
}
