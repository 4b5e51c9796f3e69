//! Verifies a balancer: it routes writes and reads, and serves its statistics page.

use crate::engine::apply::Run;
use crate::host::remote::Remote;
use crate::output::event::Failure;
use crate::roles::haproxy::has_stats_tls;
use crate::roles::postgres::hba;

impl Run<'_> {
    pub(super) async fn verify_balancer(
        &self,
        balancer: &Remote<'_>,
        primary: &Remote<'_>,
        has_standbys: bool,
    ) -> Result<(), Failure> {
        let (cluster, secrets) = (&self.blueprint.cluster, &self.blueprint.secrets);
        let ports = &cluster.haproxy;
        let statistics = balancer.check_statistics(cluster, secrets, has_stats_tls(cluster, self.facts));
        if let Some(rule) = cluster.databases.first().and_then(|it| hba::obstacle(cluster, self.facts, it)) {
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
        } else if cluster.keeps_superuser_password() {
            // An adopted cluster has no role for a test login.
            primary.check_read_port(balancer.host, cluster).await?;
            self.verified(format!("{} routes reads (port {})", balancer.name(), ports.read_port));
        }
        Ok(())
    }
}
