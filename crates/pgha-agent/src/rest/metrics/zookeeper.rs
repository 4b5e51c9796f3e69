//! The metrics of each ZooKeeper server.

use pgha_core::wire::rest::{ServerHealth, ServerView};

use super::exposition::Exposition;
use crate::ha_loop::StatusSnapshot;

/// One sample per server and metric.
pub(super) fn render(out: &mut Exposition, published: &StatusSnapshot) {
    let view = published.zookeeper.view(&published.timing);
    let mut metric = |name: &str, help: &str, value: &dyn Fn(&ServerView) -> Option<u64>| {
        let samples = view.servers.iter().filter_map(|server| Some((&server.address, value(server)?)));
        out.gauges(name, help, "server", samples);
    };
    metric("pgha_zookeeper_serving", "1 if this ZooKeeper server is reachable and serving.", &|server| {
        Some(u64::from(server.state == ServerHealth::Serving))
    });
    metric("pgha_zookeeper_leader", "1 if this server is the leader of the ZooKeeper ensemble.", &|server| {
        Some(u64::from(matches!(server.mode.as_deref(), Some("leader" | "standalone"))))
    });
    metric("pgha_zookeeper_connected", "1 if this ZooKeeper server holds the member's session.", &|server| {
        Some(server.connected.into())
    });
    metric(
        "pgha_zookeeper_latency_milliseconds",
        "Response time of this ZooKeeper server to a status request.",
        &|server| server.latency_ms,
    );
}
