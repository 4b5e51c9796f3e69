//! `POST /pgha/source`: checks whether this member's files allow another member to rewind or clone from it.

use axum::extract::State;
use tokio::sync::Mutex;

use super::api::{Answer, Api, Refusal, json};
use crate::monitors::readiness::preflight;

/// One scan at a time, so that a disk that hangs holds only one thread.
static SCANNING: Mutex<()> = Mutex::const_new(());

/// Scans the data directory now, on another thread.
pub(super) async fn report(State(api): State<Api>) -> Answer {
    let turn = SCANNING.lock().await;
    let scan = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        preflight::source_report(&api.context)
    });
    Ok(json(&scan.await.map_err(Refusal::unavailable)?))
}
