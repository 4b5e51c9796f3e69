//! Verifies that WAL reaches the archive.

use crate::engine::apply::Run;
use crate::host::remote::Remote;
use crate::inventory::model::Archive;
use crate::output::event::Failure;
use crate::roles::HealthCheck;

impl Run<'_> {
    /// Returns whether archiving was checked. Only a run with changes forces a WAL switch: through `pgbackrest check`, or else directly.
    pub(super) async fn verify_archive(&self, primary: &Remote<'_>) -> Result<bool, Failure> {
        let cluster = &self.blueprint.cluster;
        let mut switch_wal = self.plan.changes() > 0;
        if let Archive::Pgbackrest { host, .. } = &cluster.archive {
            let Some(repository) = self.remotes.iter().find(|remote| remote.host.name.as_str() == host) else {
                self.remark(format!("{host} is unreachable: WAL is not archived until it is back"));
                return Ok(false);
            };
            // `pgbackrest check` fails if any member's host is down.
            let members = cluster.hosts.iter().filter(|host| HealthCheck::Member.applies_to(host));
            if members.count() == self.with(HealthCheck::Member).count() && std::mem::take(&mut switch_wal) {
                repository.check_repository(cluster).await?;
            }
        }
        if let Archive::Directory { path } = &cluster.archive {
            let others: Vec<&Remote<'_>> =
                self.with(HealthCheck::Member).filter(|member| member.name() != primary.name()).collect();
            primary.check_shared(path, &others).await?;
            self.verified(format!("all database hosts see the same {}", path.display()));
        }
        let segments = primary.check_archiver(cluster, switch_wal).await?;
        self.verified(format!("WAL archiving works ({segments} segments so far)"));
        Ok(true)
    }
}
