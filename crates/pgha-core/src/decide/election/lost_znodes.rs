//! ZooKeeper has lost the records of a cluster that was made: who leads it again.
//!
//! Nothing in ZooKeeper tells any more who has every commit. The member that led last has: it took over from somebody who had all
//! that was committed before, and nothing is committed without its leader. Each member remembers the newest leadership that it has
//! seen ([`KnownCluster`](super::last_known_cluster::KnownCluster)), and announces it while the records are missing. So the last leader leads again
//! once everybody whom it knows is there and has seen no newer one, and nobody has more WAL: a copy of its disk takes itself for it, too.
//! Otherwise a person has to choose.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};

use super::acquire_lock::acquire_lock;
use super::bootstrap;
use super::last_known_cluster::{KnownCluster, UNKNOWN};
use super::readiness::{fit, standby};
use super::votes::{OTHERS_TURN, WalPosition, fresh};
use crate::decide::action::Action;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Member, PeerAnswers, Postgres};
use crate::types::name::NodeName;
use crate::wire::Initialize;

/// `known`: the cluster that was made.
pub(super) fn decide(view: View<'_>, cluster: &Cluster, known: &KnownCluster) -> Verdict {
    if matches!(view.obs.postgres, Postgres::NoData) {
        // Where nobody has data any more somebody wants to begin anew.
        let unknown = known.leader.is_none().then(|| known.last_leader());
        return match unknown.or_else(|| missing(&view, cluster, known, |member| member.is_empty)) {
            Some(awaited) => view.verdict(Reason::RecordsLost { awaited }, vec![]),
            None => bootstrap::decide(view, cluster),
        };
    }
    if let (Some(mine), Some(cluster)) = (view.obs.postgres.system_id(), known.system_id)
        && mine != cluster
    {
        return view.verdict(Reason::SystemIdMismatch { mine, cluster }, vec![]);
    }
    match ready(view) {
        Continue((view, mine)) => lead_again(view, cluster, known, mine),
        Break(verdict) => verdict,
    }
}

fn ready(view: View<'_>) -> ControlFlow<Verdict, (View<'_>, WalPosition)> {
    let (view, running, standby) = standby(view)?;
    Continue((fit(view, false)?, (running.timeline, standby.position())))
}

fn lead_again(view: View<'_>, cluster: &Cluster, known: &KnownCluster, mine: WalPosition) -> Verdict {
    // Where its Postgres answers, its timeline is known.
    let is_able = |member: &Member| member.can_lead && member.is_running && member.timeline.is_some();
    let may_lead = |name: &&NodeName| cluster.members.get(*name).is_some_and(is_able);
    if let Some(promise) = view.obs.promise.as_ref().filter(|promise| promise.holds(view.now())) {
        let left = promise.until.since(view.now());
        return view.verdict(Reason::Promised { to: promise.to.clone() }, vec![]).within(left);
    }
    // A switchover names the leader that hands over, and there is none.
    let failover = cluster.request(view.obs.wall_clock).filter(|(request, _)| request.leader.is_none());
    let chosen = failover.and_then(|(request, _)| request.member.as_ref());
    match chosen.filter(|name| *name == view.me() || may_lead(name)) {
        Some(chosen) if chosen == view.me() => {
            // Whoever led may serve on, and not know yet; or by a promise that this host has forgotten with its power.
            let forgotten = view.obs.up_since + view.timing().ttl;
            let lapse = view.memory.candidate.lapses_at(view.settings, view.obs, cluster);
            let over = lapse.map_or(forgotten, |lapse| lapse.max(forgotten));
            if view.now() < over {
                let left = over.since(view.now());
                return view.verdict(Reason::AwaitingLapse { leader: known.last_leader() }, vec![]).within(left);
            }
        }
        Some(chosen) => {
            let reason = Reason::OtherCandidate { candidate: chosen.clone() };
            return view.verdict(reason, vec![]);
        }
        None => {
            if let Some(awaited) = awaited(&view, cluster, known) {
                return view.verdict(Reason::RecordsLost { awaited }, vec![]);
            }
            let others: BTreeSet<_> = cluster.members.keys().filter(|name| *name != view.me()).cloned().collect();
            let answers = fresh(&view, &others);
            // What was answered before is said until there is news.
            let reason = match ahead(answers.or(view.obs.peers.as_ref()), mine) {
                Some(ahead) => Reason::RecordsLost { awaited: ahead.to_string() },
                None => Reason::AskingPeers,
            };
            if answers.is_none() && !others.is_empty() {
                return view.verdict(reason, vec![Action::AskPeers(others)]).within(OTHERS_TURN);
            }
            if reason != Reason::AskingPeers {
                return view.verdict(reason, vec![]).within(OTHERS_TURN);
            }
        }
    }
    let acquire = acquire_lock(&view, cluster, cluster.initialize == Initialize::Absent);
    view.verdict(Reason::LeadingAgain, vec![acquire])
}

/// Who has more WAL. A former primary that is not rewound yet has more of an older timeline.
fn ahead(answers: Option<&PeerAnswers>, (timeline, position): WalPosition) -> Option<&NodeName> {
    let mut answered = answers?.positions.iter();
    answered.find(|(_, peer)| peer.timeline >= timeline && peer.position > position).map(|(name, _)| name)
}

/// Who may have commits that this member lacks; nobody, where it led last.
fn awaited(view: &View<'_>, cluster: &Cluster, known: &KnownCluster) -> Option<String> {
    let mut others = cluster.members.iter().filter(|(name, _)| *name != view.me());
    if others.any(|(_, member)| member.epoch > Some(known.epoch)) {
        return Some(UNKNOWN.to_owned());
    }
    if known.leader.as_ref() != Some(view.me()) {
        return Some(known.last_leader());
    }
    // A member whose disk is new cannot tell.
    missing(view, cluster, known, |member| member.epoch.is_some())
}

/// The other members that are not there, or of which this does not hold.
fn missing(view: &View<'_>, cluster: &Cluster, known: &KnownCluster, holds: fn(&Member) -> bool) -> Option<String> {
    let others = known.members.iter().filter(|name| *name != view.me());
    let missing: Vec<_> =
        others.filter(|name| !cluster.members.get(*name).is_some_and(holds)).map(NodeName::as_str).collect();
    (!missing.is_empty()).then(|| missing.join(", "))
}
