//! Builds the body of `GET /pgha`, which `pghactl why` shows.

use pgha_core::types::time::Millis;
use pgha_core::wire::IsoTime;
use pgha_core::wire::rest::{FindingView, PghaStatus};
use pgha_host::clock;

use crate::context::Context;
use crate::ha_loop::StatusSnapshot;

/// Remaining times are computed for the moment of the request.
pub(super) fn pgha_status(context: &Context, published: &StatusSnapshot) -> PghaStatus {
    let now = clock::now();
    let promise = published.promise.as_ref().filter(|promise| promise.holds(now));
    let (reason, code, since) = match &published.reason {
        Some((reason, since)) => (reason.to_string(), reason.code(), *since),
        None => ("the agent has just started".to_owned(), "starting", jiff::Timestamp::now()),
    };
    PghaStatus {
        name: published.name.clone(),
        version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        boot: context.promises.boot().mark(),
        reason,
        code: code.to_owned(),
        since: IsoTime::utc(since),
        epoch: published.epoch,
        lease_ms: published
            .service
            .lease
            .filter(|_| published.service.leads)
            .map(|l| l.fence_at(&published.timing).since(now).0),
        watchdog: published.watchdog.clone().into_owned(),
        timeline: published.position.map(|position| position.at.timeline),
        position: published.position.map(|position| position.at.lsn),
        position_complete: published.position.is_some_and(|position| position.at.complete),
        detached: published.position.is_some_and(|position| position.detached),
        left_after: published.position.and_then(|position| position.left_after),
        without_place: published.without_place.clone(),
        looked_ms_ago: published.position.map(|position| now.since(position.looked).0),
        can_lead: published.can_lead,
        patience_ms: published.patience.map(|patience| patience.0),
        takeover: published.takeover.as_deref().cloned(),
        promised: promise.map(|promise| (promise.to.clone(), promise.until.since(now).0)),
        capacity: published.capacity.clone(),
        wanted_capacity: published.wanted_capacity.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect(),
        own_settings: published.own_settings.clone(),
        balancers: context.balancers.asking(now, Millis(published.timing.base_ttl().0 / 4)),
        findings: published.findings.iter().map(|(finding, since)| FindingView::new(finding, *since)).collect(),
        vitals: context.measurements.vitals(),
        zookeeper: Some(published.zookeeper.view(&published.timing)),
        disturbances: context.disturbances.lock().history.views(),
        site: published.site.clone(),
    }
}
