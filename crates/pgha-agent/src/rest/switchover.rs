//! `POST /switchover` and `POST /failover`, and the cancellation of a scheduled switchover.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use jiff::Timestamp;
use pgha_core::observation::JobKind;
use pgha_core::types::name::NodeName;
use pgha_core::wire::rest::SwitchoverBody;
use pgha_core::wire::{FailoverRequest, IsoTime, MemberRole, MemberState, Znode};
use pgha_member::decode::Documents;
use pgha_member::member::Stopping;

use super::api::{Answer, Api, Now, Refusal};
use super::prewarm::await_successors;
use super::requests::write;
use super::timeout::unless_stalled;
use crate::ha_loop::StatusSnapshot;

/// A call may wait this long for a switchover that makes no progress.
const SWITCHOVER: Duration = Duration::from_secs(60);

/// The leader hands over.
pub(super) async fn switchover(State(api): State<Api>, Now(published): Now, body: Bytes) -> Answer {
    change(&api, &published, &body, true).await
}

/// A member takes over, whether there is a leader or not.
pub(super) async fn failover(State(api): State<Api>, Now(published): Now, body: Bytes) -> Answer {
    change(&api, &published, &body, false).await
}

/// A switchover at a set time is not to be.
pub(super) async fn cancel(State(api): State<Api>, Now(published): Now) -> Answer {
    let request = &published.documents.failover;
    let scheduled = request.version.filter(|_| !request.is_empty() && request.scheduled_at.is_some());
    let Some(version) = scheduled else {
        return Err(Refusal(StatusCode::NOT_FOUND, "no switchover is scheduled".to_owned()));
    };
    write(&api, Znode::Failover, FailoverRequest::default().render(), Some(version)).await?;
    Ok("scheduled switchover deleted".into_response())
}

async fn change(api: &Api, published: &StatusSnapshot, body: &[u8], planned: bool) -> Answer {
    let asked = SwitchoverBody::parse(body).map_err(Refusal::bad)?;
    let leader = published.documents.leader.clone();
    let planned = planned || asked.leader.is_some();
    let scheduled_at = asked.scheduled_at.as_deref().map(str::parse::<IsoTime>).transpose();
    let scheduled_at = scheduled_at.map_err(Refusal::unusable)?;
    if scheduled_at.as_ref().is_some_and(|time| time.at <= Timestamp::now()) {
        return Err(Refusal::unusable("Cannot schedule switchover in the past"));
    }
    possible(published, &asked, planned).map_err(|why| Refusal(StatusCode::PRECONDITION_FAILED, why))?;
    if planned && !asked.force && scheduled_at.is_none() {
        await_successors(api, &published.documents, asked.candidate.as_ref()).await;
        if api.published.borrow().documents.leader != leader {
            let why = "switchover is not possible: the leader has changed while the candidate was prewarming";
            return Err(Refusal(StatusCode::PRECONDITION_FAILED, why.to_owned()));
        }
    }
    let request = FailoverRequest {
        leader: planned.then(|| leader.clone()).flatten(),
        member: asked.candidate.clone(),
        scheduled_at,
        force: asked.force,
    };
    let expect = published.documents.failover.version;
    write(api, Znode::Failover, request.render(), expect).await?;
    if scheduled_at.is_some() {
        return Ok((StatusCode::ACCEPTED, "Switchover scheduled").into_response());
    }
    // A write raises the version by one; a znode begins with 0.
    let version = expect.map_or(0, |version| version.wrapping_add(1));
    let change = Change { version, old: leader.as_ref(), candidate: asked.candidate.as_ref(), planned };
    Ok(followed(api, change).await)
}

/// A requested change of leader.
struct Change<'a> {
    /// The version of the `failover` znode that holds the request.
    version: i32,
    old: Option<&'a NodeName>,
    candidate: Option<&'a NodeName>,
    planned: bool,
}

/// Checks what can be rejected at once. The leader checks again, and decides.
fn possible(published: &StatusSnapshot, asked: &SwitchoverBody, planned: bool) -> Result<(), String> {
    let documents = &published.documents;
    let what = if planned { "switchover" } else { "failover" };
    match (&documents.leader, &asked.leader) {
        (None, _) if planned => return Err("switchover is not possible: the cluster has no leader".into()),
        (Some(leader), Some(named)) if leader != named => {
            return Err(format!("{what} is not possible: the leader is {leader}, not {named}"));
        }
        _ => {}
    }
    match &asked.candidate {
        None if !planned => Err("failover is not possible: it needs a candidate".into()),
        None if published.status.pause && asked.scheduled_at.is_none() => {
            Err("switchover is not possible: a paused cluster needs a candidate".into())
        }
        None => Ok(()),
        Some(candidate) if documents.leader.as_ref() == Some(candidate) => {
            Err(format!("{what} is not possible: {candidate} is the leader already"))
        }
        Some(candidate) => match documents.members.get(candidate) {
            None => Err(format!("{what} is not possible: there is no member {candidate}")),
            Some(member) if member.tags.nofailover() => {
                Err(format!("{what} is not possible: {candidate} is tagged nofailover"))
            }
            // A member stays stopped while it has data that a restore has abandoned, until it is named here.
            Some(_) if is_stranded_by_restore(documents) => Ok(()),
            Some(member) if member.state != MemberState::Running && !member.pgha_closed => {
                Err(format!("{what} is not possible: {candidate} is {}", member.state))
            }
            Some(_) => Ok(()),
        },
    }
}

/// Waits until another leads, or the request has been refused.
async fn followed(api: &Api, change: Change<'_>) -> Response {
    let mut published = api.published.clone();
    // The old primary shuts down, or the new one replays WAL before its promotion.
    let progresses = |now: &StatusSnapshot| {
        now.job == Some(JobKind::Stop) || now.documents.leader.as_ref().is_some_and(|leader| Some(leader) != change.old)
    };
    let outcome = unless_stalled(api, SWITCHOVER, progresses, async {
        loop {
            if published.changed().await.is_err() {
                return (StatusCode::SERVICE_UNAVAILABLE, Stopping.to_string());
            }
            let now = published.borrow_and_update().clone();
            if let Some(outcome) = change.outcome(&now) {
                return outcome;
            }
        }
    })
    .await;
    outcome
        .unwrap_or_else(|| {
            let now = published.borrow();
            let reason = now.reason.as_ref().map(|(reason, _)| format!("; {}: {reason}", now.name)).unwrap_or_default();
            (StatusCode::SERVICE_UNAVAILABLE, format!("not complete within {SWITCHOVER:?}{reason}"))
        })
        .into_response()
}

impl Change<'_> {
    /// The response, once the outcome is known.
    fn outcome(&self, now: &StatusSnapshot) -> Option<(StatusCode, String)> {
        let documents = &now.documents;
        let did = if self.planned { "switched" } else { "failed" };
        if let Some(leader) = documents.leader.as_ref().filter(|leader| Some(*leader) != self.old) {
            let runs = documents
                .members
                .get(leader)
                .is_some_and(|it| matches!(it.role, MemberRole::Primary | MemberRole::StandbyLeader));
            let text = match self.candidate {
                Some(wanted) if wanted != leader => format!("{did} over to \"{leader}\" instead of \"{wanted}\""),
                _ => format!("Successfully {did} over to \"{leader}\""),
            };
            return runs.then_some((StatusCode::OK, text));
        }
        if documents.leader.as_ref() != self.old || documents.failover.version? <= self.version {
            return None;
        }
        let why = match documents.refusal.as_ref() {
            Some(refusal) if documents.failover.version == Some(self.version.wrapping_add(1)) => refusal.why.clone(),
            _ if !documents.failover.is_empty() => "another request has replaced this one".to_owned(),
            _ => "the request was withdrawn".to_owned(),
        };
        Some((StatusCode::PRECONDITION_FAILED, format!("not done: {why}")))
    }
}

/// After a restore, there is neither a leader nor a running member that may become one.
fn is_stranded_by_restore(documents: &Documents) -> bool {
    let mut members = documents.members.values();
    documents.leader.is_none()
        && documents.restore.as_ref().is_some_and(|restore| restore.restored.is_some())
        && !members.any(|member| member.state == MemberState::Running && !member.tags.nofailover())
}
