//! The routing table of the REST API. Health checks are matched earlier, in [`super::health`].

use axum::extract::DefaultBodyLimit;
use axum::routing::{MethodRouter, get, options, patch, post};
use axum::{Router, middleware};

use super::api::Api;
use super::{
    access, activity, adoption, audit, backup_offers, backup_request, backups, body_limit, configuration,
    continue_alone, documents, failsafe, forward, health, lost_hosts, page, pooler, prewarm, restart, restore,
    restore_point, site, source, switchover, unlogged, upgrade, upgrade_files, wal, witness,
};

/// All routes except the health checks.
pub(super) fn router(api: Api) -> Router {
    let forwarded = [
        ("/patroni", get(documents::patroni)),
        ("/pgha", get(documents::pgha)),
        ("/pgha/backups", get(backups::backups)),
        ("/pgha/restore-test", get(backups::restore_test)),
        ("/pgha/discarded", get(documents::discarded)),
        ("/pgha/unanalyzed", get(documents::unanalyzed)),
        ("/pgha/unlogged", get(unlogged::unlogged)),
        ("/pgha/requests", get(audit::list)),
        ("/pgha/restore", get(restore::status)),
        ("/pgha/site", get(site::report)),
        ("/pgha/upgrade", get(upgrade::status)),
        ("/cluster", get(documents::cluster)),
        ("/history", get(documents::history)),
    ];
    let documents = [
        ("/pgha/backup", get(backup_request::status)),
        ("/pgha/backup-requests", get(backup_offers::offered)),
        ("/pgha/table-counters", get(documents::table_counters)),
        ("/pgha/wal", get(wal::file)),
        ("/pgha/lost-hosts", get(lost_hosts::lost_hosts)),
        ("/pgha/site/primary", get(adoption::check).options(adoption::check)),
        ("/witness", options(witness::probe)),
        ("/config", get(documents::config)),
        ("/failsafe", get(documents::failsafe)),
        ("/metrics", get(documents::metrics)),
        ("/metrics/postgres", get(activity::exporter_metrics)),
    ];
    let changes = [
        ("/config", patch(configuration::patch).put(configuration::put)),
        ("/reload", post(configuration::reload)),
        ("/switchover", post(switchover::switchover).delete(switchover::cancel)),
        ("/failover", post(switchover::failover)),
        ("/restart", post(restart::restart).delete(restart::cancel)),
        ("/reinitialize", post(restart::reinitialize)),
        ("/failsafe", post(failsafe::promise)),
        ("/witness", post(witness::witness)),
        ("/pgha/backup", post(backup_request::request)),
        ("/pgha/continue-alone", post(continue_alone::continue_alone)),
        ("/pgha/hot-blocks", post(prewarm::hot_blocks)),
        ("/pgha/prewarm", post(prewarm::hurry)),
        ("/pgha/pooler/reconnect", post(pooler::reconnect)),
        ("/pgha/requests", post(audit::note)),
        ("/pgha/restore-point", post(restore_point::create)),
        ("/pgha/site", post(site::change)),
        ("/pgha/site/hold", post(adoption::hold).delete(adoption::release)),
        ("/pgha/upgrade", post(upgrade::request)),
        ("/pgha/upgrade/files", post(upgrade_files::files)),
        ("/pgha/wal", post(wal::own_segment)),
        ("/pgha/source", post(source::report)),
        ("/pgha/restore", post(restore::request).delete(restore::cancel)),
    ];
    let forwarded = routes(forwarded).route_layer(middleware::from_fn_with_state(api.clone(), forward::to_member));
    let changes = routes(changes)
        .route_layer(middleware::from_fn_with_state(api.clone(), audit::record))
        .route_layer(DefaultBodyLimit::max(body_limit::BYTES))
        .route_layer(middleware::from_fn(body_limit::check))
        .route_layer(middleware::from_fn_with_state(api.clone(), access::check));
    // Queries can have data values.
    let operators = routes([("/pgha/activity", get(activity::activity))])
        .route_layer(middleware::from_fn_with_state(api.clone(), access::check));
    let private = middleware::from_fn_with_state(api.clone(), access::private);
    routes(documents)
        .merge(forwarded)
        .merge(routes(page::routes()))
        .merge(changes)
        .merge(operators)
        .route_layer(private)
        .fallback(health::nowhere)
        .with_state(api)
}

/// As in Patroni, a trailing slash is ignored.
fn routes<const N: usize>(calls: [(&str, MethodRouter<Api>); N]) -> Router<Api> {
    calls
        .into_iter()
        .fold(Router::new(), |router, (path, call)| router.route(path, call.clone()).route(&format!("{path}/"), call))
}
