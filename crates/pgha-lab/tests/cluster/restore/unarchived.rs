//! Restores while the primary's archiver lags, and while it fails.

use std::{cell::OnceCell, thread, time::Duration};

use anyhow::{Result, ensure};
use pgha_lab::cluster::Cluster;

use super::data::{LIMIT, Moment, create, insert};
use super::installer::{expect, restore, watch};
use super::repository::{await_backup_after_restore, take_backup, with_changed_files};
use crate::recovery::archived;
use crate::site::Site;

const ARCHIVER: &str = "$(pgrep --full '^postgres: .*archiver')";

/// The backlog is archived before the primary stops, so a second restore finds its rows.
pub(crate) fn lagging(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let moment = archived_moment(cluster, "queued")?;
    let primary = cluster.host(&cluster.await_complete(LIMIT)?.primary)?;
    primary.run(&format!("kill -STOP {ARCHIVER}"))?;
    let while_suspended = || {
        for _ in 0..6 {
            cluster.write(&format!("{}; SELECT pg_switch_wal()", insert("queued")))?;
        }
        expect(site, &moment.target(), 1, &["archiving does not catch up", "--yes"])?;
        Moment::of(cluster, "queued")
    };
    let resume = || primary.run(&format!("kill -CONT {ARCHIVER}"));
    let resumed = OnceCell::new();
    let outcome = while_suspended().and_then(|later| {
        let run = watch(site, &moment.target(), |event| {
            if event["event"] == "step_waits" && event["step"] == "archive the backlog" {
                resumed.get_or_init(resume);
            }
        });
        run?.ended_with(0).map(|_| later)
    });
    let has_waited = resumed.get().is_some();
    let resumed = resumed.into_inner().unwrap_or_else(resume);
    let later = outcome?;
    ensure!(has_waited, "the restore did not wait for the backlog");
    resumed?;
    moment.await_on_all_members(cluster)?;
    await_backup_after_restore(cluster)?;
    restore(site, &later.target())?.ended_with(0)?;
    later.await_on_all_members(cluster)?;
    await_backup_after_restore(cluster)?;
    Ok(format!("the backlog of {} was restorable", primary.name()))
}

/// The operator is warned, and a later request for the unarchived commits is refused instead of giving older data.
pub(crate) fn failing(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let moment = archived_moment(cluster, "unarchived")?;
    let primary = cluster.host(&cluster.await_complete(LIMIT)?.primary)?;
    let missing_key = r"sed -i '/^\[global:archive-push\]/a repo1-host-key-file=/missing' $file";
    with_changed_files(&primary, "/etc/pgbackrest/pgbackrest.conf", missing_key, || {
        // The repository knows to the second when a segment arrived.
        thread::sleep(Duration::from_secs(2));
        cluster.write(&format!("{}; SELECT pg_switch_wal()", insert("unarchived")))?;
        let lost = Moment::of(cluster, "unarchived")?;
        expect(site, &[&moment.target()[..], &["--yes"]].concat(), 0, &["archiving fails", "no later restore"])?;
        moment.await_on_all_members(cluster)?;
        await_backup_after_restore(cluster)?;
        expect(site, &lost.target(), 1, &["after the end of the archived WAL", "add --timeline", "--lsn"]).map(drop)
    })?;
    Ok(format!("the unarchived commits of {} were reported", primary.name()))
}

/// A moment that can be restored without further archiving.
fn archived_moment(cluster: &Cluster<'_>, table: &str) -> Result<Moment> {
    take_backup(cluster)?;
    create(cluster, table)?;
    let moment = Moment::of(cluster, table)?;
    cluster.write(&insert(table))?;
    archived(cluster)?;
    Ok(moment)
}
