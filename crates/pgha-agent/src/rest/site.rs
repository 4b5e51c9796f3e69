//! `/pgha/site`: reports this site to the other one, and records requests that change its mode.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use pgha_client::fingerprint;
use pgha_core::wire::rest::SiteReport;
use pgha_core::wire::{SiteRequest, Znode};
use pgha_host::clock;
use serde::Deserialize;

use super::api::{Answer, Api, Now, Refusal, json, text_of};
use super::requests::{commit, snapshot_when};
use super::upgrade;
use crate::ha_loop::StatusSnapshot;

/// How long a response is held by default. It is below the timeouts of clients.
const WAIT: Duration = Duration::from_millis(1500);
const LONGEST_WAIT: Duration = Duration::from_secs(20);
/// How often a request is applied again after a concurrent write.
const RETRIES: u32 = 2;

/// The query of a long poll.
#[derive(Debug, Deserialize)]
pub(super) struct LongPoll {
    /// The fingerprint of the body that the client has.
    known: Option<u64>,
    wait_ms: Option<u64>,
}

/// Responds as soon as the report differs from the client's.
pub(super) async fn report(State(api): State<Api>, Query(poll): Query<LongPoll>) -> Answer {
    let wait = poll.wait_ms.map_or(WAIT, Duration::from_millis).min(LONGEST_WAIT);
    let is_news = |now: &StatusSnapshot| body(now).is_some_and(|body| Some(fingerprint(&body)) != poll.known);
    let mut snapshots = api.published.clone();
    drop(tokio::time::timeout(wait, snapshots.wait_for(|now| is_news(now))).await);
    let latest = body(&api.published.borrow()).ok_or_else(|| Refusal::unavailable("the agent has just started"))?;
    Ok(text_of(StatusCode::OK, latest.into()))
}

/// `None` before the first iteration, when an empty report would hide this site's generation.
fn body(published: &StatusSnapshot) -> Option<Vec<u8>> {
    published.reason.as_ref()?;
    let report = &*published.site_report;
    // If the loop hangs, another member may lead by now.
    let is_current = clock::now().since(published.at) < published.timing.ttl;
    Some(if is_current {
        report.render()
    } else {
        SiteReport { primary: None, standby_leader: None, ..report.clone() }.render()
    })
}

/// Returns when this agent has read the new record, so that the client's next `GET` does not show the previous one.
pub(super) async fn change(State(api): State<Api>, Now(mut published): Now, body: Bytes) -> Answer {
    let request = SiteRequest::parse(&body).map_err(Refusal::bad)?;
    if request.token.is_some() && api.context.reloadable.current().settings.is_paired() {
        let why = "the other site is a pgha cluster, which issues its own token: send `demote` there";
        return Err(Refusal(StatusCode::CONFLICT, why.to_owned()));
    }
    let mut retries = 0;
    loop {
        let Some(epoch) = published.epoch else {
            return Err(Refusal::unavailable(format!("{} cannot reach ZooKeeper", published.name)));
        };
        upgrade::require_over(&published)?;
        let (record, transaction) = pgha_member::site::request(request, epoch, &published.documents)
            .map_err(|why| Refusal(StatusCode::CONFLICT, why))?;
        let (seen, read) = (published.documents.site.version, published.at);
        match commit(&api, transaction, &Znode::Site, &record.render(), seen).await {
            Ok(()) => {
                tracing::warn!(action = ?request.action, mode = %record.mode, generation = %record.generation, "accepted a site request");
                snapshot_when(&api, |now| {
                    now.documents.site.version != seen || now.documents.site.as_ref() == Some(&record)
                })
                .await;
                return Ok(json(&record));
            }
            Err(Refusal(StatusCode::CONFLICT, _)) if retries < RETRIES => retries += 1,
            // 409 is reserved for requests that do not apply.
            Err(Refusal(_, why)) => return Err(Refusal::unavailable(why)),
        }
        published = snapshot_when(&api, |now| now.at > read && now.epoch.is_some()).await;
    }
}
