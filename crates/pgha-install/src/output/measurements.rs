//! The disk and network measurements of `pgha-install check`, as data and as text.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The measurements of one host.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Measurements {
    /// Round trip to each other host, in milliseconds, by its address.
    pub round_trips: BTreeMap<String, f64>,
    /// Path MTU to each other host, in bytes, by its address.
    pub mtu: BTreeMap<String, u32>,
    /// The 99th percentile of the latency of a synchronous 8 KiB write, in milliseconds, by directory.
    pub syncs: BTreeMap<String, f64>,
    /// Unreachable ports of other hosts, each with `refused` or `silent`.
    pub closed: Vec<(String, u16, String)>,
    /// Whether NTP synchronizes the clock.
    pub clock: bool,
    /// Other running services that manage PostgreSQL.
    pub managers: Vec<String>,
    /// The hypervisor, if the host is a virtual machine.
    #[serde(default)]
    pub hypervisor: Option<String>,
    /// CPU steal time since the boot, as a percentage of the time in which the host had work.
    #[serde(default)]
    pub steal: f64,
}

/// The measurements of all hosts, as they are stored next to the inventory.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct SavedMeasurements {
    /// When they were measured.
    pub at: jiff::Timestamp,
    /// By host.
    pub hosts: BTreeMap<String, Measurements>,
}

/// One host's measurements in one line.
pub(super) fn render(host: &str, figures: &Measurements) -> String {
    let syncs =
        figures.syncs.iter().map(|(disk, millis)| format!("a synchronous write to {disk} takes up to {millis:.1} ms"));
    let mut parts: Vec<String> = syncs.collect();
    if let Some(longest) = figures.round_trips.values().copied().max_by(f64::total_cmp) {
        parts.push(format!("a round trip to another host takes up to {longest:.2} ms"));
    }
    format!("{host}: {}", parts.join("; "))
}
