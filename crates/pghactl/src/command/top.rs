//! `top`: samples every member's sessions and statements, again and again in a terminal.

mod report;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use pgha_client::ClientError;
use serde_json::json;
use terminal_size::{Height, Width, terminal_size};

use self::report::{Round, Sample, Window};
use crate::agents::agents_of;
use crate::cli::Top;
use crate::failure::{Failure, Unanswered};
use crate::screen;
use crate::settings::{Credentials, Settings};

/// `pghactl top`.
pub(super) async fn top(settings: &Settings, arguments: &Top) -> Result<(), Failure> {
    let credentials = settings.credentials()?;
    let mut round = sample(settings, &credentials, arguments).await?;
    let mut previous = Round::default();
    if arguments.json || !io::stdout().is_terminal() {
        if round.members.is_empty() {
            return Err(Failure::NoAnswer(round.warnings.into_iter().map(Unanswered).collect()));
        }
        let text = if arguments.json {
            let members: BTreeMap<_, _> = round.members.iter().map(|(name, it)| (name, &it.activity)).collect();
            json!({ "members": members, "warnings": round.warnings }).to_string()
        } else {
            report::lines(&round, &previous, Window::UNLIMITED).join("\n")
        };
        return Ok(screen::say(&text)?);
    }
    loop {
        let (Width(columns), Height(rows)) = terminal_size().unwrap_or((Width(80), Height(24)));
        // The cursor stays below the last line.
        let window = Window { columns: columns.into(), rows: rows.saturating_sub(1).into() };
        screen::redraw(&report::lines(&round, &previous, window))?;
        tokio::time::sleep(Duration::from_secs(arguments.watch)).await;
        // An operator who watches an outage wants to see its end.
        let failed = |failure: Failure| Round { warnings: vec![failure.to_string()], ..Round::default() };
        let next = sample(settings, &credentials, arguments).await.unwrap_or_else(failed);
        previous = std::mem::replace(&mut round, next);
    }
}

/// Waits for each member, because the busiest one answers last.
async fn sample(settings: &Settings, credentials: &Credentials, arguments: &Top) -> Result<Round, Failure> {
    let (agents, unanswered) = agents_of(settings, arguments.member.as_ref()).await?;
    let is_unlisted = |why: &String| !agents.values().any(|agent| why.starts_with(&format!("{}:", agent.address())));
    let warnings = unanswered.into_iter().map(|why| why.0).filter(is_unlisted).collect();
    let mut round = Round { warnings, ..Round::default() };
    let requests = agents.into_iter().map(|(name, agent)| async move {
        let answer = credentials.give_to(agent).activity().await;
        (name, answer.map(|activity| Sample { activity, taken: Instant::now() }))
    });
    for (name, answer) in join_all(requests).await {
        match answer {
            Ok(sample) => _ = round.members.insert(name, sample),
            Err(ClientError::Status { status: 404, .. }) => {
                round.warnings.push(format!("{name}: its agent is too old for `top`; upgrade it with pgha-install"));
            }
            Err(error) => round.warnings.push(format!("{name}: {error}")),
        }
    }
    Ok(round)
}
