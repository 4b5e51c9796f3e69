//! `config`: the settings of the whole cluster.

use pgha_client::{Client, ClientError, Patched};
use pgha_core::wire::ClusterConfig;
use serde_json::{Map, Value};

use crate::agents::{Snapshot, agent_of};
use crate::cli::Config;
use crate::config_key::Assignment;
use crate::failure::{Failure, Unanswered};
use crate::screen;
use crate::settings::{Credentials, Settings};

/// `pghactl config`.
pub(super) async fn config(settings: &Settings, arguments: &Config) -> Result<(), Failure> {
    match arguments {
        Config::Show => show(settings).await,
        Config::Set { assignments } => set(settings, assignments).await,
    }
}

async fn show(settings: &Settings) -> Result<(), Failure> {
    let config = read(settings).await?;
    let text = serde_json::to_string_pretty(config.raw()).map_err(std::io::Error::from)?;
    screen::say(&text)?;
    for refused in config.refused() {
        screen::warn(&format!("{refused}; {}", refused.meanwhile()))?;
    }
    Ok(())
}

async fn set(settings: &Settings, assignments: &[Assignment]) -> Result<(), Failure> {
    let credentials = settings.credentials()?;
    let before = read(settings).await?;
    let mut patch = Map::new();
    // What is not there need not be removed; and as the first slot a null would make one.
    for assignment in assignments.iter().filter(|it| !it.removes() || it.value_in(before.raw()).is_some()) {
        assignment.add_to(&mut patch);
    }
    let planned = before.patched(&patch);
    let new: Vec<String> =
        planned.refused().iter().filter(|it| !before.refused().contains(it)).map(ToString::to_string).collect();
    if !new.is_empty() {
        return Err(refused(&new.join("\n")));
    }
    if planned == before {
        return Ok(screen::say("The settings already have these values; nothing was changed.")?);
    }
    let Patched { config: after, remarks } = write(settings, &credentials, &patch).await?;
    for remark in remarks {
        screen::warn(&remark)?;
    }
    for assignment in assignments {
        let text = |config: &ClusterConfig| {
            let value = assignment.value_in(config.raw());
            value.map_or_else(|| "unset".to_owned(), Value::to_string)
        };
        let (old, new) = (text(&before), text(&after));
        if old != new {
            screen::say(&format!("{}: {old} -> {new}", assignment.key()))?;
        }
    }
    Ok(())
}

/// The settings, from the first agent that knows them.
pub(super) async fn read(settings: &Settings) -> Result<ClusterConfig, Failure> {
    let mut unanswered = Vec::new();
    for agent in leader_first(settings).await? {
        match agent.config().await {
            Ok(config) => return Ok(config),
            Err(error) => unanswered.push(Unanswered(error.to_string())),
        }
    }
    Err(Failure::NoAnswer(unanswered))
}

/// Patches the settings through the first agent that can.
pub(super) async fn write(
    settings: &Settings,
    credentials: &Credentials,
    patch: &Map<String, Value>,
) -> Result<Patched, Failure> {
    let mut unanswered = Vec::new();
    for agent in leader_first(settings).await? {
        match credentials.give_to(agent).patch_config(patch).await {
            Ok(patched) => return Ok(patched),
            Err(ClientError::Status { status: 400, text, .. }) => {
                return Err(refused(&text));
            }
            Err(error) if may_ask_another(&error) => unanswered.push(Unanswered(error.to_string())),
            Err(error) => return Err(error.into()),
        }
    }
    Err(Failure::NoAnswer(unanswered))
}

/// Each line of `text` is a setting and what is wrong with it.
fn refused(text: &str) -> Failure {
    let lines = text.lines().collect::<Vec<_>>().join("\n  ");
    Failure::Refused(format!("invalid settings; nothing was changed:\n  {lines}"))
}

/// The agents, the leader's first: it is certain to be connected to `ZooKeeper`.
async fn leader_first(settings: &Settings) -> Result<Vec<Client>, Failure> {
    let snapshot = Snapshot::take(settings).await?;
    let leader = snapshot.view.leader().and_then(|leader| agent_of(settings, leader).ok());
    let mut order = Vec::from_iter(leader);
    let other = |agent: &&Client| order.iter().all(|leader: &Client| leader.address() != agent.address());
    let others: Vec<Client> = settings.agents.iter().filter(other).cloned().collect();
    order.extend(others);
    Ok(order)
}

/// A patch is the same whoever applies it and however often, so a lost answer and a lost race are no hindrance.
fn may_ask_another(error: &ClientError) -> bool {
    let refused_for_now = matches!(error.status(), Some(409 | 502 | 503));
    let lost = matches!(error, ClientError::Timeout { .. } | ClientError::Broken { .. });
    error.was_not_sent() || refused_for_now || lost
}
