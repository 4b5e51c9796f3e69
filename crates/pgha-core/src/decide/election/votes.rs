//! Compares a candidate's WAL position with those of the other members, and counts their votes in quorum mode.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};

use super::preference::{is_outdated, is_preferred};
use crate::decide::action::Action;
use crate::decide::view::{SETTLING, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, PeerAnswers, PeerPosition};
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::NodeName;
use crate::types::time::Millis;

/// The loop interval while another member may be about to take over.
pub(super) const OTHERS_TURN: Millis = Millis(500);

/// The loop interval while voters may be about to disconnect from the old primary.
const RECOUNT: Millis = Millis(250);

/// How the answers of other members count.
#[derive(Clone, Copy)]
pub(super) struct VotingRules {
    /// Commits wait for standbys.
    pub(super) synchronous: bool,
    /// Other members still go first.
    pub(super) patience: bool,
    /// The old leader's lease may still be valid.
    pub(super) may_live: bool,
}

/// The end of a member's WAL.
pub(super) type WalPosition = (Timeline, Lsn);

/// Queries the other members, and passes only once their answers allow a takeover. `mine` is this member's position.
pub(super) fn count<'v>(
    view: View<'v>,
    cluster: &Cluster,
    mine: WalPosition,
    by: VotingRules,
) -> ControlFlow<Verdict, View<'v>> {
    // A former primary has what it acknowledged, and needs no votes.
    let voted = by.synchronous && cluster.sync.leader.as_ref() != Some(view.me());
    let needed = if voted { cluster.sync.quorum } else { 0 };
    let rivals = rivals(&view, cluster, by.synchronous);
    if rivals.is_empty() && needed == 0 {
        return Continue(view);
    }
    let Some(answers) = fresh(&view, &rivals) else {
        return Break(view.verdict(Reason::AskingPeers, vec![Action::AskPeers(rivals)]).within(OTHERS_TURN));
    };
    let asked = answers.positions.iter().filter(|(name, peer)| rivals.contains(*name) && peer.can_lead);
    if let Some((peer, _)) = asked.clone().find(|(_, peer)| is_ahead(peer, mine, by)) {
        return Break(view.verdict(Reason::PeerAhead { peer: peer.clone() }, vec![]).within(OTHERS_TURN));
    }
    let preferred: Vec<_> = asked.filter(|(name, _)| by.patience && is_preferred(&view, cluster, name)).collect();
    if let Some((peer, _)) = preferred.iter().copied().find(|(_, peer)| (peer.timeline, peer.position) == mine) {
        return Break(view.verdict(Reason::PeerPreferred { peer: peer.clone() }, vec![]).within(OTHERS_TURN));
    }
    if preferred.iter().any(|(_, peer)| is_outdated(&view, answers, peer)) {
        let again = (view.now().since(answers.asked) >= SETTLING).then(|| Action::AskPeers(rivals.clone()));
        return Break(view.verdict(Reason::AskingPeers, vec![]).and(again).within(SETTLING));
    }
    let votes = votes(&view, cluster, answers, mine, by);
    if votes < needed {
        return Break(view.verdict(Reason::NoQuorum { votes, needed }, vec![]).within(RECOUNT));
    }
    Continue(view)
}

/// The answers of the other members, if they are recent, from this vacancy, and complete.
pub(super) fn fresh<'v>(view: &View<'v>, rivals: &BTreeSet<NodeName>) -> Option<&'v PeerAnswers> {
    // The time for the query and one slow loop iteration.
    let freshness = Millis(500) + view.timing().heartbeat + view.timing().heartbeat;
    let since = view.memory.candidate.vacant_since?;
    view.obs.peers.as_ref().filter(|peers| {
        peers.asked >= since
            && view.now().since(peers.asked) < freshness
            // A member that has registered since was not queried, and may be ahead.
            && rivals.iter().all(|rival| peers.covers(rival))
    })
}

fn is_ahead(peer: &PeerPosition, mine: WalPosition, by: VotingRules) -> bool {
    // A standby that was just started may show a timeline older than its WAL.
    let may_be = by.patience && peer.timeline < mine.0 && peer.position > mine.1;
    // Among synchronous standbys, more WAL does not mean more acknowledged commits, so one that does not take over is
    // not waited for indefinitely.
    let counts = by.patience || !by.synchronous;
    may_be || (counts && (peer.timeline, peer.position) > mine)
}

/// A voter that has disconnected confirms nothing more to the old primary, so its position is final.
fn votes(view: &View<'_>, cluster: &Cluster, answers: &PeerAnswers, mine: WalPosition, by: VotingRules) -> usize {
    let gone = view.memory.candidate.vacant_since.unwrap_or(view.now());
    let torn = view.settings.torn_tail_bytes;
    let votes = answers.positions.iter().filter(|(name, voter)| {
        let behind = voter.timeline <= mine.0 && voter.position <= mine.1 && voter.looked >= gone;
        let lacks = || cluster.lacks(name, voter.timeline, voter.position, torn).is_some();
        // A voter that has missed the latest renewal reconnects when it sees that one, and the takeover would still
        // succeed.
        let stays_away = !by.may_live
            || voter.left_after.is_some() && voter.left_after == view.memory.candidate.failure_detector.left_after();
        let has_left = voter.complete && voter.detached && stays_away;
        behind && has_left && *name != view.me() && cluster.sync.standbys.contains(*name) && !lacks()
    });
    votes.count()
}

/// The members to query: eligible ones that might have more WAL, and voters. In synchronous mode these are the standbys
/// in `sync`, so a single one needs no query.
fn rivals(view: &View<'_>, cluster: &Cluster, synchronous: bool) -> BTreeSet<NodeName> {
    cluster
        .members
        .iter()
        .filter(|(name, member)| *name != view.me() && (synchronous || !member.nofailover))
        // A leader with an expired lease would have renewed it if it could. But one that failed right after taking the
        // lock returns as a standby.
        .filter(|(name, member)| {
            let lapsed = cluster.leader.as_ref().is_some_and(|lapsed| lapsed.name == **name);
            !lapsed || (member.is_up() && !member.is_primary)
        })
        .filter(|(name, _)| !synchronous || cluster.sync.standbys.contains(*name))
        .filter(|(name, _)| {
            synchronous || cluster.failsafe.members.is_empty() || cluster.failsafe.members.contains_key(*name)
        })
        .map(|(name, _)| name.clone())
        .collect()
}
