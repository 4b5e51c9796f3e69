//! Runs the dashboard's queries as Grafana would. It follows the faults, so that alerts and findings have a history.

use anyhow::{Result, ensure};
use pgha_lab::{cluster::BALANCER, faults::CONVERGED};
use serde_json::Value;

use super::prometheus::DIRECTORY;
use super::query::{Prometheus, list};
use crate::site::Site;

pub(crate) fn every_query_has_data(site: &Site<'_>) -> Result<String> {
    let prometheus = Prometheus::of(site)?;
    let text = site.lab.host(BALANCER)?.run(&format!("cat {DIRECTORY}/pgha.dashboard.json"))?;
    let dashboard: Value = serde_json::from_str(&text)?;
    // A crash resets the archiver's statistics.
    site.cluster()?.write("CREATE TABLE archived (); DROP TABLE archived; SELECT pg_switch_wal()")?;
    // A time of 0 means "unknown", which would pass for data.
    for metric in ["pgha_leader", "pgha_backup_time", "pgha_archive_time", "pgha_restore_test_time"] {
        prometheus.await_some(&format!("{metric} > 0"), CONVERGED)?;
    }
    let clusters = prometheus.get("label/scope/values")?;
    ensure!(clusters == serde_json::json!(["main"]), "the variable `cluster` would offer {clusters}");

    let (mut count, mut empty) = (0, Vec::new());
    for panel in list(&dashboard["panels"]) {
        for target in list(&panel["targets"]) {
            let query = target["expr"].as_str().unwrap_or_default();
            // This cluster has no second site.
            if query.contains("pgha_site_") {
                continue;
            }
            let query = query.replace("$cluster", "main").replace("$__rate_interval", "15s").replace("$__range", "10m");
            let series =
                if target["instant"] == true { prometheus.query(&query)? } else { prometheus.query_range(&query)? };
            if series.is_empty() {
                empty.push(format!("{}: {query}", panel["title"]));
            }
            count += 1;
        }
    }
    ensure!(count > 20 && empty.is_empty(), "of {count} queries, these return nothing:\n{}", empty.join("\n"));
    Ok(format!("all {count} queries return data"))
}
