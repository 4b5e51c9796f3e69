//! `GET /metrics`: Patroni's names, so that dashboards work, and a few of our own.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use pgha_core::config::Config;
use pgha_core::types::lsn::Lsn;
use pgha_core::wire::rest::{ServerView, ServerWord, Xlog};
use pgha_core::wire::{MemberRole, SynchronousMode};
use pgha_host::clock;

use super::health::loop_age;
use crate::context::Context;
use crate::ha_loop::Published;

pub(super) fn render(context: &Context, published: &Published) -> String {
    let config = &context.config;
    let now = clock::now();
    let status = &published.status;
    let labels = format!("{{scope=\"{}\",name=\"{}\"}}", config.cluster, config.name);
    let flag = u64::from;
    let is = |role: MemberRole| flag(published.running && status.role == role);
    let (location, received, replayed, replayed_at, paused) = match &status.xlog {
        Some(Xlog::Primary { location }) => (location.0, 0, 0, None, false),
        Some(Xlog::Standby { received_location, replayed_location, replayed_timestamp, paused }) => {
            let position = |it: &Option<Lsn>| it.unwrap_or_default().0;
            (0, position(received_location), position(replayed_location), replayed_timestamp.as_deref(), *paused)
        }
        None => (0, 0, 0, None, false),
    };
    let streams = status.replication_state.as_deref() == Some("streaming");
    let replays = published.running && status.role == MemberRole::Replica && !streams;
    let documents = &published.documents;
    let settings = documents.config.as_ref().map(pgha_core::wire::ClusterConfig::settings);
    let failsafe = settings.is_some_and(|settings| settings.failsafe_mode);
    let quorum = settings.is_some_and(|settings| settings.synchronous_mode == SynchronousMode::Quorum);
    let lease = published.service.lease.filter(|_| published.service.leads);
    let lease_left = lease.map_or(0, |lease| lease.fence_at(&published.timing).since(now).0);
    let mut text = String::new();
    for (name, help, value) in [
        ("patroni_postgres_running", "Postgres answers.", flag(published.running)),
        (
            "patroni_postmaster_start_time",
            "When Postgres was started (Unix time).",
            unix_time(status.postmaster_start_time.as_deref()),
        ),
        ("patroni_primary", "Postgres accepts writes.", is(MemberRole::Primary)),
        ("patroni_replica", "Postgres is a standby.", is(MemberRole::Replica)),
        ("patroni_sync_standby", "Commits wait for this standby.", flag(!quorum && status.sync_standby)),
        ("patroni_xlog_location", "Write position of a primary.", location),
        ("patroni_xlog_received_location", "Received position of a standby.", received),
        ("patroni_xlog_replayed_location", "Replayed position of a standby.", replayed),
        (
            "patroni_xlog_replayed_timestamp",
            "When the newest transaction that a standby has replayed was committed (Unix time).",
            unix_time(replayed_at),
        ),
        ("patroni_xlog_paused", "Replay is paused.", flag(paused)),
        ("patroni_postgres_streaming", "The standby streams.", flag(streams)),
        ("patroni_postgres_in_archive_recovery", "The standby replays from the archive.", flag(replays)),
        ("patroni_postgres_server_version", "Version of Postgres.", u64::from(status.server_version.unwrap_or(0))),
        ("patroni_cluster_unlocked", "Nobody leads.", flag(status.cluster_unlocked)),
        (
            "patroni_failsafe_mode_is_active",
            "ZooKeeper is silent, and failsafe mode bridges that.",
            flag(status.failsafe_mode_is_active),
        ),
        ("patroni_failsafe_mode_enabled", "Failsafe mode is on.", flag(failsafe)),
        (
            "patroni_failsafe_member",
            "A primary in failsafe mode counts on this member.",
            flag(documents.failsafe.members.contains_key(&config.name)),
        ),
        ("patroni_quorum_standby", "This standby has a vote (quorum commit).", flag(quorum && status.sync_standby)),
        (
            "pgha_quarantine_bytes",
            "WAL in quarantine, which the cluster does not have.",
            context.quarantined.last().bytes,
        ),
        ("pgha_archive_time", "When a primary last archived WAL (Unix time).", published.archiver.archived),
        ("pgha_archive_failed_time", "When that last failed (Unix time).", published.archiver.failed),
        ("pgha_can_lead", "Nothing about this member itself keeps it from leading.", flag(published.can_lead)),
        ("patroni_postgres_timeline", "Timeline.", u64::from(status.timeline.map_or(0, |timeline| timeline.0))),
        ("patroni_dcs_last_seen", "When ZooKeeper was last seen (Unix time).", status.dcs_last_seen.unwrap_or(0)),
        ("patroni_pending_restart", "A changed setting waits for a restart.", flag(status.pending_restart)),
        ("patroni_is_paused", "Automatic failover is paused.", flag(status.pause)),
        ("pgha_leader", "This member leads and its lease holds.", flag(published.is_primary(now))),
        ("pgha_lease_milliseconds", "How long the lease still holds.", lease_left),
        (
            "pgha_patience_milliseconds",
            "How long after a renewal of the leader's lease this standby takes it for lost; 0 where it waits for the lease.",
            published.patience.map_or(0, |patience| patience.0),
        ),
        ("pgha_epoch", "Number of the newest leadership.", published.epoch.map_or(0, |epoch| epoch.0)),
        ("pgha_watchdog_armed", "The kernel watchdog is armed.", flag(published.watchdog == "armed")),
        (
            "pgha_zookeeper_slowest_milliseconds",
            "How long the slowest answer of ZooKeeper in the last minute took.",
            published.zookeeper.slowest.0,
        ),
        (
            "pgha_zookeeper_margin_milliseconds",
            "How long a renewal may take, each time, before a lease ends.",
            published.timing.renewal_margin().0,
        ),
        ("pgha_loop_age_milliseconds", "Time since the agent's loop went round.", loop_age(published, now).0),
    ] {
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n{name}{labels} {value}");
    }
    for (metric, help) in [("pgha_places", "Places of the server."), ("pgha_places_taken", "Those that are taken.")] {
        let _ = writeln!(text, "# HELP {metric} {help}\n# TYPE {metric} gauge");
        for (of, places, taken) in published.places {
            let value = if metric == "pgha_places" { places } else { taken };
            let (scope, name) = (&config.cluster, &config.name);
            let _ = writeln!(text, "{metric}{{scope=\"{scope}\",name=\"{name}\",of=\"{of}\"}} {value}");
        }
    }
    text.push_str(&servers(config, published));
    text.push_str(&super::slot_metrics::render(config, published));
    if !published.findings.is_empty() {
        let _ = writeln!(text, "# HELP pgha_finding What an operator should know.\n# TYPE pgha_finding gauge");
        let mut counts = BTreeMap::<&str, usize>::new();
        for finding in published.findings.keys() {
            *counts.entry(finding.code()).or_default() += 1;
        }
        for (code, count) in counts {
            let (scope, name) = (&config.cluster, &config.name);
            let _ = writeln!(text, "pgha_finding{{scope=\"{scope}\",name=\"{name}\",code=\"{code}\"}} {count}");
        }
    }
    if let Some((reason, _)) = &published.reason {
        let _ = writeln!(
            text,
            "# HELP pgha_reason Why this member is what it is.\n# TYPE pgha_reason gauge\n\
             pgha_reason{{scope=\"{}\",name=\"{}\",code=\"{}\"}} 1",
            config.cluster,
            config.name,
            reason.code()
        );
    }
    text
}

/// One line for each of ZooKeeper's servers and each thing that is known of it.
fn servers(config: &Config, published: &Published) -> String {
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
    metric("pgha_zookeeper_serving", "This server of ZooKeeper serves this member.", &|server| {
        Some(u64::from(server.state == ServerWord::Serving))
    });
    metric("pgha_zookeeper_leader", "It leads the others.", &|server| {
        Some(u64::from(matches!(server.mode.as_deref(), Some("leader" | "standalone"))))
    });
    metric("pgha_zookeeper_connected", "This member's session is on it.", &|server| Some(server.connected.into()));
    metric("pgha_zookeeper_latency_milliseconds", "How long it took to say how it is.", &|server| server.latency_ms);
    text
}

/// Seconds, of a time as Postgres prints it; 0 where there is none.
fn unix_time(text: Option<&str>) -> u64 {
    let time = text.and_then(|text| text.parse::<jiff::Timestamp>().ok());
    time.and_then(|time| u64::try_from(time.as_second()).ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::unix_time;

    #[test]
    fn times_are_read_as_postgres_prints_them() {
        assert_eq!(unix_time(Some("2026-01-01 10:00:00.5+02")), 1_767_254_400);
        assert_eq!(unix_time(Some("2026-01-01 10:00:00+05:30")), 1_767_241_800);
        assert_eq!([None, Some("infinity")].map(unix_time), [0, 0]);
    }
}
