//! `POST /witness`: checks on behalf of another member whether the leader is reachable, since only the link between
//! those two may have failed.

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use pgha_core::wire::rest::WitnessBody;
use pgha_member::deadlines::PEERS;

use super::api::{Answer, Api, Now, Refusal};
use crate::peer_client;

/// Probes the leader's agent and its PostgreSQL now.
pub(super) async fn witness(State(api): State<Api>, Now(published): Now, body: Bytes) -> Answer {
    let WitnessBody { member: name } = WitnessBody::parse(&body).map_err(Refusal::bad)?;
    let Some(member) = published.documents.members.get(&name) else {
        return Err(Refusal(StatusCode::NOT_FOUND, format!("{name} is not a known member")));
    };
    if peer_client::lives(member, &api.context.reloadable.current(), PEERS.duration()).await {
        Ok(format!("{name} is reachable").into_response())
    } else {
        Err(Refusal(StatusCode::GATEWAY_TIMEOUT, format!("{name} did not respond within {PEERS}")))
    }
}
