//! `GET /pgha/backups`, which reads the repositories, and `GET /pgha/restore-test`.

use axum::extract::State;
use axum::response::Response;
use pgha_core::wire::rest::{Backups, LastRestoreTest};
use tokio::sync::Mutex;

use super::api::{Answer, Api, Refusal, json};
use crate::archive::listing;

/// The request needs no password, so concurrent ones must not start pgBackRest many times over.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

pub(super) async fn backups(State(api): State<Api>) -> Answer {
    let _turn = ONE_AT_A_TIME.lock().await;
    let catalog = listing::catalog(&api.context.config).await.map_err(Refusal::unavailable)?;
    Ok(json(&Backups { catalog, restore_test: api.context.restore_test.get() }))
}

pub(super) async fn restore_test(State(api): State<Api>) -> Response {
    json(&LastRestoreTest { restore_test: api.context.restore_test.get() })
}
