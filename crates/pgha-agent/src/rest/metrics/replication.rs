//! The metrics of replication and failover: lag, synchronous standbys, tags and the number of failovers.

use pgha_core::types::time::Millis;
use pgha_core::wire::ClusterConfig;

use super::exposition::Exposition;
use crate::context::Context;
use crate::ha_loop::StatusSnapshot;

pub(super) fn render(out: &mut Exposition, context: &Context, published: &StatusSnapshot) {
    let status = &published.status;
    let is_standby = published.running && published.is_standby();
    out.gauge(
        "pgha_replay_lag_milliseconds",
        "Age of the oldest WAL that this standby has not replayed; +Inf if that WAL predates the agent's start.",
        is_standby.then(|| lag(published.staleness.behind)),
    );
    let settings = published.documents.config.as_ref().map(ClusterConfig::settings);
    let wanted = settings.filter(|it| it.is_synchronous()).map_or(0, |it| it.synchronous_node_count);
    out.gauge(
        "pgha_synchronous_standbys_wanted",
        "The setting synchronous_node_count; 0 if synchronous mode is off.",
        Some(wanted),
    );
    let synchronous = status.replication.iter().filter(|row| matches!(row.sync_state.as_str(), "sync" | "quorum"));
    out.gauge(
        "pgha_synchronous_standbys",
        "Number of synchronous or quorum standbys that are connected to this member.",
        Some(synchronous.count()),
    );
    out.gauges(
        "pgha_tag",
        "1 if this member has the tag.",
        "tag",
        [
            ("delay", u8::from(status.tags.is_delayed())),
            ("nofailover", u8::from(status.tags.nofailover())),
            ("nostream", u8::from(status.tags.nostream())),
        ],
    );
    out.counter(
        "pgha_failovers_total",
        "Automatic failovers to this member since the agent started, without switchovers.",
        context.measurements.failovers(),
    );
}

fn lag(behind: Millis) -> String {
    if behind == Millis(u64::MAX) { "+Inf".to_owned() } else { behind.0.to_string() }
}
