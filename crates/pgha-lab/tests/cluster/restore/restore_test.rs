//! The restore test passes for an intact repository, and fails for a damaged file and for a missing segment.

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::Cluster;
use pgha_lab::wait::until;

use super::data::{LIMIT, create};
use super::installer::expect;
use super::repository::{catalog, take_backup, with_damaged_backups, with_missing_segment};
use crate::site::Site;

pub(crate) fn passes_and_fails(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    create(cluster, "tested")?;
    with_damaged_backups(cluster, || expect(site, &["--test"], 1, &["restore test FAILED", "damaged"]).map(drop))?;
    check_reports(site, cluster, false)?;
    with_missing_segment(cluster, "tested", |segment, _time| {
        expect(site, &["--test"], 1, &["restore test FAILED", segment]).map(drop)
    })?;
    let output = expect(site, &["--test"], 0, &["restore test passed"])?;
    check_reports(site, cluster, true)?;
    expect(site, &["--remove-copy"], 0, &["Nothing to change"])?;
    Ok(output.lines().last().unwrap_or_default().to_owned())
}

/// `status`, `pghactl backups`, the metrics and the findings all report the result of the last test.
fn check_reports(site: &Site<'_>, cluster: &Cluster<'_>, has_passed: bool) -> Result<()> {
    let status = site.status()?.text;
    ensure!(status.contains(if has_passed { "restore test passed" } else { "restore test FAILED" }), "{status}");
    let catalog = catalog(cluster)?;
    let test = catalog["restore_tests"].as_array().and_then(|tests| tests.last()).context("no restore test")?;
    ensure!(test["duration_seconds"].is_u64() && test["failure"].is_null() == has_passed, "{test}");
    let primary = cluster.host(&cluster.await_complete(LIMIT)?.primary)?;
    until("the finding and the metric of the restore test", LIMIT, || {
        let why = primary.exec("pghactl why --format json")?.stdout;
        let metrics = cluster.metrics()?;
        let passed: Vec<_> = metrics.iter().flatten().filter_map(|it| it.get("pgha_restore_test_passed")).collect();
        let is_reported = why.contains("restore_test_failed") != has_passed && passed.contains(&has_passed.into());
        Ok(if is_reported { Ok(()) } else { Err(format!("pgha_restore_test_passed {passed:?}\n{why}")) })
    })?;
    Ok(())
}
