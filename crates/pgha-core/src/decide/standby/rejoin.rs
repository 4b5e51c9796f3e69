//! Brings a stopped member back as a standby, by a start, a rewind or a clone.

use super::delayed;
use super::feed::Feed;
use super::memory::DelayedStart;
use crate::decide::memory::Backoff;
use crate::decide::rejoin_method::{self, Plan, RejoinStep};
use crate::decide::topology;
use crate::decide::view::{SOON, Verdict, View};
use crate::diagnostics::failure::Class;
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Control, JobKind, Member, Postgres};
use crate::wire::Mode;
use crate::{
    decide::action::{Action, Drain, StartAs},
    types::upstream::Upstream,
};

/// After this many exits that seem to be caused by the data directory, it is rewound or recloned.
pub(super) const MAX_RECOVERY_FAILURES: u32 = 5;

pub(super) fn diverged(view: View<'_>, cluster: &Cluster, feed: &Feed<'_>) -> Verdict {
    if view.settings.delayed {
        return delayed::detach(view);
    }
    if view.is_held(cluster) {
        return view.verdict(Reason::Paused, vec![]);
    }
    view.verdict(
        Reason::Diverged { leader: feed.head.clone() },
        vec![Action::Stop { checkpoint: false, drain: Drain::Skip }],
    )
}

/// Starts, rewinds or reclones a stopped data directory.
pub(super) fn rejoin(
    view: View<'_>,
    cluster: &Cluster,
    feed: &Feed<'_>,
    (primary, source): (&Upstream, &Member),
    control: &Control,
) -> Verdict {
    let name = primary.clone();
    let paused = cluster.settings().pause;
    let is_delayed = view.settings.delayed;
    let keeps_failing = u64::from(view.memory.following.recovery_failures)
        >= u64::from(MAX_RECOVERY_FAILURES) * view.memory.following.patience();
    if keeps_failing && !paused && !is_delayed {
        let why = view.memory.backoff.as_ref().map(|backoff| backoff.failure.why.clone()).unwrap_or_default();
        let reason = Reason::GivingUpStarting { times: view.memory.following.recovery_failures, why };
        // It has been restarted already.
        view.memory.following.escalate_to(view.memory.following.attempted.next().max(RejoinStep::Rewind));
        return view.verdict(reason, vec![]).within(SOON);
    }
    let plan = rejoin_method::plan(
        control,
        &view.obs.data_dir_history,
        view.me(),
        source,
        &cluster.history,
        if is_delayed { RejoinStep::Start } else { view.memory.following.next_step },
    );
    match plan {
        // Its start discards WAL by the recorded history, so it must have been judged by the same.
        _ if is_delayed && source.timeline != Some(cluster.history.timeline()) => {
            view.verdict(Reason::WaitingForHistory { leader: name }, vec![]).within(SOON)
        }
        Plan::AwaitCheckpoint | Plan::Rewind | Plan::Clone if is_delayed => {
            delayed::start_detached(view, cluster, feed)
        }
        Plan::AwaitHistory => view.verdict(Reason::WaitingForHistory { leader: name }, vec![]).within(SOON),
        Plan::AwaitCheckpoint => view.verdict(Reason::WaitingForCheckpoint { leader: name }, vec![]).within(SOON),
        Plan::Start => {
            if let Some(backoff) = view.backing_off(JobKind::Start) {
                let (reason, why) = (backoff.reason(), format!("PostgreSQL keeps exiting: {}", backoff.failure.why));
                return if is_delayed && keeps_failing {
                    delayed::keep(view, why, None)
                } else {
                    view.verdict(reason, vec![])
                };
            }
            view.memory.following.delayed_start =
                is_delayed.then(|| DelayedStart { timeline: cluster.history.timeline(), has_joined: true });
            let upstream = feed.upstream.clone();
            view.memory.following.followed.clone_from(&upstream);
            let start = Action::Start(StartAs::Standby(upstream));
            view.verdict(Reason::RejoinStart { leader: feed.head.clone() }, vec![start])
        }
        Plan::Rewind if is_switching_over(&view, cluster, feed) => {
            view.verdict(Reason::RewindDeferred { leader: name }, vec![]).within(SOON)
        }
        Plan::Rewind => {
            let Some(waiting) = view.backing_off(JobKind::Rewind).map(Backoff::reason) else {
                return view.verdict(Reason::RejoinRewind { leader: name.clone() }, vec![Action::Rewind(name)]);
            };
            let declined = |it: &Backoff| {
                it.failure.class == Class::Refused && view.now().since(it.since) >= view.settings.stall_timeout
            };
            let failing = view.memory.backoff.as_ref().is_some_and(declined);
            match leader_reachability(&view, feed) {
                _ if !failing || paused => view.verdict(waiting, vec![]),
                LeaderReachability::Unknown(ask) => view.verdict(waiting, vec![ask]),
                LeaderReachability::No => view.verdict(waiting, vec![]),
                LeaderReachability::Yes => {
                    // The leader is reachable, but it or the archive refuses what pg_rewind needs. A clone does not
                    // need that.
                    view.memory.following.escalate_to(RejoinStep::Clone);
                    view.verdict(waiting, vec![]).within(SOON)
                }
            }
        }
        Plan::Clone => reclone(view, cluster, feed),
    }
}

/// Whether the primary is about to stop for a switchover, within the site or to the other one.
fn is_switching_over(view: &View<'_>, cluster: &Cluster, feed: &Feed<'_>) -> bool {
    let from = cluster.request(view.obs.wall_clock).and_then(|(request, _)| request.leader.as_ref());
    cluster.mode() == Mode::Demoting || cluster.mode() == Mode::Primary && from == Some(feed.leader)
}

pub(super) fn reclone(view: View<'_>, cluster: &Cluster, feed: &Feed<'_>) -> Verdict {
    if view.settings.adoption.keeps_data && view.obs.postgres != Postgres::NoData && !view.memory.is_to_be_copied() {
        return view.verdict(Reason::DataKept, vec![]);
    }
    if let Some(reason) = view.backing_off(JobKind::Clone).map(Backoff::reason) {
        return view.verdict(reason, vec![]);
    }
    // Clone from the leader if a clone from a standby failed or did not help. Also if this member is listed in `sync`,
    // or may have confirmed a commit and be about to be listed: it must not lose what the leader has, and an empty disk
    // does not show whether it had data before.
    let failed = view.memory.backoff.as_ref().is_some_and(|backoff| backoff.kind == JobKind::Clone);
    let recorded = cluster.sync.standbys.contains(view.me()) || cluster.sync.unreadable;
    let never = view.settings.nostream || cluster.members.get(view.me()).is_some_and(|it| it.nosync);
    let confirms = cluster.settings().is_synchronous() && !never;
    let source = if failed
        || feed.leader == view.me()
        || recorded
        || confirms
        || view.memory.following.attempted == RejoinStep::Clone
    {
        feed.head.clone()
    } else {
        topology::copy_source(cluster, feed.leader, view.me()).into()
    };
    view.verdict(Reason::RejoinClone { leader: source.clone() }, vec![Action::Clone(source)])
}

/// Whether the leader answers this member. If not, it cannot send WAL either, and a rewind or clone would discard data
/// because of a mere network fault.
pub(super) enum LeaderReachability {
    Unknown(Action),
    No,
    Yes,
}

pub(super) fn leader_reachability(view: &View<'_>, feed: &Feed<'_>) -> LeaderReachability {
    let leader = feed.leader;
    if leader == view.me() {
        return if feed.primary.is_some() { LeaderReachability::Yes } else { LeaderReachability::No };
    }
    let lately = view.obs.peers.as_ref().filter(|peers| view.now().since(peers.asked) < view.timing().base_ttl());
    match lately.filter(|peers| peers.covers(leader)) {
        None => LeaderReachability::Unknown(Action::AskPeers([leader.clone()].into())),
        // If the leader has no free connection for this member, a clone would find none either.
        Some(peers) if peers.positions.get(leader).is_some_and(|answer| !answer.no_place) => LeaderReachability::Yes,
        Some(_) => LeaderReachability::No,
    }
}
