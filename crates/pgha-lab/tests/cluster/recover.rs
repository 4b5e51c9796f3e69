//! Two of three members are lost with their ZooKeeper servers. The cluster is recovered, they return, and are added again.

use std::{fs, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::Host;
use pgha_lab::cluster::{BALANCER, Complete, DATABASES, ask_zookeeper};
use pgha_lab::faults::CONVERGED;
use pgha_lab::wait::until;
use pgha_lab::workload::probe::Probe;
use pgha_lab::workload::{Settings, Workload};

use crate::site::{Said, Site};

const NO_LOSS: &str = "no acknowledged commit is lost";
const LOSS: &str = "COMMITS MAY BE LOST";
const DIAGNOSIS: &str =
    "timeout 10 pghactl why 2>&1; cat /etc/pgha/lost-hosts; journalctl -u pgha-lost-check -n 10 --no-pager";
const FENCED: &str =
    "test -e /var/lib/pgha-install/lost && ! systemctl is-active pgha-agent pgha-postgres pgha-zookeeper";

pub(crate) fn refusals(site: &Site<'_>) -> Result<String> {
    let before = local_files(site)?;
    let causes = ["still answers over SSH", "still answers db1 on port", "no recovery is needed"];
    expect(&site.order("recover", &["db2", "db3"])?, 1, &causes)?;
    expect(&site.order("recover", &["db2", "db9"])?, 2, &["no host db9"])?;
    expect(&site.order("recover", &["db2"])?, 2, &["invalid without db2"])?;
    expect(&site.order("recover", &["db2", "db3", "--candidate", "db2"])?, 2, &["not a surviving member"])?;
    ensure!(local_files(site)? == before, "a refused recovery has changed the inventory or the CA");
    site.cluster()?.await_complete(CONVERGED)?;
    Ok("4 refusals".to_owned())
}

pub(crate) fn primary(site: &Site<'_>) -> Result<String> {
    survive(site, |roles| roles.primary, NO_LOSS).with_context(|| diagnosis(site))
}

pub(crate) fn synchronous(site: &Site<'_>) -> Result<String> {
    survive(site, |roles| roles.sync, NO_LOSS).with_context(|| diagnosis(site))
}

/// This recovery is also interrupted and resumed.
pub(crate) fn asynchronous(site: &Site<'_>) -> Result<String> {
    survive(site, |roles| roles.other, LOSS).with_context(|| diagnosis(site))
}

/// After a failure, the next section runs only if the cluster is complete.
pub(crate) fn is_intact(site: &Site<'_>) -> Result<()> {
    site.cluster()?.await_complete(Duration::from_secs(5))?;
    Ok(())
}

fn survive(site: &Site<'_>, pick: fn(Complete) -> String, verdict: &str) -> Result<String> {
    let (cluster, before) = (site.cluster()?, local_files(site)?);
    let members = DATABASES.into_iter().map(|name| cluster.host(name)).collect::<Result<Vec<_>, _>>()?;
    let probe = Probe::start(&cluster.balancer, &members)?;
    let workload = Workload::start(Settings::paced(cluster.application(&site.secrets())?))?;
    workload.await_more(100, CONVERGED)?;
    cluster.host("db1")?.run("pghactl wait --timeout 90s")?;
    let survivor = pick(cluster.await_complete(CONVERGED)?);
    let lost: Vec<&str> = DATABASES.into_iter().filter(|name| *name != survivor).collect();
    let is_lost = |host: &Host| lost.contains(&host.name());
    site.lab.in_parallel(|host| if is_lost(host) { host.power_off() } else { Ok(()) })?;
    until("the end of the quorum", CONVERGED, || {
        let answer = cluster.host(&survivor)?.exec(&ask_zookeeper("srvr"))?.stdout;
        Ok(if answer.contains("Mode: ") { Err(answer) } else { Ok(()) })
    })?;

    if verdict == LOSS {
        expect(&site.order("recover", &[lost[0], lost[1], "--plan", "--check"])?, 3, &[verdict])?;
        ensure!(local_files(site)? == before, "--plan has changed the inventory or the CA");
        site.kill_at("recover", &lost, "workflow_step_done")?;
        expect(&site.order("recover", &lost)?, 0, &["resuming the interrupted"])?;
    } else {
        expect(&site.order("recover", &lost)?, 0, &[verdict])?;
    }
    workload.await_more(100, CONVERGED)?;
    expect(&site.install(&site.inventory(), &["--plan", "--check"])?, 0, &[])?;

    site.lab.in_parallel(|host| if is_lost(host) { host.power_on() } else { Ok(()) })?;
    for name in &lost {
        is_excluded(site, &cluster.host(name)?, &cluster.host(&survivor)?)?;
    }
    workload.await_more(100, CONVERGED)?;

    fs::write(site.inventory(), &before.0)?;
    expect(&site.install(&site.inventory(), &["--yes"])?, 1, &["--readmit"])?;
    expect(&site.order("recover", &[lost[0], lost[1], "--readmit"])?, 0, &[])?;
    ensure!(cluster.await_complete(CONVERGED)?.primary == survivor, "{survivor} is no longer the primary");
    expect(&site.install(&site.inventory(), &["--plan", "--check"])?, 0, &[])?;

    let (writers, report) = (probe.finish()?, workload.finish()?);
    ensure!(writers.sightings > 0 && writers.overlaps.is_empty(), "{writers:?}");
    ensure!(report.refused_kept == 0 && (report.lost == 0 || verdict == LOSS), "{report}");
    Ok(format!("outage {:.0} s, {} rows lost, one writer", report.longest_gap, report.lost))
}

/// A returned host stops itself, and the survivors would reject it if it did not.
fn is_excluded(site: &Site<'_>, host: &Host, survivor: &Host) -> Result<()> {
    let name = host.name();
    until("the returned host to stop its services", CONVERGED, || {
        let output = host.exec(FENCED)?;
        Ok(if output.success() { Ok(()) } else { Err(format!("{name}: {}", output.stdout)) })
    })?;
    host.run("systemctl start pgha-agent; ! systemctl is-active pgha-agent")?;
    let list = "runuser -u postgres -- timeout 5 pgbackrest --stanza=main repo-ls backup/main";
    survivor.run(list)?;
    ensure!(!host.exec(list)?.success(), "{name} still reaches the archive");
    site.lab.host(BALANCER)?.run(&format!("! grep 'server {name} ' /etc/haproxy/haproxy.cfg"))?;
    let ca = "cat /etc/pgha/zookeeper/ca.crt";
    ensure!(!survivor.run(ca)?.contains(&host.run(ca)?), "the new ensemble trusts {name}");
    Ok(())
}

/// The inventory and ZooKeeper's CA.
fn local_files(site: &Site<'_>) -> Result<(String, String)> {
    Ok((fs::read_to_string(site.inventory())?, fs::read_to_string(site.file("lab.pki/zookeeper-ca.crt"))?))
}

fn expect(run: &Said, code: i32, phrases: &[&str]) -> Result<()> {
    let holds = run.code == Some(code) && phrases.iter().all(|phrase| run.text.contains(phrase));
    ensure!(holds, "expected exit status {code} and {phrases:?}, got {:?}:\n{}", run.code, run.text);
    Ok(())
}

fn diagnosis(site: &Site<'_>) -> String {
    let of = |name: &str| {
        let output = site.lab.host(name).and_then(|host| host.exec(DIAGNOSIS));
        format!("--- {name}\n{}\n", output.map_or_else(|error| error.to_string(), |output| output.stdout))
    };
    DATABASES.map(of).concat()
}
