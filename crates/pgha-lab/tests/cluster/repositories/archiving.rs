//! Asynchronous WAL archiving: its speed, and a repository that is full.

use std::time::{Duration, Instant};
use std::{fmt, fs};

use anyhow::{Result, ensure};
use pgha_lab::cluster::{BALANCER, Cluster};
use pgha_lab::release::{self, Debian};

use super::support::{LIMIT, PGBACKREST, await_finding, ensure_archived, ensure_no_gap, write_segment};
use crate::recovery::archived;
use crate::site::Site;

const BACKLOG_SEGMENTS: u32 = 40;
/// About 10 MB of WAL.
const ROWS_PER_SEGMENT: u32 = 110_000;
const CONFIG: &str = "/etc/pgbackrest/pgbackrest.conf";
const ARCHIVER: &str = "$(pgrep --full '^postgres: .*archiver')";

/// pgBackRest's server needs neither of its unsafe signal handlers: it leaves no zombie, and stops cleanly.
pub(crate) fn tls_server(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let (archive, member) = (cluster.host(BALANCER)?, cluster.host(&cluster.await_complete(LIMIT)?.other)?);
    let show =
        |property| archive.run(&format!("systemctl show -P {property} pgha-pgbackrest")).map(|it| it.trim().to_owned());
    let server = show("MainPID")?;
    member.run(&format!("seq 200 | xargs -P 16 -I % {PGBACKREST} repo-ls >/dev/null"))?;
    ensure!(show("MainPID")? == server, "the server was restarted");
    archive
        .run(&format!("grep -q '^SigBlk:.*14000$' /proc/{server}/status && ! pgrep --runstates Z --parent {server}"))?;
    archive.run("systemctl stop pgha-pgbackrest")?;
    let result = show("Result")?;
    let listing = member.run("! pghactl backups 2>&1");
    archive.run("systemctl start pgha-pgbackrest")?;
    ensure!(result == "success", "the server stopped with the result {result}");
    let listing = listing?;
    ensure!(listing.contains("repo1 cannot be read"), "without the server, `pghactl backups` prints: {listing}");
    Ok("200 clients, 16 at a time".to_owned())
}

/// Prints how much faster a backlog is archived than with synchronous pushing.
pub(crate) fn backlog(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let primary = cluster.await_complete(LIMIT)?.primary;
    let host = cluster.host(&primary)?;
    host.run(&format!("grep -qx archive-async=y {CONFIG} && sed -i 's/^archive-async=y/archive-async=n/' {CONFIG}"))?;
    let synchronous = time_backlog(cluster, &primary);
    host.run(&format!("sed -i 's/^archive-async=n/archive-async=y/' {CONFIG}"))?;
    let (synchronous, asynchronous) = (synchronous?, time_backlog(cluster, &primary)?);
    ensure_no_gap(cluster)?;
    Ok(format!(
        "{BACKLOG_SEGMENTS} segments: synchronous {synchronous}, asynchronous {asynchronous}, ratio {:.1} (goal 2)",
        synchronous.elapsed.div_duration_f64(asynchronous.elapsed)
    ))
}

/// Lets WAL pile up behind a suspended archiver, and measures how long it then needs.
fn time_backlog(cluster: &Cluster<'_>, primary: &str) -> Result<Cost> {
    let host = cluster.host(primary)?;
    archived(cluster)?;
    host.run(&format!("kill -STOP {ARCHIVER}"))?;
    let written = (0..BACKLOG_SEGMENTS).try_for_each(|_| write_segment(cluster, ROWS_PER_SEGMENT).map(drop));
    let (begun, cpu_before) = (Instant::now(), cpu_time());
    host.run(&format!("kill -CONT {ARCHIVER}"))?;
    written?;
    let status = format!("{}/pg_wal/archive_status", pgha_lab::release::current().data_dir());
    host.run(&format!("cd {status} && timeout 180 sh -c 'while ls | grep -q ready; do sleep 0.1; done'"))?;
    let cost = Cost { elapsed: begun.elapsed(), cpu: cpu_time()?.saturating_sub(cpu_before?) };
    cluster.write("TRUNCATE filler")?;
    Ok(cost)
}

/// All hosts share this machine's cores, so the CPU time limits what more processes can gain.
struct Cost {
    elapsed: Duration,
    cpu: Duration,
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1} s with {:.1} cores busy", self.elapsed.as_secs_f64(), self.cpu.div_duration_f64(self.elapsed))
    }
}

/// This machine's user, nice and system time since its boot.
fn cpu_time() -> Result<Duration> {
    let stat = fs::read_to_string("/proc/stat")?;
    let hundredths: u64 = stat.split_whitespace().skip(1).take(3).map(str::parse::<u64>).sum::<Result<_, _>>()?;
    Ok(Duration::from_millis(10 * hundredths))
}

/// Runs `work` while the repository on the archive host is full. Its check stays stopped.
fn while_full(cluster: &Cluster<'_>, work: impl FnOnce() -> Result<String>) -> Result<String> {
    let host = cluster.host(BALANCER)?;
    archived(cluster)?;
    // A file system without free blocks covers the WAL directory. The server's mount namespace receives it at the restart.
    let directory = host.run("ls --directory /var/lib/pgbackrest/archive/main/*-1")?;
    let directory = directory.trim();
    host.run(&format!(
        "systemctl stop pgha-archive-check.timer pgha-archive-check \
         && mount --types tmpfs --options size=4k,uid=$(id -u postgres) full {directory} \
         && head --bytes=4096 /dev/zero > {directory}/ballast && systemctl restart pgha-pgbackrest"
    ))?;
    let outcome = work();
    host.run(&format!("umount {directory} && systemctl restart pgha-pgbackrest"))?;
    outcome
}

/// WAL waits on the primary while the only repository is full, and a switchover goes ahead.
pub(crate) fn full_repository(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let members = cluster.await_complete(LIMIT)?;
    let segment = while_full(cluster, || {
        let segment = write_segment(cluster, 1000)?;
        await_finding(cluster, "archiving_fails", true)?;
        let report = cluster.host("db1")?.run("pghactl why --format json")?;
        // With this error, the asynchronous workers of pgBackRest 2.45 crash instead of reporting it.
        let has_crashed = release::current() == Debian::Bookworm && report.contains("process terminated unexpectedly");
        ensure!(has_crashed || report.contains("No space left on device"), "the cause is missing: {report}");
        cluster.host("db1")?.run("pghactl switchover --yes")?;
        Ok(segment)
    })?;
    let successor = cluster.await_complete(LIMIT)?.primary;
    ensure!(successor != members.primary, "{successor} is still the primary");
    archived(cluster)?;
    ensure_archived(cluster, 1, &segment)?;
    await_finding(cluster, "archiving_fails", false)?;
    ensure_no_gap(cluster)?;
    cluster.host(BALANCER)?.run("systemctl start pgha-archive-check.timer")?;
    Ok(format!("{successor} has archived the WAL of {}", members.primary))
}

/// WAL goes on to S3 while the other repository is full, which gets it once it has room.
pub(crate) fn full_beside_s3(site: &Site<'_>) -> Result<String> {
    const FINDING: &str = "repo1: it does not accept WAL";
    let cluster = &site.cluster()?;
    cluster.await_complete(LIMIT)?;
    let segment = while_full(cluster, || {
        let segment = write_segment(cluster, 1000)?;
        archived(cluster)?;
        ensure_archived(cluster, 2, &segment)?;
        await_finding(cluster, FINDING, true)?;
        Ok(segment)
    })?;
    await_finding(cluster, FINDING, false)?;
    ensure_archived(cluster, 1, &segment)?;
    ensure_no_gap(cluster)?;
    cluster.host(BALANCER)?.run("systemctl start pgha-archive-check.timer")?;
    Ok(format!("repo1 has got {segment} later"))
}

/// The installer runs `stanza-create` while the primary's archiver may hold its lock.
pub(crate) fn stanza_beside_archiver(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let primary = cluster.host(&cluster.await_complete(LIMIT)?.primary)?;
    // The lock file's name depends on the version.
    primary.run(
        "systemd-run --quiet --collect --unit=archive-lock --uid=postgres --working-directory=/run/pgbackrest \
         --service-type=notify --property=NotifyAccess=all \
         flock main-archive.lock flock main-archive-1.lock sh -c 'systemd-notify --ready; sleep 60'",
    )?;
    let created = cluster.host(BALANCER)?.run(&format!("{PGBACKREST} stanza-create"));
    primary.run("systemctl stop archive-lock")?;
    created?;
    Ok("no lock conflict".to_owned())
}
