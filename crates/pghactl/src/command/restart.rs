//! `restart MEMBER`.

use pgha_core::types::name::NodeName;
use pgha_core::wire::rest::{RestartBody, ViewRole};

use super::long_transaction;
use super::members::show_members;
use super::rejoining::warn_of_rejoins;
use super::strict::warn_of_blocked_commits;
use crate::agents::{Snapshot, agent_of};
use crate::cli::Restart;
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;

/// `pghactl restart MEMBER`.
pub(super) async fn restart(settings: &Settings, member: &NodeName, arguments: &Restart) -> Result<(), Failure> {
    let credentials = settings.credentials()?;
    let snapshot = Snapshot::take(settings).await?;
    snapshot.warn()?;
    let member = snapshot.member(member.as_str())?;
    let agent = credentials.give_to(agent_of(settings, member)?);
    if arguments.cancel {
        let answer = agent.cancel_restart().await?;
        screen::say(&format!("{}: {}", member.name, answer.text))?;
        return Ok(());
    }
    show_members(&snapshot)?;
    warn_of_blocked_commits(&snapshot, member, &agent).await?;
    if member.role.is_leader() {
        warn_of_rejoins(&snapshot)?;
    }
    let warning = match member.role {
        ViewRole::Leader => " It is the primary: writes are unavailable during the restart.",
        ViewRole::StandbyLeader => " It is the standby leader: the site receives no WAL during the restart.",
        _ => "",
    };
    let when = arguments.at.as_ref().map(|at| format!(" at {at}")).unwrap_or_default();
    let question = format!("Restart PostgreSQL on {}{when}?{warning}", member.name);
    screen::confirm(&question, arguments.yes || arguments.force)?;
    let body = RestartBody {
        role: arguments.role.clone(),
        postgres_version: arguments.older_than.clone(),
        restart_pending: arguments.pending,
        timeout: arguments.timeout,
        schedule: arguments.at.clone(),
        force: arguments.force,
    };
    let refused = format!("{} was not restarted", member.name);
    let answer = agent.restart(&body).await.map_err(|error| long_transaction::explain(error.into(), &refused))?;
    screen::say(&format!("{}: {}", member.name, answer.text))?;
    Ok(())
}
