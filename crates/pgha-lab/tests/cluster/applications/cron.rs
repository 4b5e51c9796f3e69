//! `pg_cron` runs its jobs on the primary only, and continues after a switchover.

use anyhow::{Result, ensure};

use super::{
    client::{ADMIN, Client, WRITE},
    guide,
    switchover::switch,
};
use crate::site::Site;

/// The start time of the postmaster identifies the server that ran the job.
const JOB: &str = "CREATE TABLE runs (minute timestamptz, server timestamptz);
    SELECT cron.schedule('* * * * *', $$INSERT INTO runs VALUES (date_trunc('minute', now()), pg_postmaster_start_time())$$)";
const RAN_HERE: &str = "SELECT count(*) > 0 FROM runs WHERE server = pg_postmaster_start_time()";
const LAUNCHERS: &str = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_cron launcher'";

pub(crate) fn schedule(site: &Site<'_>) -> Result<String> {
    let client = Client::of(site)?;
    client.sql(ADMIN, guide::block("pg_cron", "sql", 0)?)?;
    client.sql(WRITE, JOB)?;
    Ok("a job of the application's role, every minute".to_owned())
}

pub(crate) fn across_switchover(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    client.await_result(WRITE, "SELECT count(*) > 0 FROM runs", "t")?;
    let after = switch(&cluster)?;
    client.await_result(WRITE, RAN_HERE, "t")?;
    for (member, expected) in [(&after.primary, "1"), (&after.sync, "0"), (&after.other, "0")] {
        let launchers = client.sql(&format!("{ADMIN} host={member}"), LAUNCHERS)?;
        ensure!(launchers == expected, "{member} runs {launchers} launchers, and the primary is {}", after.primary);
    }
    let repeated = client.sql(WRITE, "SELECT minute FROM runs GROUP BY minute HAVING count(*) > 1")?;
    ensure!(repeated.is_empty(), "the job ran twice at {repeated}");
    let summary = "SELECT format('%s runs on %s primaries', count(*), count(DISTINCT server)) FROM runs";
    client.sql(WRITE, &format!("SELECT FROM cron.job WHERE NOT cron.unschedule(jobid); {summary}"))
}
