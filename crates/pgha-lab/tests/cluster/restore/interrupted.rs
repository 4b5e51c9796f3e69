//! A restore whose installer is killed or declined at each step leaves a serving cluster, and resumes.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::data::{LIMIT, Moment, await_writable, create, insert};
use super::installer::{TAKE_OVER, expect, kill_at, restore};
use super::repository::{await_backup_after_restore, take_backup};
use crate::site::Site;

pub(crate) fn killed_installer(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    create(cluster, "ledger")?;
    // At the target, the application had another password than the secrets file has now.
    cluster.write("ALTER ROLE app PASSWORD 'outdated'")?;
    let moment = Moment::of(cluster, "ledger")?;
    cluster.write(&insert("ledger"))?;
    let (target, present) = (moment.target(), Moment::of(cluster, "ledger")?);
    let is_copying = |event: &Value| event["event"] == "restore_progress";

    kill_at(site, &target, is_copying)?;
    expect(site, &["--remove-copy"], 0, &["1 change made"])?;
    kill_at(site, &target, is_copying)?;
    expect(site, &target, 1, &["using the copy on", "Last replayed commit", "discards:", "the copy is kept"])?;
    present.await_on_all_members(cluster)?;

    // The cluster completes the change of primary without the installer.
    let killed = kill_at(site, &target, |event| event["event"] == "step_started" && event["step"] == TAKE_OVER)?;
    moment.await_on_all_members(cluster)?;
    ensure!(cluster.await_complete(LIMIT)?.primary == killed.host()?, "{} is not the primary", killed.host()?);
    await_writable(cluster)?;
    cluster.write(&insert("ledger"))?;
    let afterwards = Moment::of(cluster, "ledger")?;

    kill_at(site, &target, |event| event["event"] == "workflow_step_started")?;
    restore(site, &target)?.ended_with(0)?;
    afterwards.await_on_all_members(cluster)?;
    cluster.application(&site.secrets())?.query("SELECT 1", Duration::from_secs(10))?;
    await_backup_after_restore(cluster)?;
    Ok("killed 4 times, canceled once and declined once; restored once".to_owned())
}
