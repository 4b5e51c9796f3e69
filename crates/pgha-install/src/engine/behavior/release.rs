//! The minor release of PostgreSQL on both sides.

use futures_util::future::try_join_all;
use pgha_behavior::Difference;
use pgha_behavior::release::{Release, compare};

use super::sides::{Move, New, STEP, installed_release};
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::output::event::Failure;

pub(super) async fn differences(it: &Move<'_>) -> Result<Vec<Difference>, Failure> {
    let old = running(it.old.remote, &it.old.psql()).await?;
    let releases = try_join_all(it.new.iter().map(after_move)).await?;
    Ok(it.new.iter().zip(releases).filter_map(|(new, release)| compare(old, &new.remote.name(), release?)).collect())
}

/// A standby is promoted without a restart, whatever has been installed since its start.
async fn after_move(new: &New<'_>) -> Result<Option<Release>, Failure> {
    match &new.standby {
        Some(standby) => running(new.remote, &Psql::of_server(standby)).await.map(Some),
        None => installed_release(new.remote, &new.bin_dir).await,
    }
}

async fn running(remote: &Remote<'_>, psql: &Psql) -> Result<Release, Failure> {
    let text = psql.run(remote, STEP, "SHOW server_version").await?;
    Release::parse(&text).ok_or_else(|| remote.failure(STEP, format!("unexpected server_version: {text}")))
}
