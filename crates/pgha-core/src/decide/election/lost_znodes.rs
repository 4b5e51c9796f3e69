//! Recovery after ZooKeeper has lost the znodes of an existing cluster: decides which member resumes as leader.
//!
//! The last leader has every commit: it took over with all earlier ones, and nothing is committed without the leader. Each
//! member stores the latest epoch that it has seen ([`KnownCluster`]), and publishes it while the znodes are missing. The
//! last leader resumes once all members that it knows are present, none has seen a later epoch, and none has more WAL. The
//! last condition excludes an old copy of its disk. Otherwise an operator must choose.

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

pub(super) fn decide(view: View<'_>, cluster: &Cluster, known: &KnownCluster) -> Verdict {
    if matches!(view.obs.postgres, Postgres::NoData) {
        // If no member has data any more, an operator wants a new cluster.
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
    // A timeline is published only if its Postgres answers.
    let is_able = |member: &Member| member.can_lead && member.is_up() && member.timeline.is_some();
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
            // The last leader may still be serving, unaware or on a failsafe promise that this host lost in a reboot.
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
            // The reason follows the previous answers until there are new ones.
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

/// A member with more WAL. A former primary that is not rewound yet has more only on an older timeline.
fn ahead(answers: Option<&PeerAnswers>, (timeline, position): WalPosition) -> Option<&NodeName> {
    let mut answered = answers?.positions.iter();
    answered.find(|(_, peer)| peer.timeline >= timeline && peer.position > position).map(|(name, _)| name)
}

/// The members that may have commits which this one lacks; `None` if it was the last leader.
fn awaited(view: &View<'_>, cluster: &Cluster, known: &KnownCluster) -> Option<String> {
    let mut others = cluster.members.iter().filter(|(name, _)| *name != view.me());
    if others.any(|(_, member)| member.epoch > Some(known.epoch)) {
        return Some(UNKNOWN.to_owned());
    }
    if known.leader.as_ref() != Some(view.me()) {
        return Some(known.last_leader());
    }
    // A member with a new disk knows no epoch.
    missing(view, cluster, known, |member| member.epoch.is_some())
}

/// The other members that are absent, or for which `holds` is false.
fn missing(view: &View<'_>, cluster: &Cluster, known: &KnownCluster, holds: fn(&Member) -> bool) -> Option<String> {
    let others = known.members.iter().filter(|name| *name != view.me());
    let missing: Vec<_> =
        others.filter(|name| !cluster.members.get(*name).is_some_and(holds)).map(NodeName::as_str).collect();
    (!missing.is_empty()).then(|| missing.join(", "))
}
