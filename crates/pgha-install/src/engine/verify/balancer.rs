//! Verifies a balancer: it routes writes and reads, and serves its statistics page.

use crate::engine::apply::Run;
use crate::engine::gates::{check_read_port, check_routing, check_statistics};
use crate::host::remote::Remote;
use crate::output::event::Failure;
use crate::roles::postgres::hba;

pub(super) async fn verify_balancer(
    run: &Run<'_>,
    balancer: &Remote<'_>,
    primary: &Remote<'_>,
    has_standbys: bool,
) -> Result<(), Failure> {
    let (cluster, secrets) = (&run.blueprint.cluster, &run.blueprint.secrets);
    let ports = &cluster.haproxy;
    let statistics = check_statistics(balancer, cluster, secrets, ports.stats_tls);
    if let Some(rule) = cluster.databases.first().and_then(|it| hba::refusing_rule(cluster, it)) {
        run.remark(format!("{}: no test login through HAProxy, which `{rule}` may refuse", balancer.name()));
        return statistics.await;
    }
    let (writes, reads, ()) = tokio::try_join!(
        check_routing(primary, balancer.host, ports.port, cluster, secrets, false),
        check_routing(primary, balancer.host, ports.read_port, cluster, secrets, has_standbys),
        statistics
    )?;
    if writes && reads {
        run.verified(format!(
            "{} routes writes (port {}) to the primary and reads (port {}) to {}",
            balancer.name(),
            ports.port,
            ports.read_port,
            if has_standbys { "the standbys" } else { "the primary" }
        ));
    } else if cluster.keeps_superuser_password() && check_read_port(primary, balancer.host, cluster).await? {
        let why = "writes are not tested, because pgha has no application's password";
        run.verified(format!("{} routes reads (port {}); {why}", balancer.name(), ports.read_port));
    }
    Ok(())
}
