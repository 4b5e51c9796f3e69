//! The way back: start, rewind or copy, and what has to be known before.

use super::super::memory::Backoff;
use super::super::topology;
use super::super::view::{SOON, Verdict, View};
use super::upstream::upstream;
use crate::decide::action::{Action, StartAs};
use crate::decide::rejoin_method::{self, Plan, RejoinStep};
use crate::diagnostics::failure::Class;
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Control, JobKind, Member};
use crate::types::name::NodeName;

/// Postgres may end so often of its data, as far as anybody can tell, before that is given up.
pub(super) const ENDS: u32 = 5;

pub(super) fn diverged(view: View<'_>, cluster: &Cluster, leader: &NodeName) -> Verdict {
    if view.is_held(cluster) {
        return view.say(Reason::Paused, vec![]);
    }
    view.say(Reason::Diverged { leader: leader.clone() }, vec![Action::Stop { checkpoint: false }])
}

/// A data directory at rest: the rejoin ladder.
pub(super) fn back(
    view: View<'_>,
    cluster: &Cluster,
    leader: &NodeName,
    source: &Member,
    control: &Control,
) -> Verdict {
    let name = leader.clone();
    let paused = cluster.settings().pause;
    if u64::from(view.memory.following.recovery_failures) >= u64::from(ENDS) * view.memory.following.patience()
        && !paused
    {
        let why = view.memory.backoff.as_ref().map(|backoff| backoff.failure.why.clone()).unwrap_or_default();
        let reason = Reason::GivingUpStarting { times: view.memory.following.recovery_failures, why };
        // A restart is what it has had.
        view.memory.following.escalate_to(view.memory.following.attempted.next().max(RejoinStep::Rewind));
        return view.say(reason, vec![]).within(SOON);
    }
    let plan = rejoin_method::plan(
        control,
        &view.obs.data_dir_history,
        view.me(),
        source,
        &cluster.history,
        view.memory.following.next_step,
    );
    match plan {
        Plan::AwaitHistory => view.say(Reason::WaitingForHistory { leader: name }, vec![]).within(SOON),
        Plan::AwaitCheckpoint => view.say(Reason::WaitingForCheckpoint { leader: name }, vec![]).within(SOON),
        Plan::Start => {
            if let Some(reason) = view.backing_off(JobKind::Start).map(Backoff::reason) {
                return view.say(reason, vec![]);
            }
            let upstream = upstream(&view, cluster, leader);
            view.memory.following.followed.clone_from(&upstream);
            let start = Action::Start(StartAs::Standby(upstream));
            view.say(Reason::RejoinStart { leader: name }, vec![start])
        }
        Plan::Rewind => {
            let Some(waiting) = view.backing_off(JobKind::Rewind).map(Backoff::reason) else {
                return view.say(Reason::RejoinRewind { leader: name.clone() }, vec![Action::Rewind(name)]);
            };
            let declined = |it: &Backoff| {
                it.failure.class == Class::Refused && view.now().since(it.since) >= view.settings.stall_timeout
            };
            let failing = view.memory.backoff.as_ref().is_some_and(declined);
            match answers(&view, leader) {
                _ if !failing || paused => view.say(waiting, vec![]),
                Answers::Unasked(ask) => view.say(waiting, vec![ask]),
                Answers::No => view.say(waiting, vec![]),
                Answers::Yes => {
                    // The leader is there, and it or the archive refuses what pg_rewind needs: a copy comes another way.
                    view.memory.following.escalate_to(RejoinStep::Clone);
                    view.say(waiting, vec![]).within(SOON)
                }
            }
        }
        Plan::Clone => copy(view, cluster, leader),
    }
}

pub(super) fn copy(view: View<'_>, cluster: &Cluster, leader: &NodeName) -> Verdict {
    if let Some(reason) = view.backing_off(JobKind::Clone).map(Backoff::reason) {
        return view.say(reason, vec![]);
    }
    // What failed, or did not help, with a standby's data is done with the leader's. A member that may take over by the record must
    // not lose what the leader has; nor whoever may have confirmed a commit, and is about to be recorded: whether its data has
    // ever been here, an empty disk does not tell.
    let failed = view.memory.backoff.as_ref().is_some_and(|backoff| backoff.kind == JobKind::Clone);
    let recorded = cluster.sync.standbys.contains(view.me()) || cluster.sync.unreadable;
    let never = view.settings.nostream || cluster.members.get(view.me()).is_some_and(|it| it.nosync);
    let confirms = cluster.settings().is_synchronous() && !never;
    let source = if failed || recorded || confirms || view.memory.following.attempted == RejoinStep::Clone {
        leader.clone()
    } else {
        topology::copy_source(cluster, leader, view.me())
    };
    view.say(Reason::RejoinClone { leader: source.clone() }, vec![Action::Clone(source)])
}

/// Whether the leader answers this member. A member that cannot ask it cannot get WAL from it either, and would only lose its
/// data over a cut cable.
pub(super) enum Answers {
    Unasked(Action),
    No,
    Yes,
}

pub(super) fn answers(view: &View<'_>, leader: &NodeName) -> Answers {
    let lately = view.obs.peers.as_ref().filter(|peers| view.now().since(peers.asked) < view.timing().ttl);
    match lately.filter(|peers| peers.covers(leader)) {
        None => Answers::Unasked(Action::AskPeers([leader.clone()].into())),
        // A leader that has no place for this member lives: another copy would find none either.
        Some(peers) if peers.positions.get(leader).is_some_and(|answer| !answer.no_place) => Answers::Yes,
        Some(_) => Answers::No,
    }
}
