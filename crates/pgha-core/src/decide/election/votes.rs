//! What the other members say to a candidate: whether one of them is ahead of it, and how many give it their vote.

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

/// Others may be on the point of taking over: look again after this.
pub(super) const OTHERS_TURN: Millis = Millis(500);

/// Voters may be on the point of leaving the old primary: ask again after this.
const RECOUNT: Millis = Millis(250);

/// By which rules the answers count.
#[derive(Clone, Copy)]
pub(super) struct VotingRules {
    /// Commits wait for standbys.
    pub(super) synchronous: bool,
    /// Others still go first.
    pub(super) patience: bool,
    /// The old leader's lease may hold yet.
    pub(super) may_live: bool,
}

/// How far a member's WAL is.
pub(super) type WalPosition = (Timeline, Lsn);

/// Asks, and lets nobody lead before its answers are there. `mine`: how far this member is.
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

/// The answers of the others, if they are of this vacancy, and cover everybody.
pub(super) fn fresh<'v>(view: &View<'v>, rivals: &BTreeSet<NodeName>) -> Option<&'v PeerAnswers> {
    // As long as asking and one slow turn may take.
    let freshness = Millis(500) + view.timing().heartbeat + view.timing().heartbeat;
    let since = view.memory.candidate.vacant_since?;
    view.obs.peers.as_ref().filter(|peers| {
        peers.asked >= since
            && view.now().since(peers.asked) < freshness
            // A member that has announced itself since may be ahead, and was not asked.
            && rivals.iter().all(|rival| peers.covers(rival))
    })
}

fn is_ahead(peer: &PeerPosition, mine: WalPosition, by: VotingRules) -> bool {
    // A standby that was just started may show a timeline older than its WAL.
    let may_be = by.patience && peer.timeline < mine.0 && peer.position > mine.1;
    // Between synchronous standbys more WAL is no more commits: nobody waits for one that does not take over.
    let counts = by.patience || !by.synchronous;
    may_be || (counts && (peer.timeline, peer.position) > mine)
}

/// A voter that is free of the old primary will not confirm anything to it any more: what it has is all that counts.
fn votes(view: &View<'_>, cluster: &Cluster, answers: &PeerAnswers, mine: WalPosition, by: VotingRules) -> usize {
    let gone = view.memory.candidate.vacant_since.unwrap_or(view.now());
    let torn = view.settings.torn_tail_bytes;
    let votes = answers.positions.iter().filter(|(name, voter)| {
        let behind = voter.timeline <= mine.0 && voter.position <= mine.1 && voter.looked >= gone;
        let lacks = || cluster.lacks(name, voter.timeline, voter.position, torn).is_some();
        // A voter that has missed the newest renewal goes back to the leader when it sees that one, and the bid succeeds all the same.
        let stays_away =
            !by.may_live || voter.left_after.is_some() && voter.left_after == view.memory.candidate.signs.left_after();
        let has_left = voter.complete && voter.detached && stays_away;
        behind && has_left && *name != view.me() && cluster.sync.standbys.contains(*name) && !lacks()
    });
    votes.count()
}

/// Members that might have more WAL and may lead, or have a vote. In synchronous mode only those on record need to be
/// asked: who is alone there need not ask anybody.
fn rivals(view: &View<'_>, cluster: &Cluster, synchronous: bool) -> BTreeSet<NodeName> {
    cluster
        .members
        .iter()
        .filter(|(name, member)| *name != view.me() && (synchronous || !member.nofailover))
        // A leader whose lease has lapsed would have renewed it if it could; but one that was lost when it had just taken the leadership
        // is a standby again once it is back.
        .filter(|(name, member)| {
            let lapsed = cluster.leader.as_ref().is_some_and(|lapsed| lapsed.name == **name);
            !lapsed || (member.is_running && !member.is_primary)
        })
        .filter(|(name, _)| !synchronous || cluster.sync.standbys.contains(*name))
        .filter(|(name, _)| {
            synchronous || cluster.failsafe.members.is_empty() || cluster.failsafe.members.contains_key(*name)
        })
        .map(|(name, _)| name.clone())
        .collect()
}
