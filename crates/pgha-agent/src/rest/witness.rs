//! A member that hears nothing of a leader asks whether this one does: the link between the two may be all that is broken.

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use pgha_core::wire::rest::WitnessBody;
use pgha_member::deadlines::PEERS;

use super::api::{Answer, Api, Now, Refusal};
use crate::ha_loop::peers;

/// Asks the leader's agent and its Postgres, now.
pub(super) async fn witness(State(api): State<Api>, Now(published): Now, body: Bytes) -> Answer {
    let WitnessBody { member: name } = WitnessBody::parse(&body).map_err(Refusal::bad)?;
    let Some(member) = published.documents.members.get(&name) else {
        return Err(Refusal(StatusCode::NOT_FOUND, format!("{name} is not a known member")));
    };
    if peers::lives(member, &api.context.live.now(), PEERS.duration()).await {
        Ok(format!("{name} is reachable").into_response())
    } else {
        Err(Refusal(StatusCode::GATEWAY_TIMEOUT, format!("{name} did not respond within {PEERS}")))
    }
}
