//! The last part of a run: the cluster is asked as those ask who use it.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use pgha_core::wire::rest::FindingView;

use crate::engine::apply::Run;
use crate::engine::outcome::Outcome;
use crate::host::remote::Remote;
use crate::inventory::Role;
use crate::inventory::model::Archive;
use crate::output::event::{Event, Failure};
use crate::roles::{has_stats_tls, hba_obstacle};

/// Agents have asked every server again within this.
const SETTLED: Duration = Duration::from_secs(10);

impl Run<'_> {
    /// One primary, a balancer that leads to it, an archive that takes WAL.
    pub(crate) async fn verify(&self, primary: &Remote<'_>) -> Result<(), Outcome> {
        let (cluster, secrets) = (&self.blueprint.cluster, &self.blueprint.secrets);
        let changed = self.plan.changes() > 0;
        let count = self.with(Role::Postgres).count();
        self.verified(format!("{} is the primary; standbys: {}", primary.name(), count - 1));
        let balancers = self.with(Role::Haproxy).map(|balancer| async move {
            let ports = &cluster.haproxy;
            if let Some(rule) = cluster.databases.first().and_then(|it| hba_obstacle(cluster, self.facts, it)) {
                let text = format!("{}: no test login through HAProxy, which `{rule}` may refuse", balancer.name());
                self.reporter.say(&Event::Remark { text });
                return balancer.ask_statistics(cluster, secrets, has_stats_tls(cluster, self.facts)).await;
            }
            let (writers, readers, ()) = tokio::try_join!(
                primary.ask_balancer(balancer.host, ports.port, cluster, secrets, false),
                primary.ask_balancer(balancer.host, ports.read_port, cluster, secrets, count > 1),
                balancer.ask_statistics(cluster, secrets, has_stats_tls(cluster, self.facts))
            )?;
            if !(writers && readers) {
                return Ok(());
            }
            self.verified(format!(
                "{} routes writes (port {}) to the primary and reads (port {}) to {}",
                balancer.name(),
                ports.port,
                ports.read_port,
                if count > 1 { "the standbys" } else { "the primary" }
            ));
            Ok(())
        });
        let members = self.with(Role::Postgres).map(|member| async move {
            if member.is_pending().await? {
                let how = "`sudo pghactl restart --cluster --pending` restarts the affected members, one at a time";
                let text =
                    format!("{}: some settings take effect only after PostgreSQL is restarted: {how}", member.name());
                self.reporter.say(&Event::Remark { text });
            }
            for finding in self.lasting(member).await? {
                let text = format!("{}: {} ({})", member.name(), finding.text, finding.advice);
                self.reporter.say(&Event::Remark { text });
            }
            Ok(())
        });
        let archive = async {
            let repository = match &cluster.archive {
                Archive::Pgbackrest { host, .. } if changed => {
                    self.remotes.iter().find(|remote| remote.host.name.as_str() == host)
                }
                _ => None,
            };
            if let Some(repository) = repository {
                repository.check_repository(cluster).await?;
            }
            if let Archive::Directory { path } = &cluster.archive {
                let others: Vec<&Remote<'_>> =
                    self.with(Role::Postgres).filter(|member| member.name() != primary.name()).collect();
                primary.check_shared(path, &others).await?;
                self.verified(format!("all database hosts see the same {}", path.display()));
            }
            if let Archive::Pgbackrest { host, .. } = &cluster.archive
                && self.remotes.iter().all(|remote| remote.host.name.as_str() != host)
            {
                self.reporter.say(&Event::Remark {
                    text: format!("{host} is unreachable: WAL is not archived until it is back"),
                });
                return Ok(());
            }
            let segments = primary.check_archiver(cluster, changed && repository.is_none()).await?;
            self.verified(format!("WAL archiving works ({segments} segments so far)"));
            Ok(())
        };
        let (mut results, found, archived) = tokio::join!(join_all(balancers), join_all(members), archive);
        results.extend(found);
        results.push(archived);
        self.judge(&results)
    }

    /// What a member tells of, but for a ZooKeeper server that was restarted a moment ago: agents ask these every few seconds.
    async fn lasting(&self, member: &Remote<'_>) -> Result<Vec<FindingView>, Failure> {
        let since = Instant::now();
        loop {
            let findings = member.findings().await?;
            let passes = findings.iter().any(|finding| finding.code.starts_with("zookeeper_"));
            if !passes || self.plan.changes() == 0 || since.elapsed() > SETTLED {
                return Ok(findings);
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    fn verified(&self, what: String) {
        self.reporter.say(&Event::Verified { what });
    }
}
