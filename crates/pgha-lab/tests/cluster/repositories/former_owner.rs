//! A cluster that still runs after another one has taken over its S3 repository.

use anyhow::{Result, ensure};
use pgha_lab::cluster::BALANCER;

use super::support::{PGBACKREST, await_finding, ensure_no_gap, labels};
use crate::site::Site;

const SUCCESSOR: &str = r#"{"id":"successor","host":"new1","since":"2026-01-31T12:00:00Z"}"#;

/// It reports the takeover, and backs up only to its archive host.
pub(crate) fn leaves_backups_alone(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let (host, s3) = (cluster.host(BALANCER)?, format!("{PGBACKREST} --repo=2 --raw"));
    let (local, remote) = (labels(cluster, 1)?, labels(cluster, 2)?);
    host.run(&format!(
        "{s3} repo-get pgha-owner.main > /root/owner && echo '{SUCCESSOR}' | {s3} repo-put pgha-owner.main"
    ))?;
    let after_takeover = || {
        let output = cluster.host("db1")?.run("! pghactl backup 2>&1")?;
        ensure!(output.contains("has taken it over (new1 "), "{output}");
        ensure!(labels(cluster, 1)? != local && labels(cluster, 2)? == remote, "{output}");
        await_finding(cluster, "has taken it over", true)
    };
    let outcome = after_takeover();
    host.run(&format!("{s3} repo-put pgha-owner.main < /root/owner"))?;
    outcome?;
    await_finding(cluster, "repository_unusable", false)?;
    ensure_no_gap(cluster)?;
    Ok(format!("repo2 still has {}", remote.join(", ")))
}
