//! Verifies that WAL reaches the archive.

use futures_util::future::try_join_all;
use pgha_inventory::model::Archive;

use crate::engine::apply::Run;
use crate::engine::gates::{check_archiver, check_repository, check_shared};
use crate::host::remote::{Remote, archive_hosts};
use crate::output::event::Failure;
use crate::roles::seed;

/// Returns whether archiving was checked. Only a change of services forces a WAL switch: through `pgbackrest check`, or else directly.
pub(super) async fn verify_archive(run: &Run<'_>, primary: &Remote<'_>) -> Result<bool, Failure> {
    let cluster = &run.blueprint.cluster;
    let mut switch_wal = run.plan.changes_services();
    let (mut repositories, unreachable) = archive_hosts(cluster, run.remotes);
    repositories.retain(|remote| seed::awaited(cluster, run.facts, remote.host).is_none());
    for host in &unreachable {
        let what = if repositories.is_empty() { "WAL may not be archived" } else { "its repository gets no WAL" };
        run.remark(format!("{host} is unreachable: {what} until it is back"));
    }
    if repositories.is_empty() && !unreachable.is_empty() {
        return Ok(false);
    }
    // `pgbackrest check` fails if any member's host is down.
    if !repositories.is_empty() && cluster.members().count() == run.members().count() && std::mem::take(&mut switch_wal)
    {
        try_join_all(repositories.iter().map(|repository| check_repository(repository, cluster))).await?;
    }
    if let Archive::Directory { path } = &cluster.archive {
        let others: Vec<&Remote<'_>> = run.members().filter(|member| member.name() != primary.name()).collect();
        check_shared(primary, path, &others).await?;
        run.verified(format!("all database hosts see the same {}", path.display()));
    }
    let segments = check_archiver(primary, cluster, switch_wal).await?;
    run.verified(format!("WAL archiving works ({segments} segments so far)"));
    Ok(true)
}
