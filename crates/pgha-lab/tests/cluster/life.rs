//! What comes after the first install: restarts, reboots, newer packages, other hosts, and the end of the cluster.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use pgha_lab::cluster::{BALANCER, Cluster, DATABASES, HOSTS};
use pgha_lab::upkeep;
use pgha_lab::wait::until;
use pgha_lab::workload::{Report, Settings, Workload};

use crate::behavior::{self, CREATE_DICTIONARY, CREATE_FUNCTION, DROP_BOTH, LIBRARY, SYNONYM, USE_DICTIONARY};
use crate::site::Site;
use crate::sites::layout::query;

/// The host that the inventory does not have yet.
pub(crate) const SPARE: &str = "host5";
const ADDRESS: &str = "10.77.0.15";
/// Prints which PostgreSQL a host has.
const VERSION: &str = "dpkg-query --show --showformat='${Version}\n' 'postgresql-[0-9][0-9]'";
/// A planned change of the primary, generously.
const HANDOVER: f64 = 5.0;
/// All members are in their places again within this.
const WHOLE: Duration = Duration::from_secs(60);
/// A host loses its power in the middle.
const FAILOVER: f64 = 20.0;

pub(crate) fn restart(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let started = "SELECT pg_postmaster_start_time()::text";
    let before = DATABASES.into_iter().map(|name| cluster.ask(name, started)).collect::<Result<Vec<_>, _>>()?;
    let report = in_use(site, || done(site, "restart", &[]))?;
    ensure!(report.holds() && report.longest_gap < HANDOVER, "{report}");
    for (name, before) in DATABASES.into_iter().zip(before) {
        ensure!(cluster.ask(name, started)? != before, "the Postgres of {name} runs on");
    }
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

/// `restart` is killed after its first host. The next run skips that host, and the one after it starts over.
pub(crate) fn interrupted_restart(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let started = |name: &str| cluster.ask(name, "SELECT pg_postmaster_start_time()::text");
    let before = DATABASES.into_iter().map(started).collect::<Result<Vec<_>, _>>()?;
    let event = site.kill_at("restart", &DATABASES, "workflow_step_done")?;
    let first =
        event["step"].as_str().and_then(|step| step.strip_prefix("restart ")).context("no host in the event")?;
    let (first_start, skipped) = (started(first)?, format!("restart {first} (done)"));

    let plan = || site.order("restart", &[&DATABASES[..], &["--plan"]].concat());
    let said = plan()?;
    ensure!(said.text.contains(&skipped) && said.text.matches("(done)").count() == 1, "{}", said.text);

    let report = in_use(site, || done(site, "restart", &DATABASES))?;
    ensure!(report.holds() && report.longest_gap < HANDOVER, "{report}");
    ensure!(started(first)? == first_start, "{first} was restarted twice");
    for (name, before) in DATABASES.into_iter().zip(before) {
        ensure!(started(name)? != before, "{name} was not restarted");
    }

    let said = plan()?;
    ensure!(said.code == Some(0) && !said.text.contains("(done)"), "a finished restart is resumed:\n{}", said.text);
    Ok(format!("{first} skipped; gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

pub(crate) fn reboot(site: &Site<'_>) -> Result<String> {
    let boots = || -> Result<Vec<String>, pgha_lab::Error> {
        site.lab.hosts().iter().map(|host| host.run("cat /proc/sys/kernel/random/boot_id")).collect()
    };
    let before = boots()?;
    let report = in_use(site, || done(site, "reboot", &[]))?;
    ensure!(report.holds() && report.longest_gap < HANDOVER, "{report}");
    let same = boots()?.iter().zip(&before).filter(|(now, before)| now == before).count();
    ensure!(same == 1, "{same} hosts were not rebooted, and only {SPARE} is not in the inventory");
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

/// `upgrade` probes the versions that are newer than any tested, and one that lacks a command stops it before any change.
pub(crate) fn untested_versions(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    upkeep::offer_untested(&cluster.host(BALANCER)?, "haproxy")?;
    upkeep::offer_untested(&cluster.host("db1")?, "libzookeeper-java")?;
    upkeep::offer_untested(&cluster.host("db2")?, "pgbackrest")?;
    upkeep::offer_pgbackrest_without(&cluster.host("db3")?, "repo-get")?;
    let state = || -> Result<Vec<String>> {
        let script = "dpkg-query --show; ls /var/cache /var/cache/apt/archives; cat /var/lib/pgha-install/history; \
                      systemctl show --property=MainPID haproxy pgha-agent pgha-pgbackrest pgha-postgres";
        HOSTS.iter().map(|name| Ok(cluster.host(name)?.run(script)?)).collect()
    };
    let (before, said) = (state()?, site.order("upgrade", &[])?);
    let after = state()?;
    for name in HOSTS {
        upkeep::withdraw_offer(&cluster.host(name)?)?;
    }
    ensure!(said.code == Some(1), "exit status {:?}:\n{}", said.code, said.text);
    for program in ["HAProxy", "ZooKeeper", "pgBackRest"] {
        let passed = |line: &str| line.contains(&format!("{program} 99.0-1 is newer")) && line.contains("passed");
        ensure!(said.text.lines().any(passed), "{program}:\n{}", said.text);
    }
    let refusals = said.text.matches("pgBackRest 99.0-1 lacks").count();
    ensure!(refusals == 1 && said.text.contains("the command `repo-get`"), "{}", said.text);
    ensure!(before == after, "the hosts have changed:\n{before:?}\n{after:?}");
    Ok("refused, and nothing has changed".to_owned())
}

/// A newer PostgreSQL package that does not start is rolled back.
pub(crate) fn broken_minor_upgrade(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    for name in DATABASES {
        upkeep::offer_broken_postgres(&cluster.host(name)?)?;
    }
    let report = in_use(site, || {
        let said = site.order("upgrade", &[])?;
        ensure!(said.code == Some(1), "exit status {:?}:\n{}", said.code, said.text);
        ensure!(said.text.contains("was rolled back to the previous versions"), "{}", said.text);
        Ok(())
    })?;
    ensure!(report.holds() && report.longest_gap < HANDOVER, "{report}");
    for name in DATABASES {
        let left = cluster.host(name)?.run(&format!("{VERSION} | grep newer; true"))?;
        ensure!(left.is_empty(), "{name} has the broken one: {left}");
    }
    cluster.await_complete(WHOLE)?;
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

pub(crate) fn minor_upgrade(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    for name in DATABASES {
        upkeep::offer_newer_postgres(&cluster.host(name)?, 1)?;
    }
    let report = in_use(site, || done(site, "upgrade", &[]))?;
    ensure!(report.holds() && report.longest_gap < HANDOVER, "{report}");
    for name in DATABASES {
        let left = cluster.host(name)?.run(&format!(
            "{VERSION} | grep -v newer1; \
                 ls -l /proc/$(systemctl show --property=MainPID --value pgha-postgres)/exe | grep deleted; true",
        ))?;
        ensure!(left.is_empty(), "{name} has the old one still: {left}");
    }
    let said = site.order("upgrade", &["--plan", "--check"])?;
    ensure!(said.code == Some(0), "something is left to do:\n{}", said.text);
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

pub(crate) fn rotate_host_key(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let host = cluster.host("lb1")?;
    let config = "/etc/ssh/sshd_config.d/pgha-lab.conf";
    host.run(&format!(
            "ssh-keygen -q -t ecdsa -N '' -f /etc/ssh/another && echo HostKey /etc/ssh/another >> {config} && systemctl restart ssh"
        ))?;
    done(site, "rotate", &["--host-keys"])?;
    host.run(&format!("sed --in-place /ed25519/d {config} && systemctl restart ssh"))?;
    done(site, "rotate", &["--host-keys"])?;
    let known = fs::read_to_string(site.lab.known_hosts())?;
    let keys: Vec<&str> = known.lines().filter(|line| line.contains(&host.address().to_string())).collect();
    ensure!(matches!(keys[..], [key] if key.contains("ecdsa")), "on record: {keys:?}");
    Ok("the old one is gone".to_owned())
}

/// A standby whose replay is paused still streams and serves readers, but fails the gates of a rolling change.
pub(crate) fn sick_members(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let inventory = site.inventory().to_string_lossy().into_owned();
    let sicken = |name: &str| -> Result<()> {
        cluster.ask(name, "SELECT pg_wal_replay_pause()")?;
        Ok(cluster.write("CREATE TABLE sick (); DROP TABLE sick").map(drop)?)
    };
    // Without --rollback: a command's own edits of the inventory are no rollback.
    let order = |verb: &str, options: &[&str]| -> Result<()> {
        let said = site.run_plain(Path::new(verb), &[&[inventory.as_str(), "--yes"][..], options].concat())?;
        ensure!(said.code == Some(0), "{verb}: exit status {:?}:\n{}", said.code, said.text);
        Ok(())
    };
    let old = cluster.await_complete(WHOLE)?.sync;
    sicken(&old)?;
    order("replace", &[&old, SPARE, "--address", ADDRESS])?;
    order("replace", &[SPARE, &old, "--address", &cluster.host(&old)?.address().to_string()])?;

    let text = fs::read_to_string(site.inventory())?;
    let entry = format!("\n[[hosts]]\nname = \"{SPARE}\"\naddress = \"{ADDRESS}\"\nroles = [\"postgres\"]\n");
    fs::write(site.inventory(), text + &entry)?;
    site.converge()?;
    sicken(SPARE)?;
    order("remove", &[SPARE, "--with-data"])?;
    cleared(cluster, SPARE)?;
    cluster.await_complete(WHOLE)?;
    Ok(format!("{old} replaced, {SPARE} removed"))
}

/// The new member gets a dictionary's file, and starts only once the lack of a library is accepted.
pub(crate) fn replace_primary(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let old = cluster.await_complete(WHOLE)?.primary;
    DATABASES.into_iter().try_for_each(|name| behavior::write_both(&cluster.host(name)?))?;
    cluster.write(&format!("{CREATE_DICTIONARY}; {CREATE_FUNCTION}"))?;
    let (spare, arguments) = (cluster.host(SPARE)?, [old.as_str(), SPARE, "--address", ADDRESS]);
    let report = in_use(site, || {
        behavior::require_refusal(&site.order("replace", &arguments)?)?;
        ensure!(!spare.exec("systemctl is-active pgha-agent")?.success(), "the refused member runs");
        behavior::require_acceptance(&site.order("replace", &[&arguments[..], &["--accept", LIBRARY]].concat())?)?;
        require_replaced(site, &old, SPARE)
    })?;
    ensure!(report.holds() && report.longest_gap < HANDOVER, "{report}");
    let synonym = query(&cluster.balancer.at((spare.address(), 5432).into()), USE_DICTIONARY)?;
    ensure!(synonym == SYNONYM, "the dictionary on {SPARE} returns {synonym}");
    cluster.write(DROP_BOTH)?;
    cleared(cluster, &old)?;
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

/// An inventory that lacks a running member is refused.
pub(crate) fn unlisted_member(site: &Site<'_>) -> Result<String> {
    let text = fs::read_to_string(site.inventory())?;
    let mut inventory: toml::Table = toml::from_str(&text)?;
    let hosts = inventory.get_mut("hosts").and_then(toml::Value::as_array_mut).context("no hosts")?;
    hosts.retain(|host| host["name"].as_str() != Some(SPARE));
    for host in hosts.iter_mut().filter(|host| host["name"].as_str() == Some("lb1")) {
        // An ensemble has an odd number of servers.
        host["roles"].as_array_mut().context("no roles")?.push("zookeeper".into());
    }
    fs::write(site.inventory(), toml::to_string(&inventory)?)?;
    let said = site.install(&site.inventory(), &["--plan"])?;
    fs::write(site.inventory(), text)?;
    ensure!(said.text.contains(&format!("{SPARE} ({ADDRESS}) is a member of the cluster but")), "{}", said.text);
    ensure!(said.code == Some(1), "exit status {:?}:\n{}", said.code, said.text);
    Ok("refused".to_owned())
}

pub(crate) fn replace_dead_host(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    // The host that was replaced is free by now.
    let text = fs::read_to_string(site.inventory())?;
    let free = ["db1", "db2", "db3"].into_iter().find(|name| !text.contains(&format!("\"{name}\"")));
    let free = cluster.host(free.context("no host is free")?)?;
    // A batch goes on in a balancer that is told of other hosts meanwhile.
    let application = cluster.application(&site.secrets())?;
    let batch = thread::spawn(move || application.query("SELECT pg_sleep(40)", Duration::from_secs(60)));
    let report = in_use(site, || {
        cluster.host(BALANCER)?.run("sleep 1; systemctl reload haproxy")?;
        cluster.host(SPARE)?.power_off()?;
        replace(site, SPARE, free.name(), &free.address().to_string())
    })?;
    batch.join().map_err(|_| anyhow!("the batch panicked"))??;
    ensure!(report.holds() && report.longest_gap < FAILOVER, "{report}");
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

/// The dead host boots with its old installation. Its member runs, but the primary no longer accepts it.
pub(crate) fn replace_with_returned_host(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let primary = cluster.await_complete(WHOLE)?.primary;
    let old = DATABASES.into_iter().find(|name| *name != primary).context("no standby")?;
    let returned = cluster.host(SPARE)?;
    returned.power_on()?;
    until("the returned member", WHOLE, || {
        let active = returned.exec("systemctl is-active pgha-agent")?;
        Ok(if active.success() { Ok(()) } else { Err(active.stdout) })
    })?;
    let report = in_use(site, || replace(site, old, SPARE, ADDRESS))?;
    ensure!(report.holds() && report.longest_gap < HANDOVER, "{report}");
    cleared(cluster, old)?;
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

pub(crate) fn destroy(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let refused = site.order("destroy", &["--with-data"])?;
    ensure!(refused.code == Some(1), "without the cluster's name: {:?}\n{}", refused.code, refused.text);
    let said = site.order("destroy", &["--with-data", "--name", "main"])?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    ["db1", "db2", "db3", "lb1"].into_iter().try_for_each(|name| cleared(cluster, name))?;
    let text = said.text.lines().find(|line| line.contains("changes made")).unwrap_or_default().to_owned();
    Ok(text)
}

/// Clients write while something is done.
fn in_use(site: &Site<'_>, what: impl Fn() -> Result<()>) -> Result<Report> {
    let server = site.cluster()?.application(&site.secrets())?;
    let workload = Workload::start(Settings::paced(server))?;
    what()?;
    Ok(workload.finish()?)
}

fn done(site: &Site<'_>, verb: &str, options: &[&str]) -> Result<()> {
    let said = site.order(verb, options)?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    Ok(())
}

fn replace(site: &Site<'_>, old: &str, new: &str, address: &str) -> Result<()> {
    done(site, "replace", &[old, new, "--address", address])?;
    require_replaced(site, old, new)
}

fn require_replaced(site: &Site<'_>, old: &str, new: &str) -> Result<()> {
    let text = fs::read_to_string(site.inventory())?;
    ensure!(text.contains(&format!("\"{new}\"")) && !text.contains(&format!("\"{old}\"")), "the inventory:\n{text}");
    let said = site.install(&site.inventory(), &["--plan", "--check"])?;
    ensure!(said.code == Some(0), "something is left to do:\n{}", said.text);
    Ok(())
}

/// Nothing runs there, and nothing would after a reboot.
fn cleared(cluster: &Cluster<'_>, name: &str) -> Result<()> {
    let left = cluster.host(name)?.run(
        "ls --directory /etc/pgha /run/pgha /var/lib/pgha-install /usr/local/bin/pgha* /etc/systemd/system/pgha* 2> /dev/null; \
         systemctl list-units --all --plain --no-legend 'pgha*'; ps -C postgres,java,haproxy,pgbackrest -o args=; true",
    )?;
    ensure!(left.trim().is_empty(), "{name} has still:\n{left}");
    Ok(())
}
