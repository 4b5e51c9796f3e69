//! Nobody leads, or nobody whose lease may hold: who may, and who is first.
//!
//! | file | what it is |
//! |---|---|
//! | `ready` | only a standby that runs can lead |
//! | `race` | the questions that a standby asks before it leads |
//! | `votes` | what the other members answer |
//! | `preference` | which of several equally advanced standbys goes first |
//! | `bid` | the write that reaches for the leadership |
//! | `unmade` | there is no cluster yet |
//! | `lost` | ZooKeeper has lost the records of the cluster |
//! | `known` | what a member knows of the cluster then |
//! | `memory` | whether anybody leads, and until when |
//! | `signs` | whether a leader lives whose lease may hold |
//! | `doubt` | such a leader is asked |

use std::ops::ControlFlow::{Break, Continue};

use super::acquire_lock::acquire_lock;
use super::race::race;
use super::readiness::standby;
use super::votes::OTHERS_TURN;
use super::{bootstrap, lost_znodes};
use crate::decide::memory::Order;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Postgres};
use crate::types::time::Millis;
use crate::wire::Initialize;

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

/// The znode is gone before my lease is, and nobody has led since (see the fencing rules): somebody deleted it, or the
/// ensemble lost its data. The transaction fails if another takes it first.
fn retake(view: View<'_>, cluster: &Cluster) -> Verdict {
    let initialize = cluster.initialize == Initialize::Absent;
    let acquire = acquire_lock(&view, cluster, initialize);
    view.verdict(Reason::RetakingLeadership, vec![acquire])
}

fn made(view: View<'_>, cluster: &Cluster) -> Verdict {
    let settings = cluster.settings();
    let asked_for = cluster.request(view.obs.wall_clock).and_then(|(request, _)| request.member.as_ref());
    // The member that led before the ensemble was away may lead again: it changes nothing.
    let led_last = cluster.epoch.leader.as_ref() == Some(view.me());
    // A member that was stopped for an order may run again.
    let ordered = view.memory.order == Some(Order::Run) && matches!(view.obs.postgres, Postgres::Stopped(_));
    if settings.pause && !led_last && asked_for != Some(view.me()) && !ordered {
        return view.verdict(Reason::Paused, vec![]);
    }
    if let Some(left) = successors_turn(&view, cluster) {
        return view.verdict(Reason::AwaitingSuccessor, vec![]).within(left);
    }
    match standby(view) {
        Continue((view, running, standby)) => race(view, cluster, running, standby),
        Break(verdict) => verdict,
    }
}

/// How long a member that has just given the leadership back leaves its Postgres at rest. Once another member leads it knows whether
/// to start or to rewind; a standby that is started before that may have to be stopped again.
fn successors_turn(view: &View<'_>, cluster: &Cluster) -> Option<Millis> {
    let gave_back = cluster.epoch.released && cluster.epoch.leader.as_ref() == Some(view.me());
    let at_rest = matches!(view.obs.postgres, Postgres::Stopped(_));
    let left = (view.memory.candidate.vacant_since? + OTHERS_TURN).since(view.now());
    let others_run = || cluster.members.iter().any(|(name, member)| name != view.me() && member.is_running);
    (gave_back && at_rest && left > Millis(0) && others_run()).then_some(left)
}
