//! Recovery after a loss of data, by the commands of docs/guides/manual-recovery.md.

use std::{thread, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::{BALANCER, Cluster, DATABASES};
use pgha_lab::wait::until;
use pgha_lab::{Host, release};

use crate::{site::Site, zookeeper};

/// The manual, whose commands are run as they stand.
const MANUAL: &str = include_str!("../../../../docs/guides/manual-recovery.md");
/// What `zookeeper-java` keeps for the next start.
const CLASSES: &str = "/var/lib/pgha-zookeeper/classes.jsa";
/// Copies, rewinds and starts included.
const LIMIT: Duration = Duration::from_secs(120);

/// Nobody has to do anything, and no setting is lost.
pub(crate) fn zookeeper_data_loss(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let before = cluster.await_complete(LIMIT)?;
    let host = cluster.host("db1")?;
    // The last fault was one of ZooKeeper's: agents may still be on their way to another server.
    until("an agent that takes a setting", LIMIT, || {
        let set = host.exec("pghactl config set maximum_lag_on_failover=2097152")?;
        Ok(if set.success() { Ok(()) } else { Err(set.stderr) })
    })?;
    cluster.write("CREATE TABLE kept AS SELECT 1 AS row")?;
    await_classes(cluster)?;
    for command in ["systemctl stop pgha-zookeeper", "rm -r /var/lib/pgha-zookeeper/version-2"] {
        on_all(cluster, command)?;
    }
    // A server starts without an archive of classes that is damaged, and makes a new one.
    host.run(&format!("dd if=/dev/urandom of={CLASSES} bs=1M seek=5 count=3 conv=notrunc && touch -d @0 {CLASSES}"))?;
    cluster.host("db2")?.run(&format!("truncate --size=5M {CLASSES} && touch -d @0 {CLASSES}"))?;
    on_all(cluster, "systemctl start pgha-zookeeper")?;
    let reasons = |what: &str, holds: fn(&str) -> bool| {
        until(what, LIMIT, || {
            let said = host.run("pghactl why")?;
            Ok(if holds(&said) { Ok(()) } else { Err(said) })
        })
    };
    // A server that has no data turns away sessions that have seen more; they end first.
    reasons("that ZooKeeper is missed", |said| !healthy(said))?;
    reasons("everybody back", healthy)?;
    let after = cluster.await_complete(LIMIT)?;
    ensure!(after.primary == before.primary, "{} took over from {}", after.primary, before.primary);
    ensure!(cluster.write("SELECT row FROM kept")? == [[Some("1".to_owned())]]);
    // An agent would also tell what it remembers.
    let config = zookeeper::get(&host, "config")?;
    ensure!(config["maximum_lag_on_failover"] == 2_097_152, "a setting was lost: {config}");
    // Renewals begin anew with the znode: nobody may take them for old ones.
    thread::sleep(Duration::from_secs(15));
    let said = host.run("pghactl why")?;
    ensure!(healthy(&said), "{said}");
    cluster.host("db3")?.run(&format!("grep {CLASSES} /proc/$(systemctl show -P MainPID pgha-zookeeper)/maps"))?;
    await_classes(cluster)?;
    Ok(format!("{} leads again", after.primary))
}

/// Waits until every server has an archive of its classes that was made today.
fn await_classes(cluster: &Cluster<'_>) -> Result<()> {
    for name in DATABASES {
        until(&format!("an archive of classes on {name}"), LIMIT, || {
            let found = cluster.host(name)?.exec(&format!("find {CLASSES} -mtime -1"))?;
            Ok(if found.stdout.contains(CLASSES) { Ok(()) } else { Err("there is none, or an old one".to_owned()) })
        })?;
    }
    Ok(())
}

/// What `pghactl why` says of a cluster in which all is well.
fn healthy(said: &str) -> bool {
    said.contains("(leading, ") && said.matches("(following, ").count() == 2
}

pub(crate) fn pitr(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let first = cluster.await_complete(LIMIT)?.other;
    // The first start waits for the installation's backup, which may still run. Stopping it would leave its lock on the primary
    // for a moment.
    let backup = "systemctl start pgha-backup; systemctl start --wait pgha-backup";
    cluster.host(BALANCER)?.run(&format!("{backup} || {{ journalctl -u pgha-backup -n 20 >&2; false; }}"))?;
    cluster.write("CREATE TABLE wanted AS SELECT 1 AS row")?;
    // The end of a backup is known to the second, and what is restored to must come after it.
    thread::sleep(Duration::from_secs(2));
    let then = cluster.write("SELECT now()::text")?;
    let then = then[0][0].clone().context("no time")?;
    thread::sleep(Duration::from_secs(1));
    cluster.write("DROP TABLE wanted")?;
    // What was committed last must be in the archive, or the end of the time could not be told.
    archived(cluster)?;
    // In an order that the manual advises against: others take over, and what is restored ends before their timelines begin.
    restore_by_hand(cluster, &DATABASES, &first, &then)?;
    let after = cluster.await_complete(LIMIT)?;
    ensure!(after.primary == first, "{} leads, not {first}", after.primary);
    for name in DATABASES {
        until("the table that was dropped", LIMIT, || {
            let rows = cluster.ask(name, "SELECT count(*)::text FROM pg_class WHERE relname = 'wanted'")?;
            Ok(if rows == [[Some("1".to_owned())]] { Ok(()) } else { Err(format!("{name}: {rows:?}")) })
        })?;
    }
    Ok(format!("as it was at {then}, led by {first}"))
}

/// Follows the manual procedure: stops the members in `stop_order`, restores `first` to `time`, and starts the others.
pub(crate) fn restore_by_hand(cluster: &Cluster<'_>, stop_order: &[&str], first: &str, time: &str) -> Result<()> {
    let mut steps = commands("Manual recovery")?;
    ensure!(steps.len() == 7, "other steps: {steps:#?}");
    let forget = steps.pop().context("no command")?;
    for name in stop_order {
        cluster.host(name)?.run("systemctl stop pgha-agent pgha-guard")?;
    }
    let host = cluster.host(first)?;
    follow(&host, &steps, time)?;
    host.run(&forget)?;
    host.run("systemctl start pgha-guard pgha-agent")?;
    cluster.await_roles(0, LIMIT)?;
    for name in DATABASES.into_iter().filter(|name| *name != first) {
        cluster.host(name)?.run("systemctl start pgha-guard pgha-agent")?;
    }
    Ok(())
}

/// The installer finds bare hosts, and an archive with backups.
pub(crate) fn all_databases_lost(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    cluster.write("CREATE TABLE outlives AS SELECT 1 AS row")?;
    archived(cluster)?;
    on_all(cluster, "systemctl stop pgha-agent pgha-guard pgha-zookeeper pgha-pgbackrest")?;
    on_all(
        cluster,
        "rm -r /etc/pgha /etc/pgbackrest /var/lib/pgha /var/lib/pgha-install /var/lib/pgha-zookeeper /var/lib/postgresql/*/*",
    )?;
    let said = site.install(&site.inventory(), &["--yes"])?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    ensure!(said.text.contains("it will be restored from the latest backup"), "{}", said.text);
    let after = cluster.await_complete(LIMIT)?;
    ensure!(cluster.write("SELECT row FROM outlives")? == [[Some("1".to_owned())]]);
    Ok(format!("led by {}", after.primary))
}

/// Waits until all WAL is in the archive.
pub(crate) fn archived(cluster: &Cluster<'_>) -> Result<()> {
    cluster.write("SELECT pg_switch_wal()")?;
    until("the last segment in the archive", LIMIT, || {
        let waiting = "SELECT count(*)::text FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";
        let waiting = cluster.write(waiting)?;
        Ok(if waiting == [[Some("0".to_owned())]] { Ok(()) } else { Err(format!("{waiting:?} to go")) })
    })?;
    Ok(())
}

fn on_all(cluster: &Cluster<'_>, command: &str) -> Result<()> {
    for name in DATABASES {
        cluster.host(name)?.run(command)?;
    }
    Ok(())
}

/// The commands of a section of the manual, one string each.
fn commands(section: &str) -> Result<Vec<String>> {
    let text = MANUAL.split_once(&format!("\n## {section}\n")).with_context(|| format!("no section `{section}`"))?.1;
    let text = text.split_once("\n## ").map_or(text, |(text, _)| text);
    let blocks = text.split("```sh").skip(1).filter_map(|rest| Some(rest.split_once("```")?.0));
    let lines: Vec<&str> = blocks.flat_map(str::lines).map(str::trim).filter(|line| !line.is_empty()).collect();
    Ok(release::current().adapt(&lines.join("\n")).replace("\\\n", "").lines().map(str::to_owned).collect())
}

/// Gives commands of the manual, with another point in time.
fn follow(host: &Host, commands: &[String], then: &str) -> Result<()> {
    for command in commands {
        let command = format!("cd /tmp; {}", command.replace("2026-01-31 12:34:56+00", then));
        if command.contains("pg_is_in_recovery") {
            until("the end of the recovery", LIMIT, || {
                let said = host.run(&command)?;
                Ok(if said.lines().any(|line| line.trim() == "f") { Ok(()) } else { Err(said) })
            })?;
        } else {
            host.run(&format!("{{ {command}; }} < /dev/null > /tmp/said 2>&1 || {{ cat /tmp/said >&2; exit 1; }}"))?;
        }
    }
    Ok(())
}
