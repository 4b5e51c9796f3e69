//! `/pgha/upgrade`: shows a major upgrade, and records the requests that begin and end it.

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use pgha_core::upgrade::UpgradeStatus;
use pgha_core::wire::{UpgradeRequest, Znode};
use pgha_member::decode::Documents;

use super::api::{Answer, Api, Now, Refusal, json};
use super::requests::{commit, snapshot_when};
use crate::ha_loop::StatusSnapshot;

/// How often a request is applied again after a concurrent write. Every member writes its progress to the same znode.
const RETRIES: u32 = 5;

pub(super) async fn status(State(api): State<Api>, Now(published): Now) -> Answer {
    let record = Option::clone(&current(&published)?.upgrade);
    Ok(json(&UpgradeStatus { record, member: api.context.upgrade.get() }))
}

/// Returns when this agent has read the new record, so that the client's next `GET` does not show the previous one.
pub(super) async fn request(State(api): State<Api>, Now(mut published): Now, body: Bytes) -> Answer {
    let request = UpgradeRequest::parse(&body).map_err(Refusal::bad)?;
    let mut retries = 0;
    loop {
        let (record, transaction) = pgha_member::upgrade::request(request.clone(), current(&published)?)
            .map_err(|why| Refusal(StatusCode::CONFLICT, why))?;
        let seen = published.documents.upgrade.version;
        let is_newer = |now: &StatusSnapshot| now.documents.upgrade.version != seen;
        match commit(&api, transaction, &Znode::Upgrade, &record.render(), seen).await {
            Ok(()) => {
                tracing::warn!(?request, "accepted a request for a major upgrade");
                snapshot_when(&api, is_newer).await;
                return Ok(json(&record));
            }
            Err(Refusal(StatusCode::CONFLICT, _)) if retries < RETRIES => retries += 1,
            // 409 is reserved for requests that do not apply.
            Err(Refusal(_, why)) => return Err(Refusal::unavailable(why)),
        }
        published = snapshot_when(&api, is_newer).await;
    }
}

/// Refuses a request that would change the cluster's history or mode while an upgrade can still be reverted.
pub(super) fn require_over(published: &StatusSnapshot) -> Result<(), Refusal> {
    let Some(record) = published.documents.upgrade.as_ref().filter(|it| !it.phase.is_over()) else { return Ok(()) };
    let why = format!(
        "the upgrade to PostgreSQL {} is not finished ({}); run `pgha-install upgrade --major` with --finish or --back first",
        record.plan.to.version, record.phase
    );
    Err(Refusal(StatusCode::CONFLICT, why))
}

fn current(published: &StatusSnapshot) -> Result<&Documents, Refusal> {
    match published.epoch {
        Some(_) => Ok(&published.documents),
        None => Err(Refusal::unavailable(format!("{} cannot reach ZooKeeper", published.name))),
    }
}
