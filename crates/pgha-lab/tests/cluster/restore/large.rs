//! A restore of 2 GB: its rows are checked, and its times are compared with a tenth of the data, a bare `pgbackrest
//! restore` and the manual procedure. The times are printed and never asserted, because the hosts share one machine.

use std::{
    env,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use pgha_lab::cluster::Cluster;
use pgha_lab::wait::until;
use pgha_lab::workload::{Settings, Workload};
use pgha_lab::{Host, quote, release};

use super::data::{LIMIT, Moment, contents, create, insert, value};
use super::installer::restore;
use super::point_in_time::fail_over;
use super::repository::{await_backup_after_restore, take_backup};
use crate::recovery::{archived, restore_by_hand};
use crate::site::Site;

/// About 2.2 GB. `PGHA_PGBENCH_SCALE` overrides it for a quick run.
const SCALE: u32 = 150;
const ACCOUNTS: &str = "SELECT count(*)::text, sum(abalance)::text FROM pgbench_accounts";
const CREDIT: &str = "UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid <= 1000";

pub(crate) fn dropped_table_and_times(site: &Site<'_>) -> Result<String> {
    let scale =
        env::var("PGHA_PGBENCH_SCALE").map_or(Ok(SCALE), |scale| scale.parse()).context("PGHA_PGBENCH_SCALE")?;
    let cluster = &site.cluster()?;
    // The client's table must exist at every target.
    drop(client(cluster)?);

    let small_size = load(cluster, scale.div_ceil(10))?;
    let moment = drop_table(cluster, "small")?;
    let (_, small_gap) = with_write_gap(cluster, || restore(site, &moment.target())?.ended_with(0))?;
    moment.await_on_all_members(cluster)?;
    await_backup_after_restore(cluster)?;

    let size = load(cluster, scale)?;
    let moment = drop_table(cluster, "large")?;
    fail_over(cluster)?;
    cluster.write(CREDIT)?;
    archived(cluster)?;
    let standby = cluster.host(&cluster.await_complete(LIMIT)?.other)?;
    let (bare, _) = with_write_gap(cluster, || bare_restore(&standby, &moment.time))?;
    let target = [&moment.target()[..], &["--host", standby.name()]].concat();
    let (run, gap) = with_write_gap(cluster, || restore(site, &target)?.ended_with(0))?;
    moment.await_on_all_members(cluster)?;
    await_backup_after_restore(cluster)?;

    let moment = drop_table(cluster, "manual")?;
    archived(cluster)?;
    let roles = cluster.await_complete(LIMIT)?;
    let stop_order = [roles.other.as_str(), roles.sync.as_str(), roles.primary.as_str()];
    let ((), manual_gap) =
        with_write_gap(cluster, || restore_by_hand(cluster, &stop_order, &roles.other, &moment.time))?;
    moment.await_on_all_members(cluster)?;

    let [small_gap, gap, manual_gap, bare, command] =
        [small_gap, gap, manual_gap, bare, run.time_to_primary()?].map(|time| time.as_secs_f64());
    Ok(format!(
        "writes stopped for {gap:.2} s at {size}: {:.2} of the manual procedure's {manual_gap:.1} s (goal 0.10), and {:.2} of \
         the {small_gap:.2} s at {small_size} (goal 1); the command took {command:.1} s: {:.2} of a bare restore's {bare:.1} s \
         (goal 1.30); steps ended at: {}",
        gap / manual_gap,
        gap / small_gap,
        command / bare,
        run.steps()
    ))
}

/// Creates pgbench's tables, backs them up, and returns the size of the database.
fn load(cluster: &Cluster<'_>, scale: u32) -> Result<String> {
    let primary = cluster.host(&cluster.await_complete(LIMIT)?.primary)?;
    let pgbench = format!("{}/pgbench", release::current().bin_dir());
    primary.run(&format!("runuser -u postgres -- {pgbench} --initialize --quiet --scale={scale} postgres"))?;
    let end = value(cluster, "SELECT pg_current_wal_lsn()::text")?;
    let standbys = format!("SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= '{end}'");
    let queued = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";
    until("two standbys that have caught up, and an idle archiver", LIMIT, || {
        let counts = cluster.write(&format!("SELECT ({standbys})::text, ({queued})::text"))?;
        Ok(if counts == [["2", "0"].map(|count| Some(count.to_owned()))] { Ok(()) } else { Err(format!("{counts:?}")) })
    })?;
    take_backup(cluster)?;
    value(cluster, "SELECT pg_size_pretty(pg_database_size('postgres'))")
}

/// Writes after the backup, and then drops a table. Returns the moment before the drop.
fn drop_table(cluster: &Cluster<'_>, table: &str) -> Result<Moment> {
    create(cluster, table)?;
    cluster.write(CREDIT)?;
    let moment = Moment::of_query(cluster, format!("{}; {ACCOUNTS}", contents(table)))?;
    cluster.write(&format!("{}; DROP TABLE {table}", insert(table)))?;
    cluster.write(CREDIT)?;
    Ok(moment)
}

fn client(cluster: &Cluster<'_>) -> Result<Workload> {
    Ok(Workload::start(Settings { writers: 1, ..Settings::paced(cluster.balancer.clone()) })?)
}

/// The result of `work`, and the longest time without a commit while it ran.
fn with_write_gap<T>(cluster: &Cluster<'_>, work: impl FnOnce() -> Result<T>) -> Result<(T, Duration)> {
    let client = client(cluster)?;
    client.await_more(10, LIMIT)?;
    client.lap();
    let result = work()?;
    client.await_more(10, LIMIT)?;
    Ok((result, client.lap()))
}

/// How long pgBackRest and PostgreSQL alone need to restore to `time` and to promote, beside the data of `host`.
fn bare_restore(host: &Host, time: &str) -> Result<Duration> {
    let directory = format!("{}.bare", release::current().data_dir());
    let pg_ctl = format!("runuser -u postgres -- {}/pg_ctl --pgdata={directory} --wait", release::current().bin_dir());
    let options = "--port=5499 -c listen_addresses='' -c archive_mode=off -c synchronous_standby_names='' -c shared_buffers=128MB";
    let started = Instant::now();
    host.run(&format!(
        "runuser -u postgres -- pgbackrest --stanza=main --pg1-path={directory} --no-delta --type=time --target={} \
         --target-action=promote restore",
        quote(time)
    ))?;
    host.run(&format!(
        "{pg_ctl} --timeout=600 --log=/tmp/bare.log --options={} start || {{ tail /tmp/bare.log >&2; false; }}",
        quote(options)
    ))?;
    until("the promotion of the bare restore", LIMIT, || {
        let recovering =
            host.run("runuser -u postgres -- psql -XAt --port=5499 --command='SELECT pg_is_in_recovery()'")?;
        Ok(if recovering.trim() == "f" { Ok(()) } else { Err(host.run("tail /tmp/bare.log")?) })
    })?;
    let took = started.elapsed();
    host.run(&format!("{pg_ctl} --mode=immediate stop && rm -r {directory} && sync"))?;
    Ok(took)
}
