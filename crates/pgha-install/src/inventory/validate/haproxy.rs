//! Section `[haproxy]`.

use super::values;
use crate::inventory::model::Haproxy;
use crate::inventory::problem::Problems;
use crate::inventory::schema::HaproxySection;

/// In seconds: long enough for the standbys to replay a burst of writes.
const MAX_READ_LAG: u32 = 20;

const LOOPBACK: &str = "127.0.0.0/8";

pub(super) fn haproxy(section: &HaproxySection, restricts_clients: bool, problems: &mut Problems) -> Haproxy {
    let networks = match &section.stats_networks {
        None => [LOOPBACK, "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].map(str::to_owned).to_vec(),
        Some(networks) => {
            values::cidrs(networks, "haproxy.stats_networks", problems);
            // The installer verifies the page from the HAProxy host itself.
            [LOOPBACK.to_owned()].into_iter().chain(networks.get_ref().iter().cloned()).collect()
        }
    };
    Haproxy {
        port: values::port(section.port.as_ref(), 5432, "haproxy.port", problems),
        read_port: values::port(section.read_port.as_ref(), 5433, "haproxy.read_port", problems),
        stats_port: values::port(section.stats_port.as_ref(), 7000, "haproxy.stats_port", problems),
        stats_networks: networks,
        stats_tls: section.stats_tls.unwrap_or(true),
        restricts_clients,
        idle_timeout: section.idle_timeout.and_then(|limit| limit.0),
        max_read_lag: section.max_read_lag.map_or(Some(MAX_READ_LAG), |limit| limit.0),
        read_balance: section.read_balance,
    }
}
