//! `history`: the timelines of the cluster, the requests of operators, and the steps of each promotion.

use pgha_core::wire;
use serde_json::{Value, json};

use crate::agents::ask_each;
use crate::cli::{History, Output};
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;
use crate::table::{Format, Table, left, right};

/// How many requests follow the timelines.
const RECENT_REQUESTS: usize = 20;

/// `pghactl history`.
pub(super) async fn history(settings: &Settings, arguments: &History) -> Result<(), Failure> {
    let output = &arguments.output;
    if arguments.timing {
        return timing(settings, output).await;
    }
    if arguments.requests {
        return Ok(screen::say(&requests(settings, usize::MAX).await?.render(output.format))?);
    }
    timelines(settings, output).await?;
    if output.format == Format::Pretty {
        match requests(settings, RECENT_REQUESTS).await {
            Ok(table) => screen::say(&table.render(output.format))?,
            Err(_) => screen::warn("no agent can read the list of requests; `pghactl history --requests` shows why")?,
        }
    }
    Ok(())
}

/// The latest `count` requests, oldest first.
async fn requests(settings: &Settings, count: usize) -> Result<Table, Failure> {
    let answers = ask_each(&settings.agents, |agent| async move { agent.requests().await }).await;
    let mut unanswered = Vec::new();
    let found = answers.into_iter().find_map(|(_, answer)| answer.map_err(|error| unanswered.push(error)).ok());
    let all = found.ok_or(Failure::NoAnswer(unanswered))?;
    let rows = all.iter().skip(all.len().saturating_sub(count)).map(|request| {
        let result = match request.status {
            None => "unknown".to_owned(),
            Some(202) if request.action.contains(" schedule") => "scheduled".to_owned(),
            Some(200..300) => "ok".to_owned(),
            Some(status) => format!("failed ({status})"),
        };
        let (at, credential) =
            (format!("{:.0}", request.at), format!("{} from {}", request.credential, request.address));
        vec![
            json!(at),
            json!(request.operator),
            json!(credential),
            json!(request.member),
            json!(result),
            json!(request.action),
        ]
    });
    Ok(Table {
        title: Some(" Requests ".to_owned()),
        columns: ["Timestamp", "Operator", "Credential", "Member", "Result", "Request"].map(left).into(),
        rows: rows.collect(),
        skip_empty: false,
        hidden: 0,
    })
}

/// How each member has last become the primary, the newest first.
async fn timing(settings: &Settings, output: &Output) -> Result<(), Failure> {
    let answers = ask_each(&settings.agents, |agent| async move { agent.pgha().await }).await;
    let (mut takeovers, mut unanswered) = (Vec::new(), Vec::new());
    for (_, answer) in answers {
        match answer {
            Ok(status) => takeovers.extend(status.takeover.map(|takeover| (status.name, takeover))),
            Err(error) => unanswered.push(error),
        }
    }
    if takeovers.is_empty() && !unanswered.is_empty() {
        return Err(Failure::NoAnswer(unanswered));
    }
    takeovers.sort_by_key(|(_, takeover)| std::cmp::Reverse(takeover.epoch));
    let rows = takeovers.iter().flat_map(|(name, takeover)| {
        let mut before = 0;
        takeover.steps.iter().map(move |(code, at)| {
            let took = at - std::mem::replace(&mut before, *at);
            vec![json!(takeover.epoch), json!(name), json!(takeover.at), json!(code), json!(at), json!(took)]
        })
    });
    let table = Table {
        title: None,
        columns: vec![right("Epoch"), left("Primary"), left("Since"), left("Step"), right("At ms"), right("After ms")],
        rows: rows.collect(),
        skip_empty: false,
        hidden: 0,
    };
    screen::say(&table.render(output.format))?;
    Ok(())
}

async fn timelines(settings: &Settings, output: &Output) -> Result<(), Failure> {
    let answers = ask_each(&settings.agents, |agent| async move { agent.history().await }).await;
    let mut unanswered = Vec::new();
    let mut longest: Option<wire::History> = None;
    for (_, answer) in answers {
        match answer {
            Ok(history) => {
                if longest.as_ref().is_none_or(|longest| longest.timeline() < history.timeline()) {
                    longest = Some(history);
                }
            }
            Err(error) => unanswered.push(error),
        }
    }
    let Some(history) = longest else {
        return Err(Failure::NoAnswer(unanswered));
    };
    let rows = history.0.iter().map(|line| {
        vec![
            json!(line.timeline),
            json!(line.switched_at),
            json!(line.reason),
            line.at.as_deref().map_or(Value::Null, Value::from),
            line.new_leader.as_deref().map_or(Value::Null, Value::from),
        ]
    });
    let table = Table {
        title: None,
        columns: vec![right("TL"), right("LSN"), left("Reason"), left("Timestamp"), left("New Leader")],
        rows: rows.collect(),
        skip_empty: false,
        hidden: 0,
    };
    screen::say(&table.render(output.format))?;
    Ok(())
}
