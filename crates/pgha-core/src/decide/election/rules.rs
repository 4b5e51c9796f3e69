//! Chooses a member's next step while there is no leader: bootstrap, recovery from lost znodes, or the leader race.

use std::ops::ControlFlow::{Break, Continue};

use super::acquire_lock::acquire_lock;
use super::race::{race, vote};
use super::readiness::standby;
use super::votes::OTHERS_TURN;
use super::{bootstrap, lost_znodes};
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Postgres};
use crate::types::time::Millis;
use crate::wire::Initialize;
use crate::{decide::memory::PendingOperation, wire::Mode};

pub(in crate::decide) fn decide(view: View<'_>, cluster: &Cluster) -> Verdict {
    if view.obs.may_accept_writes() {
        return retake(view, cluster);
    }
    match cluster.initialize {
        Initialize::Done(_) => made(view, cluster),
        Initialize::Absent | Initialize::Begun => match view.memory.known.clone() {
            Some(known) => lost_znodes::decide(view, cluster, &known),
            None => bootstrap::decide(view, cluster),
        },
    }
}

/// The lock is gone although this primary's lease is valid, and there has been no other leader (see the fencing rules).
/// The znode was deleted, or ZooKeeper lost its data. The transaction fails if another member is first.
fn retake(view: View<'_>, cluster: &Cluster) -> Verdict {
    let initialize = cluster.initialize == Initialize::Absent;
    let acquire = acquire_lock(&view, cluster, initialize);
    view.verdict(Reason::RetakingLeadership, vec![acquire])
}

fn made(view: View<'_>, cluster: &Cluster) -> Verdict {
    let asked_for = cluster.request(view.obs.wall_clock).and_then(|(request, _)| request.member.as_ref());
    // Even in a pause, the leader from before a ZooKeeper outage may resume, because that changes nothing.
    let led_last = cluster.epoch.leader.as_ref() == Some(view.me());
    // A member that was stopped for a requested operation may start again.
    let ordered = view.memory.order == Some(PendingOperation::Run) && matches!(view.obs.postgres, Postgres::Stopped(_));
    if cluster.is_election_paused() && !led_last && asked_for != Some(view.me()) && !ordered {
        let voted = if asked_for.is_some() { vote(view, cluster) } else { Continue(view) };
        return match voted {
            Continue(view) => view.verdict(Reason::Paused, vec![]),
            Break(verdict) => verdict,
        };
    }
    if let Some(left) = successors_turn(&view, cluster) {
        return view.verdict(Reason::AwaitingSuccessor, vec![]).within(left);
    }
    if needs_source(&view, cluster) {
        let acquire = acquire_lock(&view, cluster, false);
        return view.verdict(Reason::TakingStandbyLead, vec![acquire]);
    }
    if let Some(why) = view.obs.postgres.closed().filter(|_| cluster.mode() == Mode::Standby) {
        // The other members could not stream from it.
        return view.verdict(Reason::StandbyClosed { why }, vec![]);
    }
    match standby(view) {
        Continue((view, running, standby)) => race(view, cluster, running, standby),
        Break(verdict) => verdict,
    }
}

/// How long a member that has just released the lock leaves Postgres stopped. Only with a new leader can it tell
/// whether to start or rewind, and a standby started earlier may have to be stopped again.
fn successors_turn(view: &View<'_>, cluster: &Cluster) -> Option<Millis> {
    let gave_back = cluster.epoch.released && cluster.epoch.leader.as_ref() == Some(view.me());
    let at_rest = matches!(view.obs.postgres, Postgres::Stopped(_));
    let left = (view.memory.candidate.vacant_since? + OTHERS_TURN).since(view.now());
    let others_run = || cluster.members.iter().any(|(name, member)| name != view.me() && member.is_up());
    (gave_back && at_rest && left > Millis(0) && others_run()).then_some(left)
}

/// Whether no member of a standby cluster can run without the source, which only a standby leader connects to.
fn needs_source(view: &View<'_>, cluster: &Cluster) -> bool {
    let ttl = view.timing().ttl;
    cluster.mode() == Mode::Standby
        && !view.settings.nofailover
        && view.obs.postgres.standby().is_none_or(|standby| standby.closed.is_some())
        && view.memory.candidate.vacant_since.is_some_and(|since| view.now().since(since) >= ttl + ttl)
        && view.obs.promise.as_ref().is_none_or(|promise| !promise.holds(view.now()))
        && cluster.members.values().all(|member| !(member.is_running && member.can_lead))
}
