//! The metrics of a cluster that has another site or a source.

use super::exposition::Exposition;
use crate::ha_loop::StatusSnapshot;

pub(super) fn render(out: &mut Exposition, published: &StatusSnapshot) {
    let Some(site) = &published.site else { return };
    out.gauges("pgha_site_mode", "1 for the mode of this site.", "mode", [(site.mode, 1)]);
    out.gauge("pgha_site_generation", "Number of the latest known promotion of a site.", Some(site.generation));
    out.gauge("pgha_site_lag_bytes", "WAL of the source that this member has not replayed.", site.lag_bytes);
    out.gauge(
        "pgha_site_lag_milliseconds",
        "Time since this member was known to have all of the source's WAL; +Inf if it has not caught up yet.",
        // Without a sample, no alert would fire.
        site.lag_ms.map(|ms| ms.to_string()).or_else(|| site.mode.is_standby().then(|| "+Inf".to_owned())),
    );
    out.gauge(
        "pgha_other_site_reachable",
        "1 if the other site or the source responds.",
        Some(u8::from(site.failure.is_none())),
    );
    out.gauge("pgha_other_site_primary", "1 if a primary responds there.", Some(u8::from(site.source.is_some())));
    out.gauges(
        "pgha_other_site_mode",
        "1 for the mode of the other site.",
        "mode",
        site.other_mode.map(|mode| (mode, 1)),
    );
}
