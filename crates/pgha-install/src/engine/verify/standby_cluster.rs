//! Verifies a standby cluster: its leader streams from the source, and its balancers route clients.

use std::time::Duration;

use futures_util::future::join_all;

use super::balancer::verify_balancer;
use super::pooler::verify_pooler;
use super::virtual_ip::verify_virtual_ip;
use crate::engine::apply::Run;
use crate::engine::gates::{await_streaming, check_read_port};
use crate::host::manifest::Manifest;
use crate::host::remote::Remote;
use crate::output::event::Failure;

const STEP: &str = "follow the source";

/// What depends on the source fails only the first installation, so that a site can be maintained without its source.
pub(super) async fn verify_standby_cluster(run: &Run<'_>, leader: &Remote<'_>) -> Vec<Result<(), Failure>> {
    let is_first = run.facts.values().all(|facts| Manifest::of(facts).is_none());
    let standbys = run.members().count() - 1;
    let plural = if standbys == 1 { "" } else { "s" };
    run.verified(format!("{} is the standby leader, with {standbys} standby{plural}", leader.name()));
    let timeout = Duration::from_secs(if is_first { 90 } else { 5 });
    let mut results = match await_streaming(leader, STEP, timeout, |why| run.report_wait(leader, STEP, why)).await {
        Ok(Ok(())) => {
            run.verified(format!("{} streams from the source", leader.name()));
            let balancers = run.balancers();
            join_all(balancers.map(|balancer| verify_site_routing(run, balancer, leader))).await
        }
        Ok(Err(why)) => vec![Err(leader.failure(STEP, why))],
        Err(failure) => return vec![Err(failure)],
    };
    if !is_first {
        for failure in results.drain(..).filter_map(Result::err) {
            run.remark(format!("{}: cannot {}: {}", failure.host.unwrap_or_default(), failure.step, failure.cause));
        }
    }
    if run.blueprint.cluster.external_source().is_some() && run.blueprint.cluster.adopt.is_none() {
        let text = "the write port, any pooled ports and pg_rewind are unavailable until a promotion; apply the \
                    inventory again after it";
        run.remark(text.to_owned());
    }
    if run.blueprint.cluster.virtual_ip.is_some() {
        results.push(Box::pin(verify_virtual_ip(run)).await);
    }
    results
}

/// A test login needs a database and a password that the other site's inventory has created.
async fn verify_site_routing(run: &Run<'_>, balancer: &Remote<'_>, leader: &Remote<'_>) -> Result<(), Failure> {
    let cluster = &run.blueprint.cluster;
    let has_login = cluster.other_site().zip(cluster.databases.first()).is_some_and(|(it, first)| {
        it.databases.iter().any(|its| (&its.name, &its.owner) == (&first.name, &first.owner))
    });
    if has_login {
        Box::pin(verify_balancer(run, balancer, leader, true)).await?;
        return Box::pin(verify_pooler(run, balancer, leader)).await;
    }
    if check_read_port(leader, balancer.host, cluster).await? {
        run.verified(format!("{} routes reads (port {})", balancer.name(), cluster.haproxy.read_port));
    }
    Ok(())
}
