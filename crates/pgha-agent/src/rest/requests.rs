//! Passes commands from the REST handlers to the HA loop.

use std::time::Duration;

use axum::http::StatusCode;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Request;
use pgha_core::wire::Znode;
use pgha_member::member::Stopping;
use pgha_member::transaction::{Step, Transaction};
use tokio::sync::oneshot;

use super::api::{Api, Refusal};
use crate::dcs::DcsError;
use crate::ha_loop::{Command, StatusSnapshot};

/// Hands a command over.
pub(super) async fn file(api: &Api, command: Command) -> Result<(), Refusal> {
    match tokio::time::timeout(Duration::from_secs(5), api.commands.send(command)).await {
        Ok(Ok(())) => Ok(()),
        _ => Err(Refusal::unavailable("the agent is busy")),
    }
}

/// Passes a request to the decision rules.
pub(super) async fn request(api: &Api, published: &StatusSnapshot, request: Request) -> Result<(), Refusal> {
    if let Some((reason, _)) = published.reason.as_ref().filter(|(reason, _)| keeps_from(request, reason)) {
        return Err(Refusal::unavailable(reason));
    }
    let (answer, answered) = oneshot::channel();
    file(api, Command::Request(request, answer)).await?;
    answered.await.unwrap_or(Err(Stopping)).map_err(Refusal::unavailable)
}

/// Whether a member with this reason cannot act on the request.
fn keeps_from(request: Request, reason: &Reason) -> bool {
    match reason {
        Reason::DuplicateName { .. } | Reason::ShuttingDown | Reason::ShutDown => true,
        // A clone replaces such data, so only a restart is refused.
        Reason::SystemIdMismatch { .. } | Reason::DataUnusable { .. } => request.is_restart(),
        _ => false,
    }
}

/// Writes a document of the cluster, unless it is another than the one that was `seen`.
pub(super) async fn write(api: &Api, znode: Znode, data: Vec<u8>, seen: Option<i32>) -> Result<(), Refusal> {
    let (answer, answered) = oneshot::channel();
    file(api, Command::Write(Transaction::of([Step::put(znode, data, seen)]), answer)).await?;
    match answered.await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error @ DcsError::Changed(_))) => Err(Refusal(StatusCode::CONFLICT, error.to_string())),
        Ok(Err(error)) => Err(Refusal::unavailable(error)),
        Err(_) => Err(Refusal::unavailable(Stopping)),
    }
}
