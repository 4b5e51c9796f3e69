//! `why`: queries every agent for the reason of its state and for its findings.

mod report;
mod vitals;

use std::collections::BTreeSet;

use jiff::Timestamp;
use pgha_client::Client;
use pgha_core::types::name::NodeName;
use pgha_core::wire::PghaStatus;
use pgha_core::wire::rest::{ClusterView, MemberView};
use serde_json::{Value, json};

use self::report::{Cluster, Report, State};
use crate::agents::{Snapshot, agent_of, ask_each};
use crate::cli::{Prose, Why};
use crate::failure::{Failure, Unanswered};
use crate::screen;
use crate::settings::Settings;

/// An agent that is asked.
struct Asked {
    /// What the cluster knows of its member; `None`: the cluster has no member with this agent.
    member: Option<MemberView>,
    agent: Client,
}

impl Asked {
    fn of(settings: &Settings, member: &MemberView) -> Result<Self, Failure> {
        Ok(Self { agent: agent_of(settings, member)?, member: Some(member.clone()) })
    }
}

/// `pghactl why`.
pub(super) async fn why(settings: &Settings, arguments: &Why) -> Result<(), Failure> {
    let (view, asked) = asked(settings, arguments).await?;
    let clients: Vec<Client> = asked.iter().map(|it| it.agent.clone()).collect();
    let answers = ask_each(&clients, |agent| async move { agent.pgha().await }).await;
    let mut answers: Vec<(Asked, Result<PghaStatus, Unanswered>)> =
        asked.into_iter().zip(answers).map(|(asked, (_, answer))| (asked, answer)).collect();
    // The configuration may spell the address of a member's agent otherwise than the member does.
    let members: BTreeSet<NodeName> = answers
        .iter()
        .filter(|(asked, _)| asked.member.is_some())
        .filter_map(|(_, answer)| Some(answer.as_ref().ok()?.name.clone()))
        .collect();
    answers.retain(|(asked, answer)| {
        asked.member.is_some() || answer.as_ref().map_or(true, |status| !members.contains(&status.name))
    });
    match arguments.format {
        Prose::Pretty => {
            let members = answers.iter().filter_map(|(asked, answer)| match answer {
                Ok(status) => Some(State::Answered(status)),
                Err(_) => asked.member.as_ref().map(State::Unreachable),
            });
            let members: Vec<State<'_>> = members.collect();
            let missing = answers.len() - members.len();
            let report = Report { members, missing, now: Timestamp::now(), verbose: arguments.verbose };
            let cluster = view.as_ref().map(|it| Cluster {
                name: &it.scope,
                paused: it.pause,
                members: &it.members,
                site: it.pgha_site.as_ref(),
            });
            let has_verdict = arguments.member.is_none() && !report.members.is_empty();
            let verdict = has_verdict.then(|| report.verdict(cluster.as_ref()));
            let paragraphs: Vec<String> = verdict.into_iter().chain(report.paragraphs()).collect();
            if !paragraphs.is_empty() {
                screen::say(&paragraphs.join("\n\n"))?;
            }
        }
        Prose::Json => {
            let all: Result<Vec<Value>, _> = answers.iter().map(|(asked, answer)| document(asked, answer)).collect();
            screen::say(&Value::Array(all.map_err(std::io::Error::from)?).to_string())?;
        }
    }
    let nobody = answers.iter().all(|(_, answer)| answer.is_err());
    let unanswered: Vec<Unanswered> = answers.into_iter().filter_map(|(_, answer)| answer.err()).collect();
    if nobody {
        return Err(Failure::NoAnswer(unanswered));
    }
    for agent in unanswered {
        screen::warn(&agent.to_string())?;
    }
    Ok(())
}

/// The cluster, and the agents to query: that of the named member, or those of all members and of the configuration.
async fn asked(settings: &Settings, arguments: &Why) -> Result<(Option<ClusterView>, Vec<Asked>), Failure> {
    let view = match (&arguments.member, Snapshot::take(settings).await) {
        (Some(name), snapshot) => return Ok((None, vec![Asked::of(settings, snapshot?.member(name.as_str())?)?])),
        // Without a view, each agent can still report why it knows of no cluster.
        (None, snapshot) => snapshot.ok().map(|snapshot| snapshot.view),
    };
    let members = view.as_ref().map_or(&[][..], |view| &view.members);
    let mut all: Vec<Asked> = members.iter().filter_map(|member| Asked::of(settings, member).ok()).collect();
    // A member whose agent ended long ago is not in the cluster's view any more.
    let unknown = |agent: &&Client| all.iter().all(|it: &Asked| it.agent.address() != agent.address());
    let others: Vec<Client> = settings.agents.iter().filter(unknown).cloned().collect();
    all.extend(others.into_iter().map(|agent| Asked { member: None, agent }));
    Ok((view, all))
}

/// What the agent says of its member; or why it says nothing, with what the cluster last knew of the member.
fn document(asked: &Asked, answer: &Result<PghaStatus, Unanswered>) -> serde_json::Result<Value> {
    match answer {
        Ok(status) => serde_json::to_value(status),
        Err(why) => Ok(json!({
            "name": asked.member.as_ref().map(|member| &member.name),
            "agent": asked.agent.address(),
            "unanswered": why.to_string(),
            "last_known": asked.member,
        })),
    }
}
