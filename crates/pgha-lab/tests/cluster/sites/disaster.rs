//! The loss of the primary site: promotion of the other one, the return of the lost site, and the failback.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};

use super::clients::with_one_writer;
use super::health::{await_healthy, await_primary_at, await_reason, await_result, replicate, wait};
use super::layout::{Layout, Sites, query};
use super::restore::{COUNT, restore_backup};
use super::section::{Journal, REWIND};
use super::switchover::switch;

/// Transactions before the link is cut, and again after it.
const TRANSACTIONS: usize = 50;
/// For a fenced site to show that it neither serves writes nor rewinds.
const FENCED: Duration = Duration::from_secs(10);

pub(crate) fn site_lost(sites: &Sites<'_>) -> Result<String> {
    let journal = Journal::from_now()?;
    let (old, new) = await_healthy(sites)?;
    let refused = sites.try_run("site promote", new.site.name, &["--yes"])?;
    let is_refused = refused.code != Some(0) && refused.text.contains("switchover");
    ensure!(is_refused, "a promotion beside a running primary exited with {:?}:\n{}", refused.code, refused.text);
    ensure!(await_healthy(sites)? == (old, new), "a refused promotion has moved a leader:\n{}", refused.text);

    let (acknowledged, took) = with_one_writer(sites, || {
        let before = commit(sites, old.site)?;
        sites.link.cut()?;
        let acknowledged = format!("{before}\n{}", commit(sites, old.site)?);
        let rows = sites.sql(old.leader, COUNT)?;
        let is_lost = |name: &str| old.site.hosts().contains(&name);
        sites.controller.lab.in_parallel(|host| if is_lost(host.name()) { host.power_off() } else { Ok(()) })?;
        sites.link.heal()?;

        let started = Instant::now();
        sites.run("site promote", new.site.name, &["--yes"])?;
        let took = started.elapsed();
        replicate(sites, new.site, &new.site.members)?;

        sites.power_on()?;
        await_reason(sites, &old.site.members, "site_fenced")?;
        replicate(sites, old.site, &new.site.members)?;
        thread::sleep(FENCED);
        let leader = await_reason(sites, &old.site.members, "site_fenced")?;
        await_result(&sites.superuser(leader)?, COUNT, &rows).context("a fenced site must keep its data")?;
        sites.run("site rejoin", old.site.name, &["--yes"])?;
        Ok((acknowledged, took))
    })?;
    let (promoted, _) = await_primary_at(sites, new.site)?;
    journal.require(sites, old.leader, REWIND)?;
    let discarded = account(sites, &acknowledged, promoted.leader, old.leader)?;
    restore_backup(sites, promoted).context("after the promotion")?;
    let (primary, _) = switch(sites, old.site)?;
    restore_backup(sites, primary).context("after the failback")?;
    let kept = 2 * TRANSACTIONS - discarded;
    Ok(format!(
        "promoted in {took:.1?}; {kept} rows kept, {discarded} listed as discarded; both sites' backups restore"
    ))
}

/// Returns a line for each acknowledged row, with its key and its transaction ID.
fn commit(sites: &Sites<'_>, through: &Layout) -> Result<String> {
    let insert = "BEGIN; INSERT INTO marks DEFAULT VALUES RETURNING concat(id, ' ', pg_current_xact_id()); COMMIT;";
    query(&sites.pooled(through)?, &insert.repeat(TRANSACTIONS))
}

/// Each row is either in the new primary or listed as discarded. Returns the number of the latter.
fn account(sites: &Sites<'_>, acknowledged: &str, primary: &str, former: &str) -> Result<usize> {
    let kept = sites.sql(primary, "SELECT id FROM marks")?;
    let rows = acknowledged.lines().filter_map(|line| line.split_once(' '));
    let lost: Vec<_> = rows.filter(|(id, _)| !kept.contains(id)).map(|(_, xid)| xid).collect();
    ensure!(lost.len() >= TRANSACTIONS, "only {} rows are missing although the link was cut", lost.len());
    wait("the list of discarded transactions", || {
        let listed = sites.host(former)?.run("pghactl discarded --transactions")?;
        let unlisted: Vec<_> = lost.iter().filter(|xid| !listed.contains(&format!("transaction {xid}:"))).collect();
        ensure!(unlisted.is_empty(), "the transactions {unlisted:?} are missing from:\n{listed}");
        Ok(lost.len())
    })
}
