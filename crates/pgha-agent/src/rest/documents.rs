//! The read-only status endpoints.

use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use pgha_core::wire::rest::{ClusterDocs, ClusterView};

use super::access::Clearance;
use super::api::{Api, Now, json, text_of};
use super::metrics;
use super::pgha_status::pgha_status;
use crate::context::Context;
use crate::ha_loop::StatusSnapshot;

pub(super) async fn patroni(Now(published): Now) -> Response {
    text_of(StatusCode::OK, published.status_text.clone())
}

pub(super) async fn pgha(State(api): State<Api>, Now(published): Now) -> Response {
    json(&pgha_status(&api.context, &published))
}

pub(super) async fn discarded(State(api): State<Api>) -> Response {
    json(&api.context.quarantined.recent().await.discarded)
}

pub(super) async fn unanalyzed(State(api): State<Api>) -> Response {
    json(&api.context.quarantined.recent().await.unanalyzed)
}

pub(super) async fn table_counters(State(api): State<Api>) -> Response {
    let counters = api.context.measurements.table_counters().clone();
    json(&counters)
}

pub(super) async fn cluster(State(api): State<Api>, Now(published): Now) -> Response {
    json(&cluster_view(&api.context, &published))
}

pub(super) fn cluster_view(context: &Context, published: &StatusSnapshot) -> ClusterView {
    let documents = &published.documents;
    let settings = documents.config.as_ref().map(|config| config.settings().clone()).unwrap_or_default();
    ClusterView::build(&ClusterDocs {
        scope: &context.config.cluster,
        members: &documents.members,
        leader: documents.leader.as_ref(),
        status: &documents.status,
        sync: &documents.sync,
        failover: Some(&*documents.failover).filter(|request| !request.is_empty()),
        refusal: documents.refusal.as_ref(),
        settings: &settings,
        site: published.site.as_ref(),
    })
}

pub(super) async fn failsafe(Now(published): Now) -> Response {
    let record = &published.documents.failsafe;
    if record.members.is_empty() { StatusCode::BAD_GATEWAY.into_response() } else { json(&**record) }
}

pub(super) async fn history(Now(published): Now) -> Response {
    json(&*published.documents.history)
}

pub(super) async fn config(Now(published): Now, Extension(clearance): Extension<Clearance>) -> Response {
    match published.documents.config.as_ref() {
        Some(config) if clearance == Clearance::Everything => json(config.raw()),
        Some(config) => json(&config.without_secrets()),
        None => StatusCode::BAD_GATEWAY.into_response(),
    }
}

pub(super) async fn metrics(State(api): State<Api>, Now(published): Now) -> Response {
    let text = metrics::render(&api.context, &published);
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
}
