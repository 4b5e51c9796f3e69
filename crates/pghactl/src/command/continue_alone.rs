//! `continue-alone`: lets a primary in strict mode commit without a standby.

use super::members::show_members;
use crate::agents::{Snapshot, agent_of};
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;

/// `pghactl continue-alone`.
pub(super) async fn continue_alone(settings: &Settings, yes: bool) -> Result<(), Failure> {
    let credentials = settings.credentials()?;
    let snapshot = Snapshot::take(settings).await?;
    snapshot.warn()?;
    let leader = snapshot.view.members.iter().find(|member| member.role.is_leader());
    let leader = leader.ok_or_else(|| Failure::Refused("the cluster has no primary; see `pghactl why`".to_owned()))?;
    show_members(&snapshot)?;
    let question = format!("Commit on {} alone? If its disk is lost, so are those commits.", leader.name);
    screen::confirm(&question, yes)?;
    let answer = credentials.give_to(agent_of(settings, leader)?).continue_alone().await?;
    Ok(screen::say(&answer.text)?)
}
