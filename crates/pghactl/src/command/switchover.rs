//! `switchover`: a planned change of primary.

use std::convert::Infallible;
use std::time::Duration;

use pgha_client::{Answer, Client};
use pgha_core::types::name::NodeName;
use pgha_core::wire::rest::{MemberView, SwitchoverBody};

use super::long_transaction;
use super::members::{leader_name, show_members};
use super::rejoining::warn_of_rejoins;
use super::unlogged::warn_of_unlogged;
use crate::agents::{Snapshot, agent_of, ask_any};
use crate::cli::Switchover;
use crate::failure::Failure;
use crate::screen;
use crate::settings::{Credentials, Settings};

/// The member keys follow the new leader within a few heartbeats.
const SETTLES_WITHIN: Duration = Duration::from_secs(5);
/// An agent that lives says within this time that another leads.
const ANSWERS_WITHIN: Duration = Duration::from_secs(3);

/// `pghactl switchover`.
pub(super) async fn switchover(settings: &Settings, arguments: &Switchover) -> Result<(), Failure> {
    let credentials = settings.credentials()?;
    let before = Snapshot::take(settings).await?;
    before.warn()?;
    let (scope, title) = (&before.view.scope, before.leader_title());
    if arguments.cancel {
        // What was scheduled is known to the leader first.
        let first = before.view.leader().and_then(|leader| agent_of(settings, leader).ok());
        let cancel = |agent: Client| async move { agent.cancel_switchover().await };
        let answer = ask_any(first, settings, &credentials, cancel).await?;
        screen::say(&answer.text)?;
        return Ok(());
    }
    let leader = before.view.leader().ok_or_else(|| {
        Failure::Refused(format!(
            "cluster {scope} has no {title}; see `pghactl why`. If it does not fail over automatically, use `pghactl \
             failover --candidate MEMBER`"
        ))
    })?;
    let from = NodeName::try_from(leader.name.as_str()).map_err(|error| Failure::Refused(error.to_string()))?;
    if let Some(candidate) = &arguments.candidate {
        follower(&before, candidate)?;
    }
    show_members(&before)?;
    warn_of_unlogged(settings, &before).await?;
    warn_of_rejoins(&before)?;
    let to = match &arguments.candidate {
        Some(candidate) => candidate.to_string(),
        None => "a standby that the cluster chooses".to_owned(),
    };
    let when = arguments.at.as_ref().map(|at| format!(" at {at}")).unwrap_or_default();
    let question = format!("Switch cluster {scope} over from {from} to {to}{when}?");
    screen::confirm(&question, arguments.yes || arguments.force)?;

    let body = SwitchoverBody {
        leader: Some(from.clone()),
        candidate: arguments.candidate.clone(),
        scheduled_at: arguments.at.clone(),
        force: arguments.force,
    };
    let answer = hand_over(settings, &credentials, leader, body).await;
    let answer = answer.map_err(|failure| long_transaction::explain(failure, "the switchover was refused"))?;
    finish(settings, Some(from.as_str()), answer).await
}

/// Asks for a switchover, the leader first; the answer is the agent's, or what became of the cluster.
pub(super) async fn hand_over(
    settings: &Settings,
    credentials: &Credentials,
    leader: &MemberView,
    body: SwitchoverBody,
) -> Result<Answer, Failure> {
    let answer = ask_any(agent_of(settings, leader).ok(), settings, credentials, |agent| {
        let body = body.clone();
        async move { agent.switchover(&body).await }
    });
    tokio::select! {
        outcome = answer_or_outcome(settings, Some(&leader.name), body.candidate.as_ref(), answer) => outcome,
        never = Box::pin(show_catch_up(settings, leader)) => match never {},
    }
}

/// Shows the replay or rewind that the leader waits for.
async fn show_catch_up(settings: &Settings, leader: &MemberView) -> Infallible {
    let mut shown = String::new();
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let Ok(agent) = agent_of(settings, leader) else { continue };
        let Ok(status) = agent.pgha().await else { continue };
        if matches!(status.code.as_str(), "awaiting_replay" | "awaiting_rewind") && status.reason != shown {
            // A closed pipe must not hide the outcome of the switchover.
            let _ = screen::say(&format!("{}: {}", leader.name, status.reason));
            shown = status.reason;
        }
    }
}

/// The member of that name, unless it leads already.
pub(super) fn follower<'a>(snapshot: &'a Snapshot, name: &NodeName) -> Result<&'a MemberView, Failure> {
    let member = snapshot.member(name.as_str())?;
    if member.role.is_leader() {
        return Err(Failure::Refused(format!("{name} is already the {}", snapshot.leader_title())));
    }
    Ok(member)
}

/// The agent's answer; or what became of the cluster, where the agent that was asked is lost before it can tell.
pub(super) async fn answer_or_outcome(
    settings: &Settings,
    former: Option<&str>,
    candidate: Option<&NodeName>,
    answer: impl Future<Output = Result<Answer, Failure>>,
) -> Result<Answer, Failure> {
    let leader = tokio::select! {
        answer = Box::pin(answer) => return answer,
        leader = Box::pin(overtaken(settings, former)) => leader,
    };
    let lost = "the agent that received the request no longer responds";
    match candidate {
        Some(candidate) if candidate.as_str() != leader => {
            Err(Failure::Refused(format!("{leader} was promoted instead of {candidate}; {lost}")))
        }
        _ => Ok(Answer { status: 200, text: format!("{leader} was promoted; {lost}") }),
    }
}

/// Waits until another than `former` has led for so long that whoever was asked must have said so.
async fn overtaken(settings: &Settings, former: Option<&str>) -> String {
    let mut since: Option<(String, tokio::time::Instant)> = None;
    loop {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let seen = Snapshot::take(settings).await;
        let leader = seen.ok().and_then(|seen| leader_name(&seen.view).map(str::to_owned));
        since = match (leader.filter(|leader| former != Some(leader)), since) {
            (Some(leader), Some((same, since))) if leader == same => {
                if since.elapsed() >= ANSWERS_WITHIN {
                    return leader;
                }
                Some((same, since))
            }
            (Some(leader), _) => Some((leader, tokio::time::Instant::now())),
            (None, _) => None,
        };
    }
}

/// Shows what the agent said, and the cluster once it has another leader than `former`.
pub(super) async fn finish(settings: &Settings, former: Option<&str>, answer: Answer) -> Result<(), Failure> {
    screen::say(&answer.text)?;
    let end = tokio::time::Instant::now() + SETTLES_WITHIN;
    loop {
        let after = Snapshot::take(settings).await;
        let settled = after.as_ref().is_ok_and(|after| {
            let leader = leader_name(&after.view);
            leader.is_some() && leader != former
        });
        // A switchover that is only scheduled (202) changes nothing now.
        if settled || answer.status != 200 || tokio::time::Instant::now() >= end {
            return show_members(&after?);
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}
