//! `reinit`: reinitializes a standby from a new base backup.

use super::members::show_members;
use super::strict::warn_of_blocked_commits;
use crate::agents::{Snapshot, agent_of};
use crate::cli::Reinit;
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;

/// `pghactl reinit`.
pub(super) async fn reinit(settings: &Settings, arguments: &Reinit) -> Result<(), Failure> {
    let credentials = settings.credentials()?;
    let snapshot = Snapshot::take(settings).await?;
    snapshot.warn()?;
    let member = snapshot.member(arguments.member.as_str())?;
    if member.role.is_leader() {
        return Err(Failure::Refused(format!(
            "{} is the {} and cannot be reinitialized; run `pghactl switchover` first",
            member.name,
            snapshot.leader_title()
        )));
    }
    let agent = credentials.give_to(agent_of(settings, member)?);
    show_members(&snapshot)?;
    warn_of_blocked_commits(&snapshot, member, &agent).await?;
    let question = format!("Replace the data directory of {} with a new base backup?", member.name);
    screen::confirm(&question, arguments.yes)?;
    let answer = agent.reinitialize().await?;
    screen::say(&format!("{}: {}", member.name, answer.text))?;
    screen::say("`pghactl list -W` shows when it streams again.")?;
    Ok(())
}
