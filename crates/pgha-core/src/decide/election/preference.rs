//! Which of several standbys with the same WAL should be promoted.

use crate::decide::view::View;
use crate::observation::{Cluster, PeerAnswers, PeerPosition};
use crate::types::name::NodeName;
use crate::types::time::Millis;

/// An agent that has not observed its Postgres for so many heartbeats is not waited for.
const HUNG: u64 = 3;

/// Whether this member lets `peer` go first if both have the same WAL.
pub(super) fn is_preferred(view: &View<'_>, cluster: &Cluster, peer: &NodeName) -> bool {
    // An operator's candidate yields to no other member, and the primary that hands over is not meant to return.
    let request = cluster.request(view.obs.wall_clock).map(|(request, _)| request);
    if request.is_some_and(|it| it.member.as_ref() == Some(view.me()) || it.leader.as_ref() == Some(peer)) {
        return false;
    }
    let Some(theirs) = cluster.members.get(peer) else { return false };
    // By the znodes for both members, so that they agree on which of them yields.
    let has_replayed = |name: &NodeName| cluster.members.get(name).is_some_and(|member| !member.replay_behind);
    // In a handover a replay backlog counts before the priority, unless a vote needs that replay anyway.
    let voters = cluster.sync.standbys.iter().filter(|name| has_replayed(name)).count();
    let backlog_counts = cluster.epoch.released && (cluster.sync.quorum == 0 || voters > cluster.sync.quorum);
    // Copies of the logical slots that the former primary published count before both. An older
    // agent neither publishes its copies nor ranks by them, so the two would yield to each other.
    let publishes_slots = |name| cluster.members.get(name).is_some_and(|member| member.logical_slots.is_some());
    let slots_count = publishes_slots(peer) && publishes_slots(view.me());
    let rank = |name, priority: u32| {
        (slots_count && cluster.has_all_copies(name), backlog_counts && has_replayed(name), priority)
    };
    rank(peer, theirs.failover_priority) > rank(view.me(), view.settings.failover_priority)
}

/// Whether a peer may have more WAL than it says. An agent answers from its latest observation, which can be older than the last WAL
/// that the former primary sent.
pub(super) fn is_outdated(view: &View<'_>, answers: &PeerAnswers, peer: &PeerPosition) -> bool {
    let is_alive = answers.asked.since(peer.looked) < Millis(view.timing().heartbeat.0 * HUNG);
    is_alive && view.memory.candidate.vacant_since.is_some_and(|since| peer.looked < since)
}
