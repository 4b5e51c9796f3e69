//! `POST /pgha/hot-blocks` and `POST /pgha/prewarm`, and the wait for a warm successor before a switchover.

use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use futures_util::future::join_all;
use pgha_core::types::name::NodeName;
use pgha_member::decode::Documents;
use pgha_postgres::peer_client;

use super::api::{Answer, Api, Refusal, text_of};
use crate::prewarm::state::Duty;

/// The longest delay of a switchover. Its successor reads the rest after the promotion.
const LONGEST_WAIT: Duration = Duration::from_secs(30);

pub(super) async fn hot_blocks(State(api): State<Api>) -> Answer {
    let prewarm = &api.context.prewarm;
    if *prewarm.duty.borrow() != Duty::Primary {
        return Err(Refusal::unavailable("only a primary with `prewarm` on and a free connection lists its buffers"));
    }
    Ok(text_of(StatusCode::OK, prewarm.lister.list(&api.context.config).await))
}

pub(super) async fn hurry(State(api): State<Api>) -> StatusCode {
    if api.context.prewarm.hurry().await { StatusCode::OK } else { StatusCode::ACCEPTED }
}

/// Waits until the members that may take over have read the hot blocks. One that does not respond is not waited for.
pub(super) async fn await_successors(api: &Api, documents: &Documents, candidate: Option<&NodeName>) {
    let synchronous = &documents.sync.standbys;
    let may_succeed = |name: &NodeName| {
        candidate.is_none_or(|candidate| candidate == name) && (synchronous.is_empty() || synchronous.contains(name))
    };
    let loaded = api.context.reloadable.current();
    let successors =
        documents.members.iter().filter(|(name, _)| documents.leader.as_ref() != Some(*name) && may_succeed(name));
    let agents: Vec<_> = successors.filter_map(|(_, member)| peer_client::client(member, &loaded)).collect();
    let waits = agents.into_iter().map(await_pass);
    if tokio::time::timeout(LONGEST_WAIT, join_all(waits)).await.is_err() {
        tracing::info!("the successor is still prewarming after {LONGEST_WAIT:?}; switching over anyway");
    }
}

async fn await_pass(agent: pgha_client::Client) {
    while agent.prewarm().await.is_ok_and(|answer| answer.status == StatusCode::ACCEPTED.as_u16()) {}
}
