//! `/pgha/restore`: requests, shows and cancels the restore of the cluster from a member's restored copy.

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use pgha_core::types::name::NodeName;
use pgha_core::wire::{RestoreBody, RestorePhase, RestoreRecord, Znode};

use super::api::{Answer, Api, Now, Refusal, json};
use super::requests::{snapshot_when, write};
use super::upgrade;
use crate::ha_loop::StatusSnapshot;

/// The record, or `null`.
pub(super) async fn status(Now(published): Now) -> Answer {
    Ok(json(&current(&published)?))
}

/// Records the request. Repeating it changes nothing, unless the restore was canceled.
pub(super) async fn request(State(api): State<Api>, body: Bytes) -> Answer {
    let asked = RestoreBody::parse(&body).map_err(Refusal::bad)?;
    // For an in-place restore the member's agent has only just been started.
    let published = snapshot_when(&api, |now| obstacle(now, &asked.member).is_none() && now.epoch.is_some()).await;
    let previous = current(&published)?;
    upgrade::require_over(&published)?;
    match previous {
        Some(it) if it.member == asked.member && it.copy == asked.copy && it.phase != RestorePhase::Canceled => {
            return Ok(json(it));
        }
        Some(it) if !it.phase.is_over() => {
            let why = format!("another restore is in progress on {}: {}", it.member, it.phase);
            return Err(Refusal(StatusCode::CONFLICT, why));
        }
        _ => {}
    }
    if let Some(why) = obstacle(&published, &asked.member) {
        return Err(Refusal(StatusCode::PRECONDITION_FAILED, format!("restore is not possible: {why}")));
    }
    let record = RestoreRecord::requested(asked, previous);
    replace(&api, &published, &record).await?;
    tracing::warn!(member = %record.member, copy = %record.copy, "a restore of the cluster was requested");
    Ok(json(&record))
}

pub(super) async fn cancel(State(api): State<Api>, Now(published): Now) -> Answer {
    let Some(record) = current(&published)?.filter(|record| !record.phase.is_over()) else {
        return Err(Refusal(StatusCode::NOT_FOUND, "no restore is in progress".to_owned()));
    };
    if record.phase == RestorePhase::Installing {
        let why = format!("too late: {} is replacing its data directory with the copy", record.member);
        return Err(Refusal(StatusCode::CONFLICT, why));
    }
    replace(&api, &published, &record.canceled("an operator canceled it")).await?;
    Ok("restore canceled".into_response())
}

async fn replace(api: &Api, published: &StatusSnapshot, record: &RestoreRecord) -> Result<(), Refusal> {
    write(api, Znode::Restore, record.render(), published.documents.restore.version).await
}

/// An outdated record could make a caller believe that a restore has not happened.
fn current(published: &StatusSnapshot) -> Result<Option<&RestoreRecord>, Refusal> {
    match published.epoch {
        Some(_) => Ok(published.documents.restore.as_ref()),
        None => Err(Refusal::unavailable(format!("{} cannot reach ZooKeeper", published.name))),
    }
}

/// What can be rejected at once. The members check again at each step.
fn obstacle(published: &StatusSnapshot, name: &NodeName) -> Option<String> {
    let documents = &published.documents;
    if documents.system_id.is_none() {
        return Some("the cluster is not initialized in ZooKeeper".to_owned());
    }
    if documents.mode().is_standby() {
        return Some("this is a standby cluster; restore the primary site".to_owned());
    }
    if published.status.pause {
        return Some("the cluster is paused; run `pghactl resume`".to_owned());
    }
    match documents.members.get(name) {
        None => Some(format!("there is no member {name}, or its agent is not running")),
        Some(member) if member.tags.nofailover() => Some(format!("{name} is tagged nofailover")),
        Some(member) if member.pgha_cannot_lead => {
            Some(format!("{name} cannot be the primary; `pghactl why {name}` shows why"))
        }
        Some(_) => None,
    }
}
