//! The leader race: the checks that a standby must pass before it takes the vacant leader lock.

use std::ops::ControlFlow::{Break, Continue};

use super::acquire_lock::acquire_lock;
use super::memory::WalFetch;
use super::readiness::{self, CheckResult};
use super::votes::{self, VotingRules};
use crate::decide::action::Action;
use crate::decide::slots;
use crate::decide::view::{SETTLING, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Attachment, Cluster, Member, Postgres, Running, Standby};
use crate::types::lsn::Timeline;
use crate::types::name::{Epoch, NodeName};
use crate::types::time::Millis;
use crate::wire::FailoverRequest;

/// Client sessions that have blocked replay for this long are terminated, because they could do so for much longer.
const BLOCKED_FOR_LONG: Millis = Millis(500);

/// The loop interval while a standby disconnects.
const LEAVING: Millis = Millis(50);

/// The inputs of the checks.
struct Race<'a> {
    cluster: &'a Cluster,
    timeline: Timeline,
    standby: &'a Standby,
    /// The pending switchover or failover request.
    request: Option<&'a FailoverRequest>,
    /// An operator has named this member in a failover, which overrides the checks for missing WAL.
    forced: bool,
    /// This is an early failover: the leader's lease may still be valid.
    may_live: bool,
    /// This member was the last leader.
    led_last: bool,
    /// Other members go first, but only for `ttl`, because they may be ineligible for a reason that only they know.
    patience: bool,
    /// Synchronous mode is in effect. If no leader has claimed `sync`, no commit has waited yet, and the asynchronous
    /// rules apply.
    synchronous: bool,
}

pub(super) fn race(view: View<'_>, cluster: &Cluster, running: &Running, standby: &Standby) -> Verdict {
    let race = Race::new(&view, cluster, running, standby);
    // In strict mode the first commit waits for another standby, which connects as soon as it sees the new leader.
    let is_strict = race.synchronous && cluster.settings().is_strict();
    let slots = is_strict.then(|| slots::of_members(&view, cluster, standby)).flatten();
    match race.run(view) {
        // This wait is idle otherwise.
        Break(verdict) if verdict.reason == Reason::Detaching && verdict.actions.is_empty() => verdict.and(slots),
        Break(verdict) => verdict,
        Continue(view) => {
            view.memory.candidate.taken_with = cluster.request(view.obs.wall_clock).map(|(_, version)| version);
            view.memory.candidate.was_forced = race.forced;
            let acquire = acquire_lock(&view, cluster, false);
            let reason = match &cluster.leader {
                Some(leader) => Reason::Evicting { leader: leader.name.clone() },
                None => Reason::TakingLeadership,
            };
            // This standby has every acknowledged commit.
            let leaving = (race.synchronous && !race.forced).then_some(Action::LeaveArchive);
            // A switchover leaves no standby ahead, and a former primary has all WAL.
            let may_trail = is_strict && race.request.is_none() && !cluster.sync.is_led_by(view.me());
            let vacant_since = view.memory.candidate.vacant_since.filter(|_| may_trail);
            view.memory.candidate.wal_fetch =
                vacant_since.map(|vacant_since| WalFetch { vacant_since, begun: None, target: None });
            view.verdict(reason, leaving.into_iter().chain([acquire]).chain(slots).collect())
        }
    }
}

/// The part of a standby that may not take over itself: a candidate needs its vote in quorum mode.
pub(super) fn vote<'v>(view: View<'v>, cluster: &Cluster) -> CheckResult<'v> {
    let postgres = &view.obs.postgres;
    match (postgres, postgres.standby()) {
        (Postgres::Running(running), Some(standby)) if cluster.is_voter(view.me()) => {
            Race::new(&view, cluster, running, standby).vote(view)
        }
        _ => Continue(view),
    }
}

impl<'a> Race<'a> {
    fn new(view: &View<'_>, cluster: &'a Cluster, running: &Running, standby: &'a Standby) -> Self {
        let request = cluster.request(view.obs.wall_clock).map(|(request, _)| request);
        let is_chosen = |it: &FailoverRequest| it.member.as_ref() == Some(view.me());
        let vacant_since = view.memory.candidate.vacant_since;
        Self {
            cluster,
            timeline: running.timeline,
            standby,
            request,
            forced: request.is_some_and(|request| is_chosen(request) && request.leader.is_none()),
            may_live: cluster.leader.is_some() && !view.memory.candidate.has_lapsed(view.settings, view.obs, cluster),
            led_last: cluster.epoch.leader.as_ref() == Some(view.me())
                && !cluster.restore.as_ref().is_some_and(|it| it.explains_lock(view.me(), cluster.epoch.epoch)),
            patience: vacant_since.is_some_and(|since| view.now().since(since) < view.timing().base_ttl()),
            synchronous: cluster.is_synchronous() && (cluster.sync.leader.is_some() || cluster.sync.unreadable),
        }
    }

    fn vote<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let view = self.lock_is_vacant(view)?;
        let view = self.no_failsafe_promise(view)?;
        self.detach_from_primary(view)
    }

    fn run<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let view = self.vote(view)?;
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
        let left = candidate.next_wakeup(view.settings, view.obs, self.cluster);
        Break(view.verdict(Reason::AwaitingLapse { leader }, vec![]).within(left))
    }

    /// A valid failsafe promise prevents a takeover. A later epoch voids it, and so does the release of the lock.
    fn no_failsafe_promise<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let epoch = &self.cluster.epoch;
        let is_over =
            |given: Epoch| epoch.leader.is_some() && (epoch.epoch > given || epoch.released && epoch.epoch == given);
        let promise = view.obs.promise.as_ref().filter(|promise| !is_over(promise.epoch));
        let Some(promise) = promise.filter(|promise| promise.holds(view.now())) else { return Continue(view) };
        let reason = Reason::Promised { to: promise.to.clone() };
        let left = promise.until.since(view.now());
        Break(view.verdict(reason, vec![]).within(left))
    }

    /// A frozen primary may resume for a moment, and must get no more confirmations from a standby that has voted. One
    /// with a valid lease may run for longer, so the disconnection must be verified.
    fn detach_from_primary<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let may_live = self.may_live;
        if !self.cluster.is_voter(view.me()) && !may_live {
            return Continue(view);
        }
        if may_live {
            view.memory.candidate.failure_detector.leave();
        }
        if self.standby.attachment == Attachment::Attached {
            return Break(view.verdict(Reason::Detaching, vec![Action::Follow(None)]).within(SETTLING));
        }
        let blocked = view.memory.candidate.blocked_since.map(|since| view.now().since(since));
        if blocked.is_some_and(|length| length >= BLOCKED_FOR_LONG) {
            // Its vote counts only when it has replayed all its WAL.
            view.memory.candidate.blocked_since = None;
            return Break(view.verdict(Reason::Detaching, vec![Action::EndConflict]).within(SETTLING));
        }
        if may_live && !view.memory.candidate.is_detached() {
            return Break(view.verdict(Reason::Detaching, vec![]).within(LEAVING));
        }
        Continue(view)
    }

    /// Only a member that a primary in failsafe mode would have asked for a promise may take over.
    fn listed_in_failsafe<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        let record = &self.cluster.failsafe;
        if record.members.is_empty() && !record.unreadable {
            return Continue(view);
        }
        // A reboot erases promises, so wait until any earlier one has expired. None matters if the last leader has released the lock,
        // or is this member.
        let forgotten = view.obs.up_since + view.timing().ttl;
        if view.now() < forgotten && !self.cluster.epoch.released && !self.led_last {
            let left = forgotten.since(view.now());
            return Break(view.verdict(Reason::JustBooted, vec![]).within(left));
        }
        // This applies even if failsafe mode is off now: a primary without ZooKeeper uses the settings that it last
        // saw. An operator who names a candidate must make sure that there is no such primary.
        let counted_on = record.members.contains_key(view.me()) || self.led_last;
        if counted_on || self.forced { Continue(view) } else { Break(view.verdict(Reason::NotInFailsafe, vec![])) }
    }

    fn no_other_candidate<'v>(&self, view: View<'v>) -> CheckResult<'v> {
        // A standby leader keeps running through its switchover, and would win again.
        let has_left = self.request.is_some_and(|request| request.leader.as_ref() == Some(view.me()));
        if has_left && self.patience && self.cluster.mode().is_standby() {
            return Break(view.verdict(Reason::AwaitingSuccessor, vec![]));
        }
        let chosen = self.request.and_then(|request| request.member.as_ref());
        let runs = |name: &&NodeName| self.cluster.members.get(*name).is_some_and(Member::is_up);
        // A candidate that has released the lock has had its turn.
        let has_failed =
            |name: &NodeName| self.cluster.epoch.released && self.cluster.epoch.leader.as_ref() == Some(name);
        let awaited = chosen.filter(|name| *name != view.me() && self.patience && !has_failed(name)).filter(runs);
        let Some(candidate) = awaited else { return Continue(view) };
        // The znode of a lost candidate outlives it. The former primary has all WAL, so it need not wait for that.
        let names = [candidate.clone()].into();
        let ask = match votes::fresh(&view, &names) {
            _ if !has_left || !self.led_last => None,
            Some(answers) if answers.silent.contains(candidate) => return Continue(view),
            Some(_) => None,
            None => Some(Action::AskPeers(names)),
        };
        Break(view.verdict(Reason::OtherCandidate { candidate: candidate.clone() }, vec![]).and(ask))
    }

    /// Whether this member lacks no WAL, according to ZooKeeper.
    fn has_all_wal<'v>(&self, mut view: View<'v>) -> CheckResult<'v> {
        // A standby leader gets what it lacks from the source.
        if self.forced || self.cluster.mode().is_standby() {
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
        // An operator can force a member to be the leader although another has the newest timeline. If that member
        // failed before its own timeline began, `sync` makes no other member eligible. A requested restartpoint gets
        // its time first.
        let newest = cluster.history.timeline();
        let begun_by_other = cluster.history.begun_by.get(&newest).is_some_and(|beginner| beginner != view.me());
        let overruled = synchronous && led_last && leads_record && begun_by_other && !self.patience;
        // Likewise, an operator can promote a site before it has reached its source's newest timeline.
        let is_of_source =
            cluster.site.is_some() && !cluster.history.is_guess() && !cluster.history.begun_by.contains_key(&newest);
        if timeline < newest && !overruled && (self.patience || !is_of_source) {
            // A standby that was restarted shows the timeline of its last restartpoint, not the one it has replayed.
            let actions = view.checkpoint(newest).into_iter().collect();
            return Break(view.verdict(Reason::StaleTimeline, actions).within(Millis(500)));
        }
        // The last leader lacks nothing; the published position may still be its predecessor's.
        let lag = cluster.status.optime.ahead_of(standby.position());
        if !synchronous && !led_last && lag > cluster.settings().maximum_lag_on_failover {
            return Break(view.verdict(Reason::TooFarBehind, vec![]));
        }
        Continue(view)
    }

    /// An operator's choice overrides the positions of other members. It does not stop a live leader from committing;
    /// only the voters do, by disconnecting.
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
