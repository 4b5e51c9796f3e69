//! `POST /failsafe`: a primary that cannot reach ZooKeeper requests this member's promise not to become the leader.

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use pgha_core::wire::rest::FailsafeBody;
use pgha_host::clock;

use super::api::{Answer, Api, Now, Refusal};
use crate::fencing::failsafe_promise::FailsafePrimary;

/// Answered without the loop: it may be waiting for ZooKeeper itself.
pub(super) async fn promise(State(api): State<Api>, Now(published): Now, body: Bytes) -> Answer {
    let asked = FailsafeBody::parse(&body).map_err(Refusal::bad)?;
    let Some(epoch) = asked.epoch.or(asked.frozen_epoch) else {
        return Err(Refusal::bad("a failsafe request must contain the leader's `epoch`"));
    };
    if asked.frozen_epoch.is_some() {
        let allowed = api.context.promises.lock().may_thaw();
        allowed.map_err(|refusal| Refusal(StatusCode::INTERNAL_SERVER_ERROR, refusal.to_string()))?;
    }
    match api.context.promises.give(asked.name.clone(), epoch, clock::now(), published.timing.ttl) {
        Ok(()) => {
            tracing::debug!(to = %asked.name, %epoch, "accepted a failsafe request");
            if let Some(address) = asked.postgres_address() {
                api.context.promises.set_primary(FailsafePrimary { name: asked.name, address });
            }
            let lsn = published.position.map_or(0, |position| position.at.lsn.0);
            Ok(([("lsn", lsn.to_string())], "Accepted").into_response())
        }
        Err(refusal) => {
            tracing::warn!(to = %asked.name, %epoch, %refusal, "rejected a failsafe request");
            Err(Refusal(StatusCode::INTERNAL_SERVER_ERROR, refusal.to_string()))
        }
    }
}
