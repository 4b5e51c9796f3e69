//! db3 is a delayed standby, and db2 has parameters of its own.

use std::{fs, thread, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::Host;
use pgha_lab::cluster::{BALANCER, DATABASES};
use pgha_lab::faults::CONVERGED;
use pgha_lab::wait::until;

use crate::sections::{Group, Section};
use crate::site::{Site, feed};

const GUIDE: &str = include_str!("../../../../../docs/guides/pitr.md");
const DELAYED: &str = "db3";
const DELAY: &str = "delay = \"1h\"";
/// A file in the data directory, which a rewind or a clone would remove.
const WITNESS: &str = "SELECT pg_stat_file('witness', true) IS NULL";

pub(crate) fn group() -> Group {
    Group::new(vec![
        Section::new("install", install),
        Section::new("parameters", parameters).after("install"),
        Section::new("rescue", rescue).after("install"),
        Section::new("failover", failover).after("install"),
        Section::new("restart", restart).after("install"),
        Section::new("restore", restore).after("install"),
        Section::new("reinit", reinit).after("restore"),
        Section::new("recover", recover).after("install"),
    ])
}

fn write_inventory(site: &Site<'_>, of_db2: &str, of_delayed: &str) -> Result<()> {
    let mut text = site.text().to_owned();
    for (name, keys) in [("db2", format!("parameters = {{ {of_db2} }}")), (DELAYED, of_delayed.to_owned())] {
        let line = format!("name = \"{name}\"\n");
        ensure!(text.contains(&line), "the inventory has no host {name}");
        text = text.replace(&line, &format!("{line}{keys}\n"));
    }
    Ok(fs::write(site.inventory(), text)?)
}

/// Runs statements in the database `app`, each in its own transaction.
fn sql(host: &Host, statements: &str) -> Result<String> {
    let said = feed(host, "cd /; sudo -u postgres psql -qAtX -v ON_ERROR_STOP=1 app", statements)?;
    ensure!(said.code == Some(0), "{statements} on {}: {}", host.name(), said.text);
    Ok(said.text.trim().to_owned())
}

/// An error is not final, because PostgreSQL may be restarting.
fn await_answer(host: &Host, query: &str, expected: &str) -> Result<()> {
    Ok(until(&format!("{expected} from `{query}` on {}", host.name()), CONVERGED, || {
        let answer = sql(host, query).unwrap_or_else(|error| error.to_string());
        Ok(if answer == expected { Ok(()) } else { Err(answer) })
    })?)
}

fn await_status(host: &Host, text: &str, is_expected: bool) -> Result<()> {
    Ok(until(&format!("a change of {text} on {}", host.name()), CONVERGED, || {
        let status = host.exec("curl -sf -m 10 http://127.0.0.1:8008/pgha")?.stdout;
        Ok(if !status.is_empty() && status.contains(text) == is_expected { Ok(()) } else { Err(status) })
    })?)
}

/// The primary and the other member without a delay, once the cluster is healthy.
fn healthy(site: &Site<'_>) -> Result<(Host, Host)> {
    let cluster = site.cluster()?;
    cluster.host(DELAYED)?.run("pghactl wait --timeout 90s")?;
    let primary = cluster.roles()?.primary()?;
    ensure!(primary != DELAYED, "the delayed standby is the primary");
    Ok((cluster.host(primary)?, cluster.host(if primary == "db1" { "db2" } else { "db1" })?))
}

fn has_table(name: &str) -> String {
    format!("SELECT to_regclass('{name}') IS NOT NULL")
}

/// Lets the delayed standby replay all that the primary has, as if the delay had passed.
fn catch_up(primary: &Host, delayed: &Host) -> Result<()> {
    let set = |how: &str| {
        delayed.run(&format!("cd /; sudo -u postgres psql -c 'ALTER SYSTEM {how}' -c 'SELECT pg_reload_conf()'"))
    };
    let end = sql(primary, "SELECT pg_current_wal_flush_lsn()")?;
    set("SET recovery_min_apply_delay = 0")?;
    let is_current =
        format!("SELECT pg_last_wal_replay_lsn() >= '{end}' FROM pg_stat_wal_receiver WHERE status = 'streaming'");
    await_answer(delayed, &is_current, "t")?;
    set("RESET recovery_min_apply_delay")?;
    await_answer(delayed, "SHOW recovery_min_apply_delay", "1h")
}

fn install(site: &Site<'_>) -> Result<String> {
    write_inventory(site, "work_mem = \"12MB\"", DELAY)?;
    site.converge()?;
    let ((primary, standby), delayed) = (healthy(site)?, site.lab.host(DELAYED)?);
    catch_up(&primary, &delayed)?;
    sql(&delayed, "COPY (SELECT) TO PROGRAM 'cat > witness'")?;
    for name in DATABASES {
        let found = sql(&site.lab.host(name)?, "SHOW work_mem; SHOW recovery_min_apply_delay")?;
        let expected =
            format!("{}\n{}", if name == "db2" { "12MB" } else { "4MB" }, if name == DELAYED { "1h" } else { "0" });
        ensure!(found == expected, "{name} has {found}");
    }
    let names = sql(&primary, "SHOW synchronous_standby_names")?;
    ensure!(names.contains(standby.name()) && !names.contains(DELAYED), "commits wait for {names}");
    let check = delayed.run("curl -s -m 10 -o /dev/null -w '%{http_code}' http://127.0.0.1:8008/replica")?;
    ensure!(check.trim() == "503", "/replica answers {check}");
    for verb in ["switchover", "failover"] {
        let refused = primary.exec(&format!("pghactl {verb} --candidate {DELAYED} --yes 2>&1"))?;
        ensure!(!refused.success() && refused.stdout.contains("nofailover"), "{verb}: {}", refused.stdout);
    }
    let status = site.status()?;
    ensure!(status.code == Some(0) && status.text.contains("delayed"), "{}", status.text);
    Ok(format!("{} is primary", primary.name()))
}

/// Only the host whose parameter needs it is restarted. The other change is a reload, also for the agent.
fn parameters(site: &Site<'_>) -> Result<String> {
    let started = || -> Result<Vec<String>> {
        DATABASES.iter().map(|name| sql(&site.lab.host(name)?, "SELECT pg_postmaster_start_time()")).collect()
    };
    let agent = || site.lab.host("db2")?.run("systemctl show --property=InvocationID pgha-agent pgha-guard");
    let (before, agent_before) = (started()?, agent()?);
    write_inventory(site, "work_mem = \"13MB\"", &format!("{DELAY}\nparameters = {{ shared_buffers = \"72MB\" }}"))?;
    let run = site.converge()?.text;
    let restarted: Vec<bool> = before.iter().zip(started()?).map(|(before, now)| *before != now).collect();
    ensure!(restarted == [false, false, true], "restarted: {restarted:?}\n{run}");
    ensure!(agent()? == agent_before, "the agent or the guard of db2 was restarted:\n{run}");
    await_answer(&site.lab.host("db2")?, "SHOW work_mem", "13MB")?;
    await_answer(&site.lab.host(DELAYED)?, "SHOW shared_buffers", "72MB")?;
    Ok("db2 reloaded, db3 restarted".to_owned())
}

/// Gets a dropped table back with the commands of the guide.
fn rescue(site: &Site<'_>) -> Result<String> {
    let ((primary, _), delayed) = (healthy(site)?, site.lab.host(DELAYED)?);
    let (_, section) = GUIDE.split_once("\n### Get data back\n").context("the guide lacks the section")?;
    let blocks = section.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let [pause, next_record, replay, dump, load, resume, ..] = blocks.collect::<Vec<_>>()[..] else {
        anyhow::bail!("the guide has too few commands");
    };
    let run = |host: &Host, commands: &str, input: &str| {
        let said = feed(host, &format!("set -e; cd /tmp; {commands}"), input)?;
        ensure!(said.code == Some(0), "{commands}: {}", said.text);
        Ok(said.text)
    };
    sql(&primary, "CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id")?;
    // The replay stops a few seconds before the target, and the next commit must not be the mistake.
    thread::sleep(Duration::from_secs(4));
    let target = sql(&primary, "SELECT now()")?;
    thread::sleep(Duration::from_secs(2));
    sql(&primary, "CREATE TABLE other (); DROP TABLE orders; SELECT pg_switch_wal()")?;

    run(&delayed, pause, "")?;
    ensure!(sql(&delayed, &has_table("orders"))? == "f", "the replay is not delayed");
    let (_, replay) = replay.split_once('\n').context("the guide sets no target")?;
    let next = run(&delayed, next_record, "")?;
    ensure!(next.contains("desc: COMMIT"), "a delayed standby waits at a commit: {next}");
    run(&delayed, &format!("target='{target}' seconds=10\n{replay}"), "")?;
    let refused = primary.exec("pghactl wait --timeout 3s 2>&1")?;
    ensure!(refused.stdout.contains("replay is paused on db3"), "a restart would resume it: {}", refused.stdout);
    run(&delayed, dump, "")?;
    run(&primary, &format!("cat > orders.sql\n{load}"), &delayed.run("cat /tmp/orders.sql")?)?;
    run(&delayed, resume, "")?;
    ensure!(sql(&primary, "SELECT count(*) FROM orders")? == "1000", "rows are missing");
    await_answer(&delayed, "SELECT current_setting('recovery_min_apply_delay'), pg_is_wal_replay_paused()", "1h|f")?;
    Ok("1000 rows are back".to_owned())
}

/// The delayed standby has received a commit that the new primary lacks.
fn failover(site: &Site<'_>) -> Result<String> {
    let ((primary, standby), delayed) = (healthy(site)?, site.lab.host(DELAYED)?);
    primary.run("pghactl config set synchronous_mode=false")?;
    await_answer(&primary, "SHOW synchronous_standby_names", "")?;
    // The switch postpones that of archive_timeout, through which the standby would get the lost commit.
    sql(&primary, "CREATE TABLE earlier (); SELECT pg_switch_wal(); CREATE TABLE replayed ()")?;
    catch_up(&primary, &delayed)?;
    sql(&primary, "CREATE TABLE shared ()")?;
    await_answer(&standby, &has_table("shared"), "t")?;
    standby.cut_ports(&[primary.name()], &[5432])?;
    let lost = sql(&primary, "CREATE TABLE lost (); SELECT pg_current_wal_flush_lsn()")?;
    await_answer(&delayed, &format!("SELECT pg_last_wal_receive_lsn() >= '{lost}'"), "t")?;
    let started = sql(&delayed, "SELECT pg_postmaster_start_time()")?;
    primary.power_off()?;
    standby.heal()?;
    let successor = site.cluster()?.await_successor(primary.name(), CONVERGED);
    primary.power_on()?;
    ensure!(successor?.0 == standby.name(), "the delayed standby was promoted");
    ensure!(sql(&standby, &has_table("lost"))? == "f", "the new primary has the last commit, so nothing has diverged");
    standby.run("pghactl config set synchronous_mode=true")?;

    await_answer(&delayed, &format!("SELECT pg_postmaster_start_time() > '{started}'"), "t")?;
    await_status(&delayed, "replaying_delayed", true)?;
    ensure!(sql(&delayed, &has_table("shared"))? == "f", "the failover has ended the delay");
    let end = sql(&standby, "CREATE TABLE later (); SELECT pg_current_wal_flush_lsn()")?;
    let slot =
        format!("SELECT NOT active AND restart_lsn >= '{end}' FROM pg_replication_slots WHERE slot_name = '{DELAYED}'");
    await_answer(&standby, &slot, "t")?;
    catch_up(&standby, &delayed)?;
    let found = sql(&delayed, &format!("{}; {}; {WITNESS}", has_table("later"), has_table("lost")))?;
    ensure!(found == "t\nf\nf", "later, lost, recloned: {found}");
    await_status(&delayed, "delayed_standby_kept", false)?;
    until("the list of discarded transactions", CONVERGED, || {
        let listed = delayed.run(&format!("pghactl discarded {DELAYED}"))?;
        Ok(listed.contains(" committed and ").then_some(()).ok_or(listed))
    })?;
    Ok(format!("it follows {}", standby.name()))
}

fn restart(site: &Site<'_>) -> Result<String> {
    let ((primary, _), delayed) = (healthy(site)?, site.lab.host(DELAYED)?);
    sql(&primary, "CREATE TABLE pending ()")?;
    let started = sql(&delayed, "SELECT pg_postmaster_start_time()")?;
    let run = site.order("restart", &[])?;
    ensure!(run.code == Some(0), "exit status {:?}:\n{}", run.code, run.text);
    primary.run("pghactl restart --cluster --yes")?;
    let query = format!("SELECT pg_postmaster_start_time() > '{started}'; {}; {WITNESS}", has_table("pending"));
    await_answer(&delayed, &query, "t\nf\nf")?;
    let why = primary.run("pghactl why || true")?;
    ensure!(!why.contains("cannot follow") && !why.contains("cannot continue"), "{why}");
    Ok("with a commit pending".to_owned())
}

/// The cluster goes back to a time that the delayed standby has passed.
fn restore(site: &Site<'_>) -> Result<String> {
    let ((primary, _), delayed) = (healthy(site)?, site.lab.host(DELAYED)?);
    site.lab.host(BALANCER)?.run("systemctl start pgha-backup-full")?;
    sql(
        &primary,
        "CREATE TABLE restored (); SELECT pg_create_restore_point('past'); CREATE TABLE abandoned AS SELECT 7",
    )?;
    catch_up(&primary, &delayed)?;
    sql(&primary, "SELECT pg_switch_wal()")?;
    let run = site.order("restore", &["--name", "past"])?;
    ensure!(run.code == Some(0) && run.text.contains("pghactl reinit db3"), "{:?}:\n{}", run.code, run.text);
    let (primary, _) = healthy(site)?;
    ensure!(sql(&primary, &has_table("abandoned"))? == "f", "the cluster was not restored");
    for restarts in [false, true] {
        if restarts {
            primary.run(&format!("pghactl restart {DELAYED} --yes"))?;
        }
        await_status(&delayed, "never rewinds or reclones", true)?;
        await_answer(&delayed, &format!("TABLE abandoned; {WITNESS}; SHOW primary_conninfo"), "7\nf")?;
    }
    Ok("its data stays readable".to_owned())
}

fn reinit(site: &Site<'_>) -> Result<String> {
    let ((primary, _), delayed) = (healthy(site)?, site.lab.host(DELAYED)?);
    primary.run(&format!("pghactl reinit {DELAYED} --yes"))?;
    await_answer(&delayed, &format!("{}; SHOW recovery_min_apply_delay", has_table("abandoned")), "f\n1h")?;
    await_status(&delayed, "delayed_standby_kept", false)?;
    sql(&primary, "CREATE TABLE afterwards ()")?;
    catch_up(&primary, &delayed)?;
    Ok("it follows again".to_owned())
}

/// The delayed standby is the only member left, and has not replayed the last commit.
fn recover(site: &Site<'_>) -> Result<String> {
    let ((primary, standby), delayed) = (healthy(site)?, site.lab.host(DELAYED)?);
    catch_up(&primary, &delayed)?;
    let end = sql(&primary, "CREATE TABLE last (); SELECT pg_current_wal_flush_lsn()")?;
    await_answer(&delayed, &format!("SELECT pg_last_wal_receive_lsn() >= '{end}'"), "t")?;
    standby.power_off()?;
    primary.power_off()?;
    let lost = ["db1", "db2"];
    let refused = site.order("recover", &lost)?;
    ensure!(refused.code != Some(0) && refused.text.contains("remove the delay"), "{}", refused.text);
    let inventory = fs::read_to_string(site.inventory())?;
    fs::write(site.inventory(), inventory.replace(DELAY, ""))?;
    let run = site.order("recover", &lost)?;
    ensure!(run.code == Some(0), "exit status {:?}:\n{}", run.code, run.text);
    await_answer(&delayed, &format!("SELECT pg_is_in_recovery(); {}", has_table("last")), "f\nt")?;
    Ok("promoted without its delay".to_owned())
}
