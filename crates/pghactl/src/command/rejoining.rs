//! The warning about rewinds and clones, before the primary stops.

use pgha_core::wire::MemberState;

use crate::agents::Snapshot;
use crate::failure::Failure;
use crate::screen;

/// Names the members on standard error, whether or not a prompt follows.
pub(super) fn warn_of_rejoins(snapshot: &Snapshot) -> Result<(), Failure> {
    for member in snapshot.view.members.iter().filter(|it| it.state == MemberState::CreatingReplica.as_str()) {
        screen::warn(&format!(
            "{} is being rewound or cloned, and needs a new clone if its source stops; wait until `pghactl list` shows it streaming",
            member.name
        ))?;
    }
    Ok(())
}
