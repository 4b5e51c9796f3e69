//! The move in docs/guides/major-upgrade.md under load: from Debian 12 with PostgreSQL 15 to Debian 13 with 17.

use std::{fs, time::Duration};

use anyhow::{Result, ensure};
use pgha_lab::release::Debian;
use pgha_lab::workload::{Settings, Workload};

use crate::pooler::setup::WRITE_PORT;
use crate::sections::{Group, Section};
use crate::sites::health::await_result;
use crate::sites::layout::{Sites, query};

const OLD: &str = "db1";
const OLD_BALANCER: &str = "lb1";
const NEW: &str = "dr1";
const NEW_BALANCER: &str = "lb2";

const SECTIONS: &str = "[archive]\nkind = 'pgbackrest'\n[pooler]\n";
const STANDBY: &str = "[standby_cluster]\nsource = 'main.toml'\n";
/// Longer than any pause in writes.
const WAIT: Duration = Duration::from_secs(120);

const WORDS: &str = r#"
CREATE COLLATION german (locale = 'de_DE.UTF-8');
CREATE TABLE words (word text PRIMARY KEY);
INSERT INTO words SELECT initial || md5(n::text) FROM unnest('{a,ä,B,Ö,z,-,ß,я,中}'::text[]) initial, generate_series(1, 500) n;
CREATE INDEX words_german ON words (word COLLATE german);
CREATE INDEX words_icu ON words (word COLLATE "de-x-icu");
CREATE INDEX words_lower ON words (lower(word));
CREATE INDEX words_brin ON words USING brin (word)"#;

pub(crate) fn group() -> Group {
    let section = |name, check: fn(&Sites<'_>) -> Result<String>| {
        Section::new(name, move |site| check(&Sites::between(site, &[OLD, OLD_BALANCER], &[NEW, NEW_BALANCER])?))
    };
    Group::new(vec![
        section("install", install),
        section("standby-cluster", standby_cluster).after("install"),
        section("altered-locale", altered_locale).after("standby-cluster"),
        section("affected-index", affected_index).after("standby-cluster"),
        section("switchover", switchover).after("standby-cluster"),
        section("unpair", unpair).after("switchover"),
        section("major", major).after("unpair"),
    ])
    .on_hosts(&[OLD, OLD_BALANCER])
    .with_hosts_on(Debian::Trixie, &[NEW, NEW_BALANCER])
}

fn install(sites: &Sites<'_>) -> Result<String> {
    install_site(sites, "main", [OLD, OLD_BALANCER], SECTIONS)?;
    query(&sites.application(OLD_BALANCER, WRITE_PORT)?, WORDS)?;
    Ok(String::new())
}

fn standby_cluster(sites: &Sites<'_>) -> Result<String> {
    sites.host(NEW)?.offer_previous_postgres()?;
    sites.host(NEW_BALANCER)?.offer_previous_postgres()?;
    let output = install_site(sites, "dr", [NEW, NEW_BALANCER], &format!("{SECTIONS}{STANDBY}"))?;
    ensure!(output.contains("collations may differ"), "no warning:\n{output}");
    await_result(&sites.superuser(NEW)?, "SELECT count(*) FROM words", "4500")?;
    // Debian 13 has this name in a package of its own.
    sites.sql(NEW, "SELECT now() AT TIME ZONE 'US/Eastern'")?;
    sites.sql(NEW, "SHOW server_version")
}

fn install_site(sites: &Sites<'_>, name: &str, [member, balancer]: [&str; 2], sections: &str) -> Result<String> {
    let hosts: [(&str, &[&str]); 2] = [(member, &["postgres"]), (balancer, &["haproxy", "archive", "zookeeper"])];
    sites.write_inventory(name, &hosts, sections)?;
    let output = sites.apply(name, &["--yes"])?;
    define_german(sites, member, "de_DE")?;
    Ok(output)
}

/// Outside the locale archive, which the postmaster keeps mapped, so that each new session reads it.
fn define_german(sites: &Sites<'_>, host: &str, rules: &str) -> Result<()> {
    sites.host(host)?.run(&format!("localedef --no-archive -i {rules} -f UTF-8 de_DE.UTF-8"))?;
    Ok(())
}

fn altered_locale(sites: &Sites<'_>) -> Result<String> {
    define_german(sites, NEW, "sv_SE")?;
    let result = refused(sites, "another sort order", "words_german");
    define_german(sites, NEW, "de_DE")?;
    result
}

/// U+0264 has an uppercase letter only on Debian 13, which the fingerprints leave to amcheck.
fn affected_index(sites: &Sites<'_>) -> Result<String> {
    sites.sql(
        OLD,
        "CREATE TABLE sounds AS SELECT chr(612) || n AS sound FROM generate_series(1, 100) n; \
         CREATE INDEX sounds_upper ON sounds (upper(sound))",
    )?;
    let result = refused(sites, "amcheck fails", "sounds_upper");
    sites.sql(OLD, "DROP TABLE sounds")?;
    result
}

fn refused(sites: &Sites<'_>, cause: &str, index: &str) -> Result<String> {
    let run = sites.try_run("site switchover", "dr", &["--yes"])?;
    let is_precise = run.text.contains(cause) && run.text.contains(index) && !run.text.contains("words_icu");
    ensure!(run.code == Some(1) && is_precise, "not refused for {index} alone ({:?}):\n{}", run.code, run.text);
    let untouched = "SELECT NOT pg_is_in_recovery() AND to_regproc('pgha_check_index') IS NULL";
    ensure!(sites.sql(OLD, untouched)? == "t", "the refused switchover has changed {OLD}");
    Ok(format!("refused for {index}"))
}

/// There, back, and there again.
fn switchover(sites: &Sites<'_>) -> Result<String> {
    under_load(sites, || {
        for (site, primary) in [("dr", NEW), ("main", OLD), ("dr", NEW)] {
            let output = sites.run("site switchover", site, &["--yes"])?;
            ensure!(output.contains("cannot check public.words_brin"), "no remark on the BRIN index:\n{output}");
            require_current_versions(sites, primary)?;
        }
        Ok(())
    })
}

fn unpair(sites: &Sites<'_>) -> Result<String> {
    under_load(sites, || {
        sites.run("destroy", "main", &["--name", "main"])?;
        edit(sites, STANDBY, "")?;
        sites.apply("dr", &["--unpair", "--yes"])?;
        sites.apply("dr", &["--plan", "--check"]).map(drop)
    })
}

fn major(sites: &Sites<'_>) -> Result<String> {
    edit(sites, "postgres = 15", "postgres = 17")?;
    let note = under_load(sites, || sites.run("upgrade", "dr", &["--major", "--no-reserve", "--yes"]).map(drop))?;
    let state = sites.sql(NEW, "SELECT current_setting('server_version_num')::int / 10000, count(*) FROM words")?;
    ensure!(state == "17\n4500", "the version and the number of words are {state:?}");
    sites.host(NEW)?.run(
        "cd / && runuser -u postgres -- /usr/lib/postgresql/17/bin/pg_amcheck --all --install-missing --heapallindexed",
    )?;
    require_current_versions(sites, NEW)?;
    Ok(note)
}

fn edit(sites: &Sites<'_>, from: &str, to: &str) -> Result<()> {
    let path = sites.inventory("dr");
    Ok(fs::write(&path, fs::read_to_string(&path)?.replace(from, to))?)
}

fn require_current_versions(sites: &Sites<'_>, primary: &str) -> Result<()> {
    let stale = sites.sql(
        primary,
        "SELECT datname FROM pg_database WHERE datcollversion <> pg_database_collation_actual_version(oid) \
         UNION SELECT collname FROM pg_collation WHERE collversion <> pg_collation_actual_version(oid)",
    )?;
    ensure!(stale.is_empty(), "outdated collation versions on {primary}:\n{stale}");
    sites.sql(primary, "CREATE DATABASE from_template")?;
    sites.sql(primary, "DROP DATABASE from_template WITH (FORCE)").map(drop)
}

/// Clients write through the new site's pooler during `work`, and must lose no row.
fn under_load(sites: &Sites<'_>, work: impl FnOnce() -> Result<()>) -> Result<String> {
    let workload = Workload::start(Settings::beside_procedure(sites.application(NEW_BALANCER, WRITE_PORT)?, WAIT))?;
    workload.await_more(10, WAIT)?;
    work()?;
    workload.await_more(10, WAIT)?;
    let gap = workload.lap();
    let report = workload.finish()?;
    ensure!(report.holds(), "{report}");
    Ok(format!("0 of {} rows lost, longest write gap {gap:.2?}", report.acknowledged))
}
