//! The metrics of each ZooKeeper server.

use std::fmt::Write as _;

use pgha_core::config::Config;
use pgha_core::wire::rest::{ServerHealth, ServerView};

use crate::ha_loop::StatusSnapshot;

/// One sample per server and metric.
pub(super) fn render(config: &Config, published: &StatusSnapshot) -> String {
    let view = published.zookeeper.view(&published.timing);
    let mut text = String::new();
    let mut metric = |name: &str, help: &str, value: &dyn Fn(&ServerView) -> Option<u64>| {
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
        for server in &view.servers {
            if let Some(value) = value(server) {
                let (scope, member, address) = (&config.cluster, &config.name, &server.address);
                let _ = writeln!(text, "{name}{{scope=\"{scope}\",name=\"{member}\",server=\"{address}\"}} {value}");
            }
        }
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
    text
}
