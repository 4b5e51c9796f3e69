//! After the upgrade: the revert, a failover to the linked standby, `--finish`, and restores to both versions.

use anyhow::{Result, ensure};
use pgha_lab::cluster::{BALANCER, DATABASES};

use super::clients::Clients;
use super::setup::{
    NEW, OLD, UPGRADE, apply, await_standbys, begin_at_old, check_contents, on_primary, primary, superuser, version,
};
use crate::site::Site;
use crate::sites::health::await_result;
use crate::sites::layout::query;
use crate::steps::{refused, run};

const MARKS: &str = "SELECT count(*) FROM marks";
const MARK: &str = "INSERT INTO marks DEFAULT VALUES";

/// The reserve standby has every commit from before the upgrade and none from after it. Backups work again.
pub(crate) fn back(site: &Site<'_>) -> Result<String> {
    let server = superuser(site, BALANCER)?;
    let before = query(&server, MARKS)?;
    query(&server, MARK)?;
    let status = run(site, "status lab.toml")?;
    let reserve = status.lines().find(|line| line.contains(" reserve "));
    ensure!(reserve.is_some_and(|line| line.ends_with(&format!(" {OLD}"))), "no reserve standby on {OLD}:\n{status}");
    refused(site, &format!("{UPGRADE} --back"), "inventory")?;
    begin_at_old(site)?;
    ensure!(version(site)? == OLD && query(&server, MARKS)? == before, "this is not the old version's data");
    check_contents(site)?;
    let note = apply(site)?;
    run(site, "restore lab.toml --test")?;
    Ok(note)
}

/// The linked standby takes over, and its files are sound.
pub(crate) fn failover(site: &Site<'_>) -> Result<String> {
    let (clients, lost) = (Clients::start(site)?, site.lab.host(primary(site)?)?);
    await_standbys(site, 1)?;
    lost.power_off()?;
    let gap = clients.lap_without(site, lost.name())?;
    ensure!(version(site)? == NEW, "the reserve standby has taken over");
    on_primary(site, "/usr/lib/postgresql/17/bin/pg_amcheck --all --heapallindexed --install-missing", "")?;
    check_contents(site)?;
    lost.power_on()?;
    await_standbys(site, 1)?;
    Ok(format!("write gap {gap:.2?}; {}", clients.finish(true)?))
}

/// Nothing of the old version is left on the members, but its backups still restore.
pub(crate) fn finish(site: &Site<'_>) -> Result<String> {
    begin_at_old(site)?;
    let server = superuser(site, BALANCER)?;
    let moment = || -> Result<_> {
        query(&server, MARK)?;
        let moment = (query(&server, MARKS)?, query(&server, "SELECT to_json(clock_timestamp()) #>> '{}'")?);
        query(&server, MARK)?;
        Ok(moment)
    };
    let (clients, (old_marks, before)) = (Clients::start(site)?, moment()?);
    run(site, UPGRADE)?;
    run(site, &format!("{UPGRADE} --finish"))?;
    await_standbys(site, 2)?;
    apply(site)?;
    let rows = clients.finish(false)?;
    for name in DATABASES {
        let left =
            site.lab.host(name)?.run("find /var/lib/postgresql /srv/cold -path '*/15/pgha*' -o -name 'PG_15_*'")?;
        ensure!(left.is_empty(), "{name} still has:\n{left:.500}");
    }

    let (new_marks, after) = moment()?;
    run(site, &format!("restore lab.toml --time {after} --yes"))?;
    await_result(&server, MARKS, &new_marks)?;
    refused(site, &format!("restore lab.toml --time {before} --yes"), "PostgreSQL 15")?;
    run(site, &format!("restore lab.toml --time {before} --database app --table public.marks --replace --yes"))?;
    await_result(&server, MARKS, &old_marks)?;
    check_contents(site)?;
    Ok(format!("{rows}; the cluster was restored to after the upgrade, and a table to before it"))
}
