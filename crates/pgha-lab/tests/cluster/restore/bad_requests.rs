//! Requests that cannot be restored name the cause and change nothing.

use anyhow::{Result, ensure};
use pgha_lab::cluster::{Cluster, DATABASES};
use pgha_lab::sql::Rows;

use super::data::{LIMIT, Moment, create};
use super::installer::expect;
use super::repository::{
    take_backup, with_changed_files, with_damaged_backups, with_missing_segment, with_wrong_passphrase,
};
use crate::site::Site;

const NEAREST: &str = "the nearest target that works is";
/// Makes a member keep more free space than any disk has.
const RESERVE_ALL: &str = r"grep -q '^\[restore\]' $file || printf '\n[restore]\n' >>$file; \
                            sed -i '/^\[restore\]/a min_free_bytes = 1000000000000000' $file";

pub(crate) fn change_nothing(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    create(cluster, "untouched")?;
    let moment = Moment::of(cluster, "untouched")?;
    create(cluster, "filler")?;
    let standby = cluster.host(&cluster.await_complete(LIMIT)?.other)?;
    let before = start_times(cluster)?;
    let refused = |options: &[&str], texts: &[&str]| expect(site, &[options, &["--yes"]].concat(), 1, texts).map(drop);

    expect(site, &["--time", "2027-01-31 12:34:56", "--yes"], 2, &["has no time zone"])?;
    refused(&["--time", "2001-01-01T00:00:00Z"], &["before the recovery window", NEAREST])?;
    refused(&["--time", "2001-01-01T00:00:00Z", "--in-place"], &["before the recovery window", NEAREST])?;
    refused(&["--time", "2999-01-01 00:00:00 UTC"], &["is in the future", NEAREST])?;
    refused(&["--name", "no such point"], &["no such point"])?;
    refused(&["--latest", "--timeline", "999"], &["timeline 999"])?;
    let on_standby = [&moment.target()[..], &["--host", standby.name()]].concat();
    with_changed_files(&standby, "/etc/pgha/agent.toml", RESERVE_ALL, || refused(&on_standby, &["--in-place"]))?;
    with_wrong_passphrase(cluster, || refused(&moment.target(), &["passphrase"]))?;
    with_damaged_backups(cluster, || refused(&moment.target(), &["damaged"]))?;
    with_missing_segment(cluster, "filler", |segment, time| refused(&["--time", time], &[segment, NEAREST]))?;

    ensure!(start_times(cluster)? == before, "a member was restarted");
    moment.await_on_all_members(cluster)?;
    // Only the records of the failed copies are left.
    expect(site, &["--remove-copy"], 0, &[])?;
    Ok("10 requests were refused".to_owned())
}

fn start_times(cluster: &Cluster<'_>) -> Result<Vec<Rows>> {
    DATABASES.into_iter().map(|name| Ok(cluster.ask(name, "SELECT pg_postmaster_start_time()::text")?)).collect()
}
