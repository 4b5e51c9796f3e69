//! 2 GB and 20 GB. Two members and the copy of a restore need about 75 GB of disk.

use std::fs;

use anyhow::Result;
use pgha_lab::release;
use pgha_lab::wait::until;

use super::operations::{backup_and_restore, clone, failover_and_rejoin, first, switchover};
use super::trial::{LIMIT, Trial, case};
use crate::sections::Group;
use crate::site::Site;

const MEMBERS: [&str; 2] = ["db1", "db2"];
/// With one row in each page, the table is loaded with a tenth of its size in WAL.
const ROWS_PER_GB: usize = 1_000_000_000 / 8192;
const ROWS_PER_TRANSACTION: usize = 20_000;
/// Rows from every segment of the table. A full scan takes as long as the restore, which verifies the checksum of each file.
const SAMPLE: &str = "SELECT count(*), sum(hashtext(value)) FROM pages \
                      WHERE id = ANY (ARRAY(SELECT generate_series(1, (SELECT max(id) FROM pages), 500)))";

pub(crate) fn group() -> Group {
    case(install, measure, [2, 20])
}

fn install(site: &Site<'_>) -> Result<String> {
    let third = format!("{}\"\nroles = [", site.lab.host("db3")?.address());
    site.variant("lab.toml", &format!("{third}\"postgres\", "), &third)?;
    site.converge()?;
    Trial::new(site, &MEMBERS)?.query("CREATE TABLE pages (id int PRIMARY KEY, value text) WITH (fillfactor = 10)")?;
    Ok("two members".to_owned())
}

fn measure(site: &Site<'_>, gigabytes: usize) -> Result<String> {
    let trial = Trial::new(site, &MEMBERS)?;
    let present: usize = first(trial.query("SELECT coalesce(max(id), 0) FROM pages")?)?.parse()?;
    for from in (present + 1..=gigabytes * ROWS_PER_GB).step_by(ROWS_PER_TRANSACTION) {
        let to = (from + ROWS_PER_TRANSACTION - 1).min(gigabytes * ROWS_PER_GB);
        trial.query(&format!(
            "INSERT INTO pages SELECT id, repeat(md5(id::text), 14) FROM generate_series({from}, {to}) id"
        ))?;
    }
    // Otherwise autovacuum would run beside the measurements.
    trial.query("VACUUM (FREEZE, ANALYZE) pages")?;
    trial.record(first(trial.query("SELECT round(pg_database_size('app') / 1e9, 1) || ' GB'")?)?);
    switchover(&trial)?;
    failover_and_rejoin(&trial)?;
    clone(&trial)?;
    release_replaced_data(site)?;
    backup_and_restore(&trial, SAMPLE, "DELETE FROM pages WHERE id <= 1000")?;
    Ok(trial.finish())
}

/// The hosts' overlay file system keeps the blocks of the removed directory until the kernel drops its cached inodes.
fn release_replaced_data(site: &Site<'_>) -> Result<()> {
    let is_removed = format!("test ! -e {}.old", release::current().data_dir());
    for name in MEMBERS {
        until(&format!("the removal of the replaced data on {name}"), LIMIT, || {
            Ok(site.lab.host(name)?.run(&is_removed).map(drop).map_err(|error| error.to_string()))
        })?;
    }
    Ok(fs::write("/proc/sys/vm/drop_caches", "2")?)
}
