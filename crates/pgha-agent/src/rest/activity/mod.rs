//! What PostgreSQL does for its clients: `GET /pgha/activity` for `pghactl top`, and `GET /metrics/postgres` for Prometheus.

mod sample;

use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse as _;
use pgha_client::Client;
use pgha_core::config::EXPORTER_PORT;
use pgha_postgres::client::connection::Connection;
use tokio::sync::Mutex;

use super::api::{Answer, Api, Refusal, json};
use crate::pooler::PooledClients;

/// For a query. It equals the session's `statement_timeout`, so none outlives its request for long.
const DEADLINE: Duration = Duration::from_secs(5);

/// Samples take one connection between them. A login that waits for a lock stays here, because it keeps its slot if abandoned.
static PENDING: Mutex<Option<Connection>> = Mutex::const_new(None);

pub(super) async fn activity(State(api): State<Api>) -> Answer {
    let mut pending = PENDING.lock().await;
    let asked = Instant::now();
    let clients = PooledClients::ask(&api.context.reloadable.current()).await;
    let mut connection = pending.take().unwrap_or_else(|| Connection::new(&api.context.config, DEADLINE));
    let sampled = sample::take(&mut connection).await;
    *pending = connection.is_opening().then_some(connection);
    let mut activity =
        sampled.map_err(|error| Refusal::unavailable(format_args!("cannot query PostgreSQL: {error}")))?;
    clients.name(&mut activity, asked.elapsed());
    Ok(json(&activity))
}

/// Relays a scrape, so that the exporter needs no open port, certificate or password of its own.
pub(super) async fn exporter_metrics() -> Answer {
    let scrape = async { Client::new(&format!("127.0.0.1:{EXPORTER_PORT}"))?.large_document("/metrics").await };
    let text = scrape.await.map_err(|error| {
        tracing::debug!(%error, "cannot scrape the exporter");
        Refusal::unavailable("postgres_exporter does not answer; check `systemctl status pgha-exporter`")
    })?;
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response())
}
