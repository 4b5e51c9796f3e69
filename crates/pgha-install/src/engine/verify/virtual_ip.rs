//! Verifies the virtual IP: exactly one balancer holds it, and another host can connect to it.

use std::time::Duration;

use crate::engine::apply::Run;
use crate::engine::gates::{TAKEOVER, await_holder, await_reachable};
use crate::host::remote::Remote;
use crate::output::event::Failure;
use crate::roles::keepalived::names::UNIT;

pub(super) async fn verify_virtual_ip<'a>(run: &Run<'a>) -> Result<(), Failure> {
    let cluster = &run.blueprint.cluster;
    let balancers: Vec<&'a Remote<'a>> = run.balancers().collect();
    let Some(virtual_ip) = cluster.virtual_ip.as_ref().filter(|_| !balancers.is_empty()) else { return Ok(()) };
    // If VRRP is blocked, a keepalived that has just started needs a moment to become a second holder.
    let mut items = run.plan.hosts.iter().flat_map(|plan| &plan.items);
    let has_changed = items.any(|item| item.change.operation.journal() == Some(UNIT));
    let address = virtual_ip.address;
    let delay = cluster.timing().failover_delay.duration();
    let settle = if has_changed { TAKEOVER + delay } else { Duration::ZERO };
    let holder = await_holder(&balancers, address, delay, settle).await?;
    let mut verified = format!("{} holds the virtual IP {address}", holder.name());
    // The holder reaches its own address in any network.
    let clients: Vec<&'a Remote<'a>> = run.remotes.iter().filter(|it| it.name() != holder.name()).collect();
    if !clients.is_empty() {
        let client = await_reachable(&clients, holder, (address, cluster.haproxy.port)).await?;
        verified = format!("{verified}, and {} can connect to it", client.name());
    }
    run.verified(verified);
    Ok(())
}
