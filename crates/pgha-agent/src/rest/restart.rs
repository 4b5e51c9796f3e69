//! `POST /restart`, immediate or scheduled, and `POST /reinitialize`.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use jiff::Timestamp;
use pgha_core::decide::scheduled_restart::{Conditions, Member, Scheduled};
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{JobKind, Request};
use pgha_core::wire::rest::{RestartBody, drain_refusal};
use pgha_core::wire::{IsoTime, Mode, ParseIsoTimeError};
use pgha_host::clock;
use pgha_member::member::Stopping;

use super::api::{Answer, Api, Now, Refusal};
use super::requests::{file, request};
use super::timeout::unless_stalled;
use crate::ha_loop::{Command, FailedJob, StatusSnapshot};

pub(super) async fn restart(State(api): State<Api>, Now(published): Now, body: Bytes) -> Answer {
    let asked = if body.is_empty() { Ok(RestartBody::default()) } else { RestartBody::parse(&body) };
    let asked = asked.map_err(Refusal::bad)?;
    let conditions = Conditions::of(&asked).map_err(Refusal::bad)?;
    if let Some(text) = asked.schedule.clone() {
        return schedule(&api, &published, asked, &text).await;
    }
    let status = &published.status;
    let member = Member { role: status.role.as_str(), version: status.server_version, pending: status.pending_restart };
    if let Some(why) = conditions.unmet(&member) {
        return Err(Refusal::unavailable(format_args!("restart conditions are not satisfied: {why}")));
    }
    if published.documents.leader.is_none() {
        return Err(Refusal::unavailable("the cluster has no leader, can not restart"));
    }
    refuse_for(api.context.fitness.start_obstacle().await)?;
    let before = published.status.postmaster_start_time.clone();
    let (begun, requested) = (clock::now(), Timestamp::now());
    request(&api, &published, Request::restart(asked.force)).await?;
    let mut published = api.published.clone();
    let patience = asked.timeout.map_or(Duration::from_secs(60), pgha_core::types::time::Millis::duration);
    let progresses =
        |now: &StatusSnapshot| asked.timeout.is_none() && matches!(now.job, Some(JobKind::Stop | JobKind::Start));
    let restarted = unless_stalled(&api, patience, progresses, async {
        while published.changed().await.is_ok() {
            let now = published.borrow_and_update();
            let started = &now.status.postmaster_start_time;
            // It shows no start time, and may stay closed for hours.
            let is_closed = matches!(&now.reason, Some((Reason::StandbyClosed { .. }, since)) if *since >= requested);
            if now.running && started.is_some() && *started != before || is_closed {
                return Ok(());
            }
            if let Some((refusal @ Reason::RestartRefused { .. }, since)) = &now.reason
                && *since >= requested
                && now.failed_job.as_ref().is_none_or(|failed| failed.at < begun)
            {
                return Err(refusal.to_string());
            }
            let of_it =
                |failed: &&Arc<FailedJob>| matches!(failed.job, JobKind::Stop | JobKind::Start) && failed.at >= begun;
            match now.failed_job.as_ref().filter(of_it) {
                // That was the stop for an earlier request; this one follows.
                Some(failed) if failed.canceled && asked.force => {}
                Some(failed) if failed.canceled => return Err(drain_refusal(&failed.why)),
                Some(failed) => return Err(format!("{}: {}", failed.job, failed.why)),
                None => {}
            }
        }
        Err(Stopping.to_string())
    });
    let outcome = restarted.await.unwrap_or_else(|| {
        let reason = published.borrow().reason.as_ref().map(|(reason, _)| reason.to_string()).unwrap_or_default();
        Err(format!("not done within {patience:?}: {reason}"))
    });
    match outcome {
        Ok(()) => Ok("restarted successfully".into_response()),
        Err(why) => Err(Refusal::unavailable(format_args!("restart failed: {why}"))),
    }
}

fn refuse_for(obstacle: Option<String>) -> Result<(), Refusal> {
    let refusal =
        |why| Refusal::unavailable(format_args!("refused, because PostgreSQL could not be started again: {why}"));
    obstacle.map(refusal).map_or(Ok(()), Err)
}

async fn schedule(api: &Api, published: &StatusSnapshot, body: RestartBody, text: &str) -> Answer {
    let at: IsoTime = text.parse().map_err(|error| match error {
        ParseIsoTimeError::NoOffset(_) => Refusal::bad(error),
        ParseIsoTimeError::Malformed(_) => Refusal::unusable(error),
    })?;
    if at.at <= Timestamp::now() {
        return Err(Refusal::unusable("Cannot schedule restart in the past"));
    }
    if published.status.pause {
        let why = "Can't schedule restart in the paused state".to_owned();
        return Err(Refusal(StatusCode::INTERNAL_SERVER_ERROR, why));
    }
    if published.status.scheduled_restart.is_some() {
        return Err(Refusal(StatusCode::CONFLICT, "Another restart is already scheduled".to_owned()));
    }
    let scheduled = Scheduled { at, body, started: published.status.postmaster_start_time.clone() };
    file(api, Command::Schedule(Some(scheduled))).await?;
    Ok((StatusCode::ACCEPTED, "Restart scheduled").into_response())
}

pub(super) async fn cancel(State(api): State<Api>, Now(published): Now) -> Answer {
    if published.status.scheduled_restart.is_none() {
        return Err(Refusal(StatusCode::NOT_FOUND, "no restarts are scheduled".to_owned()));
    }
    file(&api, Command::Schedule(None)).await?;
    Ok("scheduled restart deleted".into_response())
}

pub(super) async fn reinitialize(State(api): State<Api>, Now(published): Now) -> Answer {
    if published.service.leads {
        // A standby leader clones the source.
        let Some(site) = published.site.as_ref().filter(|site| site.mode == Mode::Standby) else {
            return Err(Refusal::unavailable("I am the leader, can not reinitialize"));
        };
        if site.source.is_none() {
            return Err(Refusal::unavailable("the source has no reachable primary, can not reinitialize"));
        }
    }
    if published.documents.leader.is_none() {
        return Err(Refusal::unavailable("Cluster has no leader, can not reinitialize"));
    }
    if let Some(job) = published.job {
        return Err(Refusal::unavailable(format_args!("{job} already in progress")));
    }
    refuse_for(api.context.fitness.launch_obstacle().await)?;
    request(&api, &published, Request::Reinitialize).await?;
    Ok("reinitialize started".into_response())
}
