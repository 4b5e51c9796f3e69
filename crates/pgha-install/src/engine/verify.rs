//! Post-install checks: connect through HAProxy, open the statistics page, verify WAL archiving, report the agents' findings.

use futures_util::future::join_all;

use crate::engine::apply::Run;
use crate::engine::outcome::Outcome;
use crate::host::remote::Remote;
use crate::inventory::Role;
use crate::inventory::model::Archive;
use crate::output::event::{Event, Failure};
use crate::roles::{has_stats_tls, hba_obstacle};

impl Run<'_> {
    /// Runs all checks concurrently.
    pub(crate) async fn verify(&self, primary: &Remote<'_>) -> Result<(), Outcome> {
        let standbys = self.with(Role::Postgres).count() - 1;
        self.verified(format!("{} is the primary; standbys: {standbys}", primary.name()));
        let (mut results, members, archive) = tokio::join!(
            join_all(self.with(Role::Haproxy).map(|balancer| self.verify_balancer(balancer, primary, standbys > 0))),
            join_all(self.with(Role::Postgres).map(|member| self.report_warnings(member))),
            Box::pin(self.verify_archive(primary))
        );
        results.extend(members);
        results.push(archive);
        self.judge(&results)
    }

    async fn verify_balancer(
        &self,
        balancer: &Remote<'_>,
        primary: &Remote<'_>,
        has_standbys: bool,
    ) -> Result<(), Failure> {
        let (cluster, secrets) = (&self.blueprint.cluster, &self.blueprint.secrets);
        let ports = &cluster.haproxy;
        let statistics = balancer.check_statistics(cluster, secrets, has_stats_tls(cluster, self.facts));
        if let Some(rule) = cluster.databases.first().and_then(|it| hba_obstacle(cluster, self.facts, it)) {
            self.remark(format!("{}: no test login through HAProxy, which `{rule}` may refuse", balancer.name()));
            return statistics.await;
        }
        let (writes, reads, ()) = tokio::try_join!(
            primary.check_routing(balancer.host, ports.port, cluster, secrets, false),
            primary.check_routing(balancer.host, ports.read_port, cluster, secrets, has_standbys),
            statistics
        )?;
        if writes && reads {
            self.verified(format!(
                "{} routes writes (port {}) to the primary and reads (port {}) to {}",
                balancer.name(),
                ports.port,
                ports.read_port,
                if has_standbys { "the standbys" } else { "the primary" }
            ));
        }
        Ok(())
    }

    async fn report_warnings(&self, member: &Remote<'_>) -> Result<(), Failure> {
        let (name, warnings) = (member.name(), member.warnings(self.plan.changes() > 0).await?);
        if warnings.pending_restart {
            let how = "`sudo pghactl restart --cluster --pending` restarts the affected members, one at a time";
            self.remark(format!("{name}: some settings take effect only after PostgreSQL is restarted: {how}"));
        }
        for finding in warnings.findings {
            self.remark(format!("{name}: {} ({})", finding.text, finding.advice));
        }
        Ok(())
    }

    /// Only a run with changes forces a WAL switch: through `pgbackrest check`, or else directly.
    async fn verify_archive(&self, primary: &Remote<'_>) -> Result<(), Failure> {
        let cluster = &self.blueprint.cluster;
        let mut switch_wal = self.plan.changes() > 0;
        if let Archive::Pgbackrest { host, .. } = &cluster.archive {
            let Some(repository) = self.remotes.iter().find(|remote| remote.host.name.as_str() == host) else {
                self.remark(format!("{host} is unreachable: WAL is not archived until it is back"));
                return Ok(());
            };
            if std::mem::take(&mut switch_wal) {
                repository.check_repository(cluster).await?;
            }
        }
        if let Archive::Directory { path } = &cluster.archive {
            let others: Vec<&Remote<'_>> =
                self.with(Role::Postgres).filter(|member| member.name() != primary.name()).collect();
            primary.check_shared(path, &others).await?;
            self.verified(format!("all database hosts see the same {}", path.display()));
        }
        let segments = primary.check_archiver(cluster, switch_wal).await?;
        self.verified(format!("WAL archiving works ({segments} segments so far)"));
        Ok(())
    }

    fn verified(&self, what: String) {
        self.reporter.say(&Event::Verified { what });
    }

    fn remark(&self, text: String) {
        self.reporter.say(&Event::Remark { text });
    }
}
