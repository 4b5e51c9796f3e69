//! A standby and an empty seat: whether it may lead, and whether it is first.

use std::ops::ControlFlow::{Break, Continue};

use super::acquire_lock::acquire_lock;
use super::readiness::{self, CheckResult};
use super::votes::{self, VotingRules};
use crate::decide::action::Action;
use crate::decide::view::{SETTLING, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Attachment, Cluster, Running, Standby};
use crate::types::lsn::Timeline;
use crate::types::name::{Epoch, NodeName};
use crate::types::time::Millis;
use crate::wire::FailoverRequest;

/// A replay that waits for a client session for so long may do so for much longer.
const BLOCKED_FOR_LONG: Millis = Millis(500);

/// A standby that is about to have left is looked at again after this.
const LEAVING: Millis = Millis(50);

/// What the questions are about.
struct Race<'a> {
    cluster: &'a Cluster,
    timeline: Timeline,
    standby: &'a Standby,
    /// What an operator wants.
    request: Option<&'a FailoverRequest>,
    /// An operator has chosen this member, whatever it has: a plain failover, not a switchover.
    forced: bool,
    /// The leader is taken for lost, and its lease may hold yet.
    may_live: bool,
    /// This member led last.
    led_last: bool,
    /// Others go first for as long as a leadership lasts, not longer: what keeps them may be known to nobody else.
    patience: bool,
    /// Commits wait for standbys. Where nobody has claimed the record none ever did: then the rules of asynchronous mode hold.
    synchronous: bool,
}

/// See the module.
pub(super) fn race(view: View<'_>, cluster: &Cluster, running: &Running, standby: &Standby) -> Verdict {
    let (request, failover) = cluster.request(view.obs.wall_clock).unzip();
    let is_chosen = |it: &FailoverRequest| it.member.as_ref() == Some(view.me());
    let vacant_since = view.memory.candidate.vacant_since;
    let race = Race {
        cluster,
        timeline: running.timeline,
        standby,
        request,
        forced: request.is_some_and(|request| is_chosen(request) && request.leader.is_none()),
        may_live: cluster.leader.is_some() && !view.memory.candidate.has_lapsed(view.settings, view.obs, cluster),
        led_last: cluster.epoch.leader.as_ref() == Some(view.me()),
        patience: vacant_since.is_some_and(|since| view.now().since(since) < view.timing().ttl),
        synchronous: cluster.settings().is_synchronous() && (cluster.sync.leader.is_some() || cluster.sync.unreadable),
    };
    match race.run(view) {
        Break(verdict) => verdict,
        Continue(view) => {
            view.memory.candidate.taken_with = failover;
            let acquire = acquire_lock(&view, cluster, false);
            let reason = match &cluster.leader {
                Some(leader) => Reason::Evicting { leader: leader.name.clone() },
                None => Reason::TakingLeadership,
            };
            // All that was acknowledged is here.
            let leaving = (race.synchronous && !race.forced).then_some(Action::LeaveArchive);
            view.verdict(reason, leaving.into_iter().chain([acquire]).collect())
        }
    }
}

impl Race<'_> {
    fn run<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let view = self.lock_is_vacant(view)?;
        let view = self.no_failsafe_promise(view)?;
        let view = self.detach_from_primary(view)?;
        let view = self.listed_in_failsafe(view)?;
        let view = readiness::fit(view, self.forced)?;
        let view = self.no_other_candidate(view)?;
        let view = self.has_all_wal(view)?;
        self.peers_agree(view)
    }

    fn lock_is_vacant<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let candidate = &view.memory.candidate;
        if candidate.is_vacant(view.settings, view.obs, self.cluster) {
            return Continue(view);
        }
        let leader = self.cluster.epoch.leader.as_ref().map_or("the previous leader", NodeName::as_str).to_owned();
        let over = candidate.lapses_at(view.settings, view.obs, self.cluster);
        let left = over.map_or(view.timing().heartbeat, |at| at.since(view.now()));
        Break(view.verdict(Reason::AwaitingLapse { leader }, vec![]).within(left))
    }

    /// To a primary in failsafe mode. A leadership that began since has ended the one that it was given to.
    fn no_failsafe_promise<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let epoch = &self.cluster.epoch;
        let led_since = |given: Epoch| epoch.leader.is_some() && epoch.epoch > given;
        let promise = view.obs.promise.as_ref().filter(|promise| !led_since(promise.epoch));
        let Some(promise) = promise.filter(|promise| promise.holds(view.now())) else { return Continue(view) };
        let reason = Reason::Promised { to: promise.to.clone() };
        let left = promise.until.since(view.now());
        Break(view.verdict(reason, vec![]).within(left))
    }

    /// A primary that stood still may go on for a moment, and must not get one more confirmation from a standby that has voted. One whose
    /// lease holds may go on for longer: then it must be certain that it gets none.
    fn detach_from_primary<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let (sync, may_live) = (&self.cluster.sync, self.may_live);
        let votes = self.cluster.settings().is_synchronous() && sync.quorum > 0 && sync.standbys.contains(view.me());
        if !votes && !may_live {
            return Continue(view);
        }
        if may_live {
            view.memory.candidate.signs.leave();
        }
        if self.standby.attachment == Attachment::Attached {
            return Break(view.verdict(Reason::Detaching, vec![Action::Follow(None)]).within(SETTLING));
        }
        let blocked = view.memory.candidate.blocked_since.map(|since| view.now().since(since));
        if blocked.is_some_and(|length| length >= BLOCKED_FOR_LONG) {
            // Its word counts once it has replayed what it has.
            view.memory.candidate.blocked_since = None;
            return Break(view.verdict(Reason::Detaching, vec![Action::EndConflict]).within(SETTLING));
        }
        if may_live && !view.memory.candidate.is_detached() {
            return Break(view.verdict(Reason::Detaching, vec![]).within(LEAVING));
        }
        Continue(view)
    }

    /// Whether a primary that ZooKeeper does not answer would have asked this member for its word.
    fn listed_in_failsafe<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let record = &self.cluster.failsafe;
        if record.members.is_empty() && !record.unreadable {
            return Continue(view);
        }
        // A promise is lost with the power; it was not given before.
        let forgotten = view.obs.up_since + view.timing().ttl;
        if view.now() < forgotten {
            let left = forgotten.since(view.now());
            return Break(view.verdict(Reason::JustBooted, vec![]).within(left));
        }
        // Whatever the settings say now: a primary that cannot see them goes by what it knew. An operator who names a
        // candidate answers for it that there is none.
        let counted_on = record.members.contains_key(view.me()) || self.led_last;
        if counted_on || self.forced { Continue(view) } else { Break(view.verdict(Reason::NotInFailsafe, vec![])) }
    }

    fn no_other_candidate<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let chosen = self.request.and_then(|request| request.member.as_ref());
        let runs = |name: &&NodeName| self.cluster.members.get(*name).is_some_and(|member| member.is_running);
        match chosen.filter(|name| *name != view.me() && self.patience).filter(runs) {
            Some(candidate) => Break(view.verdict(Reason::OtherCandidate { candidate: candidate.clone() }, vec![])),
            None => Continue(view),
        }
    }

    /// Whether nothing that the cluster has is missing here, as far as the records tell.
    fn has_all_wal<'v>(&self, mut view: View<'v>) -> CheckResult<'v> {
        if self.forced {
            return Continue(view);
        }
        let Self { cluster, timeline, standby, led_last, synchronous, .. } = *self;
        let leads_record = cluster.sync.leader.as_ref() == Some(view.me());
        if synchronous && !cluster.sync.standbys.contains(view.me()) && !leads_record {
            return Break(view.verdict(Reason::NotSynchronous, vec![]));
        }
        let lacking = cluster.lacks(view.me(), timeline, standby.position(), view.settings.torn_tail_bytes);
        if let Some(confirmed) = lacking.filter(|_| synchronous) {
            return Break(view.verdict(Reason::LacksConfirmed { confirmed }, vec![]));
        }
        // An operator can make a member the leader although another has the newest timeline. Where that member was lost before its
        // own timeline began, nobody else may lead by the record. A restartpoint that is ordered has its time before that.
        let newest = cluster.history.timeline();
        let begun_by_other = cluster.history.begun_by.get(&newest).is_some_and(|beginner| beginner != view.me());
        let overruled = synchronous && led_last && leads_record && begun_by_other && !self.patience;
        if timeline < newest && !overruled {
            // A standby that was restarted shows the timeline of its last restartpoint, not the one it has replayed.
            let actions = view.checkpoint(newest).into_iter().collect();
            return Break(view.verdict(Reason::StaleTimeline, actions).within(Millis(500)));
        }
        // The last leader lacks nothing; the position on record may still be that of the leader before.
        let lag = cluster.status.optime.ahead_of(standby.position());
        if !synchronous && !led_last && lag > cluster.settings().maximum_lag_on_failover {
            return Break(view.verdict(Reason::TooFarBehind, vec![]));
        }
        Continue(view)
    }

    /// An operator's choice goes before what others have. It does not end the commits of a leader that lives: only voters do, by leaving it.
    fn peers_agree<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let others_confirm = self.may_live && self.cluster.sync.quorum > 0;
        if self.forced && !others_confirm {
            return Continue(view);
        }
        let mine = (self.timeline, self.standby.position());
        let Self { synchronous, patience, may_live, .. } = *self;
        votes::count(view, self.cluster, mine, VotingRules { synchronous, patience, may_live })
    }
}
