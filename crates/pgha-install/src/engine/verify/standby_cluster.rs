//! Verifies a standby cluster: its leader streams from the source, and its balancers route clients.

use std::time::Duration;

use futures_util::future::join_all;

use crate::engine::apply::Run;
use crate::engine::gates::await_streaming;
use crate::host::manifest::Manifest;
use crate::host::remote::Remote;
use crate::output::event::Failure;
use crate::roles::HealthCheck;

const STEP: &str = "follow the source";

impl Run<'_> {
    /// What depends on the source fails only the first installation, so that a site can be maintained without its source.
    pub(super) async fn verify_standby_cluster(&self, leader: &Remote<'_>) -> Vec<Result<(), Failure>> {
        let is_first = self.facts.values().all(|facts| Manifest::of(facts).is_none());
        let standbys = self.with(HealthCheck::Member).count() - 1;
        let plural = if standbys == 1 { "" } else { "s" };
        self.verified(format!("{} is the standby leader, with {standbys} standby{plural}", leader.name()));
        let timeout = Duration::from_secs(if is_first { 90 } else { 5 });
        let mut results = match await_streaming(leader, STEP, timeout, |why| self.report_wait(leader, STEP, why)).await
        {
            Ok(Ok(())) => {
                self.verified(format!("{} streams from the source", leader.name()));
                let balancers = self.with(HealthCheck::Routing);
                join_all(balancers.map(|balancer| self.verify_site_routing(balancer, leader))).await
            }
            Ok(Err(why)) => vec![Err(leader.failure(STEP, why))],
            Err(failure) => return vec![Err(failure)],
        };
        if !is_first {
            for failure in results.drain(..).filter_map(Result::err) {
                self.remark(format!(
                    "{}: cannot {}: {}",
                    failure.host.unwrap_or_default(),
                    failure.step,
                    failure.cause
                ));
            }
        }
        if self.blueprint.cluster.external_source().is_some() && self.blueprint.cluster.adopt.is_none() {
            let text = "the write port, any pooled ports and pg_rewind are unavailable until a promotion; apply the \
                        inventory again after it";
            self.remark(text.to_owned());
        }
        if self.blueprint.cluster.virtual_ip.is_some() {
            results.push(Box::pin(self.verify_virtual_ip()).await);
        }
        results
    }

    /// A test login needs a database and a password that the other site's inventory has created.
    async fn verify_site_routing(&self, balancer: &Remote<'_>, leader: &Remote<'_>) -> Result<(), Failure> {
        let cluster = &self.blueprint.cluster;
        let has_login =
            cluster.other_site().zip(cluster.databases.first()).is_some_and(|(it, first)| it.databases.contains(first));
        if has_login {
            Box::pin(self.verify_balancer(balancer, leader, true)).await?;
            return Box::pin(self.verify_pooler(balancer, leader)).await;
        }
        leader.check_read_port(balancer.host, cluster).await?;
        self.verified(format!("{} routes reads (port {})", balancer.name(), cluster.haproxy.read_port));
        Ok(())
    }
}
