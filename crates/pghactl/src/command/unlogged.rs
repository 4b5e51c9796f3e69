//! The warning about unlogged tables, before another member becomes the primary.

use pgha_core::wire::rest::Unlogged;

use crate::agents::{Snapshot, agent_of};
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;

/// Names them on standard error, whether or not a prompt follows.
pub(super) async fn warn_of_unlogged(settings: &Settings, snapshot: &Snapshot) -> Result<(), Failure> {
    if snapshot.view.is_standby_cluster() {
        return Ok(());
    }
    let Some(agent) = snapshot.view.leader().and_then(|leader| agent_of(settings, leader).ok()) else { return Ok(()) };
    // A failover must not wait for an unreachable primary a second time.
    let prefix = format!("{}:", agent.address());
    let is_unreachable = snapshot.unanswered.iter().any(|why| why.0.starts_with(&prefix));
    let unlogged = if is_unreachable { None } else { agent.unlogged().await.ok() };
    if let Some(warning) = unlogged.map_or_else(|| Some(Unlogged::UNKNOWN.to_owned()), |unlogged| unlogged.warning()) {
        screen::warn(&warning)?;
    }
    Ok(())
}
