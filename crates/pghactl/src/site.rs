//! Describes a cluster that has another site or a source.

use pgha_core::wire::rest::SiteStatus;

/// One line with the mode, what is known of the other site, and the lag.
pub(crate) fn summary(site: &SiteStatus) -> String {
    let other = if site.mode.is_standby() { "source" } else { "other site" };
    let state = match (&site.source, &site.failure, site.other_mode) {
        (Some(primary), ..) => format!("primary at {primary}"),
        (None, Some(why), _) => format!("unreachable ({why})"),
        (None, None, Some(mode)) if mode.is_standby() => mode.to_string(),
        (None, None, _) => "no primary".to_owned(),
    };
    let bytes = site.lag_bytes.map(|bytes| format!("{} MiB", bytes >> 20));
    let lag: Vec<String> = bytes.into_iter().chain(site.lag_ms.map(|ms| format!("{} s", ms / 1000))).collect();
    let lag = if lag.is_empty() { String::new() } else { format!("; lag: {}", lag.join(", ")) };
    format!("Site: {}, generation {}; {other}: {state}{lag}", site.mode, site.generation)
}

/// What the holder of the leader lock is called.
pub(crate) fn leader_title(is_standby_cluster: bool) -> &'static str {
    if is_standby_cluster { "standby leader" } else { "primary" }
}
