//! The metrics of this member and its PostgreSQL. A gauge without labels of its own is one row in the table of
//! [`render`].

use pgha_core::types::lsn::Lsn;
use pgha_core::wire::rest::Xlog;
use pgha_core::wire::{MemberRole, SynchronousMode};
use pgha_host::clock;

use super::exposition::Exposition;
use crate::context::Context;
use crate::ha_loop::StatusSnapshot;
use crate::rest::health::loop_age;

pub(super) fn render(out: &mut Exposition, context: &Context, published: &StatusSnapshot) {
    let config = &context.config;
    let now = clock::now();
    let status = &published.status;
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
    let replays = published.running && published.is_standby() && !streams;
    let documents = &published.documents;
    let settings = documents.config.as_ref().map(pgha_core::wire::ClusterConfig::settings);
    let failsafe = settings.is_some_and(|settings| settings.failsafe_mode);
    let quorum = settings.is_some_and(|settings| settings.synchronous_mode == SynchronousMode::Quorum);
    let lease = published.service.lease.filter(|_| published.service.leads);
    let lease_left = lease.map_or(0, |lease| lease.fence_at(&published.timing).since(now).0);
    for (name, help, value) in [
        ("patroni_postgres_running", "1 if PostgreSQL responds to the agent.", flag(published.running)),
        (
            "patroni_postmaster_start_time",
            "Start time of the postmaster (Unix time).",
            unix_time(status.postmaster_start_time.as_deref()),
        ),
        ("patroni_primary", "1 if PostgreSQL runs as a primary.", is(MemberRole::Primary)),
        ("patroni_standby_leader", "1 if this member leads a standby cluster.", is(MemberRole::StandbyLeader)),
        ("patroni_replica", "1 if PostgreSQL runs as a standby.", is(MemberRole::Replica)),
        ("patroni_sync_standby", "1 if this member is a synchronous standby.", flag(!quorum && status.sync_standby)),
        ("patroni_xlog_location", "WAL position of the primary, in bytes.", location),
        ("patroni_xlog_received_location", "WAL position that the standby has received, in bytes.", received),
        ("patroni_xlog_replayed_location", "WAL position that the standby has replayed, in bytes.", replayed),
        (
            "patroni_xlog_replayed_timestamp",
            "Commit time of the last replayed transaction (Unix time).",
            unix_time(replayed_at),
        ),
        ("patroni_xlog_paused", "1 if WAL replay is paused.", flag(paused)),
        ("patroni_postgres_streaming", "1 if the standby is streaming.", flag(streams)),
        ("patroni_postgres_in_archive_recovery", "1 if the standby runs without streaming.", flag(replays)),
        (
            "patroni_postgres_server_version",
            "PostgreSQL version, as in server_version_num.",
            u64::from(status.server_version.unwrap_or(0)),
        ),
        ("patroni_cluster_unlocked", "1 if no member holds the leader lock.", flag(status.cluster_unlocked)),
        (
            "patroni_failsafe_mode_is_active",
            "1 if failsafe mode is in use because ZooKeeper is unreachable.",
            flag(status.failsafe_mode_is_active),
        ),
        ("patroni_failsafe_mode_enabled", "1 if failsafe mode is enabled.", flag(failsafe)),
        (
            "patroni_failsafe_member",
            "1 if this member is on the failsafe list.",
            flag(documents.failsafe.members.contains_key(&config.name)),
        ),
        ("patroni_quorum_standby", "1 if this member is a quorum standby.", flag(quorum && status.sync_standby)),
        (
            "pgha_quarantine_bytes",
            "Size of the discarded WAL that this member keeps.",
            context.quarantined.last().bytes,
        ),
        ("pgha_archive_time", "Time of the last archived WAL file (Unix time).", published.archiver.archived),
        ("pgha_archive_failed_time", "Time of the last archiving failure (Unix time).", published.archiver.failed),
        ("pgha_can_lead", "1 if this member's own state allows promotion.", flag(published.can_lead)),
        (
            "patroni_postgres_timeline",
            "Timeline ID of PostgreSQL.",
            u64::from(status.timeline.map_or(0, |timeline| timeline.0)),
        ),
        (
            "patroni_dcs_last_seen",
            "Time of the last response from ZooKeeper (Unix time).",
            status.dcs_last_seen.unwrap_or(0),
        ),
        ("patroni_pending_restart", "1 if a changed parameter needs a restart.", flag(status.pending_restart)),
        ("patroni_is_paused", "1 if automatic failover is paused.", flag(status.pause)),
        ("pgha_leader", "1 if this member is the primary and its lease is valid.", flag(published.is_primary(now))),
        ("pgha_lease_milliseconds", "Time until the primary is fenced unless it renews its lease.", lease_left),
        (
            "pgha_patience_milliseconds",
            "Early failover timeout of this standby; 0 if it waits for the lease to expire.",
            published.patience.map_or(0, |patience| patience.0),
        ),
        ("pgha_epoch", "Number of the latest leader term.", published.epoch.map_or(0, |epoch| epoch.0)),
        ("pgha_watchdog_armed", "1 if the kernel watchdog is armed.", flag(published.watchdog == "armed")),
        (
            "pgha_zookeeper_slowest_milliseconds",
            "Slowest ZooKeeper response in the last minute.",
            published.zookeeper.slowest.0,
        ),
        (
            "pgha_zookeeper_margin_milliseconds",
            "Renewal latency above which the primary loses its lease.",
            published.timing.renewal_margin().0,
        ),
        ("pgha_loop_age_milliseconds", "Time since the last iteration of the HA loop.", loop_age(published, now).0),
    ] {
        out.gauge(name, help, Some(value));
    }
    out.gauges(
        "pgha_places",
        "Maximum number of connections, walsenders or replication slots.",
        "of",
        published.places.map(|(of, places, _)| (of, places)),
    );
    out.gauges(
        "pgha_places_taken",
        "Connections, walsenders or replication slots in use.",
        "of",
        published.places.map(|(of, _, taken)| (of, taken)),
    );
}

/// Converts a PostgreSQL timestamp to Unix time; 0 if there is none.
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
