//! `POST /pgha/continue-alone`, by which an operator lets a primary in strict mode commit without a standby.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::wire::{SyncRecord, Znode};

use super::api::{Answer, Api, Now, Refusal};
use super::requests::{snapshot_when, write};

/// Only sets the flag in `sync`. The rules remove the listed standbys before they stop waiting for them.
pub(super) async fn continue_alone(State(api): State<Api>, Now(published): Now) -> Answer {
    let (name, sync) = (&published.name, &published.documents.sync);
    if !published.service.leads || published.documents.mode().is_standby() || !sync.is_led_by(name) {
        return Err(Refusal::unavailable(format_args!("{name} is not a primary in synchronous mode")));
    }
    if !sync.alone {
        if let Some((reason, _)) = published.reason.as_ref().filter(|(reason, _)| *reason != Reason::CommitsWait) {
            let why = format!("commits on {name} do not wait for a missing standby: {reason}");
            return Err(Refusal(StatusCode::PRECONDITION_FAILED, why));
        }
        let record = SyncRecord { alone: true, ..SyncRecord::clone(sync) };
        write(&api, Znode::Sync, record.render(), sync.version).await?;
        snapshot_when(&api, |now| matches!(now.reason, Some((Reason::LeadingAlone | Reason::Leading, _)))).await;
    }
    Ok(format!("{name} commits without a standby until one is synchronous again").into_response())
}
