//! Two of three members are lost with their ZooKeeper servers. The cluster is recovered, they return, and are added again.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::Host;
use pgha_lab::cluster::{BALANCER, Complete, DATABASES, ask_zookeeper};
use pgha_lab::faults::CONVERGED;
use pgha_lab::wait::until;
use pgha_lab::workload::probe::Probe;
use pgha_lab::workload::sessions::{Port, Sessions};
use pgha_lab::workload::{Settings, Workload};

use crate::applications::switchover::await_slots;
use crate::site::{Said, Site};

const NO_LOSS: &str = "no acknowledged commit is lost";
const LOSS: &str = "COMMITS MAY BE LOST";
const DIAGNOSIS: &str =
    "timeout 10 pghactl why 2>&1; cat /etc/pgha/lost-hosts; journalctl -u pgha-lost-check -n 10 --no-pager";
const FENCED: &str =
    "test -e /var/lib/pgha-install/lost && ! systemctl is-active pgha-agent pgha-postgres pgha-zookeeper";

const DECLARE_SLOT: &str =
    r#"pghactl config set 'slots={"cdc": {"type": "logical", "database": "app", "plugin": "pgoutput"}}'"#;

/// What a section checks in addition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    /// The survivor lacks a declared logical slot, which must not be recreated.
    LostSlot,
    /// Strict mode stays on.
    Strict,
    /// The recovery is planned, interrupted and resumed.
    Interrupted,
}

/// Two of the three ZooKeeper servers are on these hosts at first.
pub(crate) const VOTERS: [&str; 2] = ["host5", "host6"];

/// Replaces the lost balancer and archive host.
pub(crate) const NEW_ARCHIVE: &str = "host7";

fn with_voters(site: &Site<'_>, inventory: &str) -> Result<()> {
    let mut text = format!("{inventory}\n[postgres.parameters]\nwal_level = \"logical\"\n");
    for name in VOTERS {
        let address = site.lab.host(name)?.address();
        text += &format!("\n[[hosts]]\nname = \"{name}\"\naddress = \"{address}\"\nroles = [\"zookeeper\"]\n");
    }
    Ok(fs::write(site.inventory(), text)?)
}

pub(crate) fn install(site: &Site<'_>) -> Result<String> {
    with_voters(site, &site.text().replacen(", \"zookeeper\"", "", 2))?;
    site.converge()?;
    Ok(format!("{} is primary", site.cluster()?.await_complete(CONVERGED)?.primary))
}

/// Only ZooKeeper's hosts are lost. The primary keeps its sessions while a new ensemble starts on the members.
pub(crate) fn failsafe(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    cluster.host("db1")?.run("pghactl wait --timeout 90s")?;
    let primary = cluster.await_complete(CONVERGED)?.primary;
    let login = cluster.application(&site.secrets())?;
    let sessions = Sessions::open(&login, &Port::DIRECT)?;
    let workload = Workload::start(Settings::paced(login))?;
    for name in VOTERS {
        site.lab.host(name)?.power_off()?;
    }
    await_no_quorum(&cluster.host("db3")?)?;
    with_voters(site, site.text())?;
    expect(&site.order("recover", &VOTERS)?, 0, &[NO_LOSS]).with_context(|| diagnosis(site))?;
    workload.await_more(100, CONVERGED)?;
    let (sessions, report) = (sessions.finish(Instant::now())?, workload.finish()?);
    ensure!(sessions.ended.is_empty() && sessions.lost == 0 && report.holds(), "{sessions:?}\n{report}");
    ensure!(cluster.await_complete(CONVERGED)?.primary == primary, "{primary} is no longer the primary");
    expect(&site.install(&site.inventory(), &["--plan", "--check"])?, 0, &[])?;
    Ok(format!("no session ended, longest write gap {:.1} s", report.longest_gap))
}

pub(crate) fn await_no_quorum(server: &Host) -> Result<()> {
    Ok(until("the end of the quorum", CONVERGED, || {
        let answer = server.exec(&ask_zookeeper("srvr"))?.stdout;
        Ok(if answer.contains("Mode: ") { Err(answer) } else { Ok(()) })
    })?)
}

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
    let cluster = site.cluster()?;
    cluster.host("db1")?.run(DECLARE_SLOT)?;
    await_slots(&cluster, 1)?;
    survive(site, |roles| roles.primary, NO_LOSS, Case::LostSlot).with_context(|| diagnosis(site))
}

pub(crate) fn synchronous(site: &Site<'_>) -> Result<String> {
    site.lab.host("db1")?.run("pghactl config set synchronous_mode_strict=true")?;
    survive(site, |roles| roles.sync, NO_LOSS, Case::Strict).with_context(|| diagnosis(site))
}

pub(crate) fn asynchronous(site: &Site<'_>) -> Result<String> {
    survive(site, |roles| roles.other, LOSS, Case::Interrupted).with_context(|| diagnosis(site))
}

/// Only the primary survives. The new repository gets exactly one new backup, and the other hosts stay lost.
pub(crate) fn archive(site: &Site<'_>) -> Result<String> {
    let (cluster, new) = (site.cluster()?, site.lab.host(NEW_ARCHIVE)?);
    let survivor = cluster.await_complete(CONVERGED)?.primary;
    let lost: Vec<&str> = DATABASES.into_iter().filter(|name| *name != survivor).chain([BALANCER]).collect();
    site.lab.in_parallel(|host| if lost.contains(&host.name()) { host.power_off() } else { Ok(()) })?;
    await_no_quorum(&cluster.host(&survivor)?)?;
    let (text, address) = (fs::read_to_string(site.inventory())?.replace(", \"archive\"", ""), new.address());
    let host = format!("\n[[hosts]]\nname = '{NEW_ARCHIVE}'\naddress = '{address}'\nroles = ['haproxy', 'archive']\n");
    fs::write(site.inventory(), text + &host)?;
    let begun = new.run("date +%Y%m%d-%H%M%S")?;
    let run = site.order("recover", &lost)?;
    expect(&run, 0, &[NO_LOSS, "ALL BACKUPS"]).with_context(|| diagnosis(site))?;
    ensure!(!run.text.contains("the listing of the archive"), "it waits for a lost archive:\n{}", run.text);
    expect(&site.install(&site.inventory(), &["--plan", "--check"])?, 0, &[])?;
    until("the end of the backups", Duration::from_secs(180), || {
        let states = new.exec("systemctl is-active pgha-backup.service pgha-backup-full.service")?.stdout;
        Ok(if states.lines().eq(["inactive"; 2]) { Ok(()) } else { Err(states) })
    })?;
    let info = new.run("runuser -u postgres -- pgbackrest --stanza=main info")?;
    // Earlier ones are copies from the survivor's repository.
    let labels = info.lines().filter_map(|line| line.split_once(" backup: ")?.1.rsplit('_').next());
    let taken: Vec<&str> = labels.filter(|label| *label > begun.trim()).collect();
    ensure!(matches!(taken[..], [label] if label.ends_with('F')), "not one full backup:\n{info}");
    Ok("one full backup".to_owned())
}

/// After a failure, the next section runs only if the cluster is complete.
pub(crate) fn is_intact(site: &Site<'_>) -> Result<()> {
    site.cluster()?.await_complete(Duration::from_secs(5))?;
    Ok(())
}

fn survive(site: &Site<'_>, pick: fn(Complete) -> String, verdict: &str, case: Case) -> Result<String> {
    let (cluster, before) = (site.cluster()?, local_files(site)?);
    let members = DATABASES.into_iter().map(|name| cluster.host(name)).collect::<Result<Vec<_>, _>>()?;
    let probe = Probe::start(&cluster.balancer, &members)?;
    let workload = Workload::start(Settings::paced(cluster.application(&site.secrets())?))?;
    workload.await_more(100, CONVERGED)?;
    cluster.host("db1")?.run("pghactl wait --timeout 90s")?;
    let survivor = pick(cluster.await_complete(CONVERGED)?);
    let lost: Vec<&str> = DATABASES.into_iter().filter(|name| *name != survivor).collect();
    let kept = cluster.host(&survivor)?;
    if case == Case::LostSlot {
        cluster.ask(&survivor, "SELECT pg_drop_replication_slot('cdc')")?;
    }
    let is_lost = |host: &Host| lost.contains(&host.name());
    site.lab.in_parallel(|host| if is_lost(host) { host.power_off() } else { Ok(()) })?;
    await_no_quorum(&kept)?;

    if case == Case::Interrupted {
        expect(&site.order("recover", &[lost[0], lost[1], "--plan", "--check"])?, 3, &[verdict])?;
        ensure!(local_files(site)? == before, "--plan has changed the inventory or the CA");
        site.kill_at("recover", &lost, "workflow_step_done")?;
        expect(&site.order("recover", &lost)?, 0, &["resuming the interrupted"])?;
    } else {
        let run = site.order("recover", &lost)?;
        expect(&run, 0, &[verdict, "waiting: the listing of the archive", "Clients keep their ca.crt"])?;
        ensure!(!run.text.contains("pghactl failover"), "it asks for its own next step:\n{}", run.text);
        ensure!(run.text.contains("strict mode stays on") == (case == Case::Strict), "strict mode:\n{}", run.text);
    }
    match case {
        Case::LostSlot => {
            await_code(&kept, "logical_slot_lost")?;
            kept.run("pghactl config set slots.cdc=null")?;
        }
        Case::Strict => {
            await_code(&kept, "commits_wait")?;
            kept.run("pghactl continue-alone --yes")?;
            workload.await_more(100, CONVERGED)?;
            kept.run("pghactl config set synchronous_mode_strict=false")?;
        }
        Case::Interrupted => {}
    }
    workload.await_more(100, CONVERGED)?;
    expect(&site.install(&site.inventory(), &["--plan", "--check"])?, 0, &[])?;

    site.lab.in_parallel(|host| if is_lost(host) { host.power_on() } else { Ok(()) })?;
    for name in &lost {
        is_excluded(site, &cluster.host(name)?, &kept)?;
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

/// Waits until the agent reports this reason or finding.
fn await_code(member: &Host, code: &str) -> Result<()> {
    until(code, CONVERGED, || {
        let status = member.run("curl -sf -m 10 http://127.0.0.1:8008/pgha")?;
        Ok(if status.contains(code) { Ok(()) } else { Err(status) })
    })?;
    Ok(())
}

/// A returned host stops itself, and the survivors would reject it if it did not.
fn is_excluded(site: &Site<'_>, host: &Host, survivor: &Host) -> Result<()> {
    let name = host.name();
    until("the returned host to stop its services", CONVERGED, || {
        let output = host.exec(FENCED)?;
        Ok(if output.success() { Ok(()) } else { Err(format!("{name}: {}", output.stdout)) })
    })?;
    host.run("systemctl start pgha-agent; ! systemctl is-active pgha-agent")?;
    let why = host.exec("runuser -u nobody -- pghactl why 2>&1")?.stdout;
    let hint = why.split('`').find_map(|part| part.strip_prefix("sudo ")).with_context(|| format!("no hint: {why}"))?;
    ensure!(host.exec(hint)?.stdout.contains("--readmit"), "`{hint}` does not lead to --readmit");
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
