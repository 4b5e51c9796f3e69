//! One turn: a look, a decision, and whatever the member asks for after that ([`pgha_member::member`]).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use pgha_core::decide::Memory;
use pgha_core::decide::action::Action;
use pgha_core::diagnostics::finding::{Finding, findings};
use pgha_core::diagnostics::overrides::{Episodes, RunningSetting};
use pgha_core::diagnostics::reason::{Reason, Severity};
use pgha_core::observation::{Dcs, Observation, Postgres};
use pgha_core::wire::Initialize;
use pgha_host::clock;
use pgha_member::member::{Came, Effect, Rest};
use pgha_member::transaction::Transaction;

use super::config_writer::{Answer, Order};
use super::observed::Seen;
use super::{Agent, Turn, settings};
use crate::dcs::DcsError;
use crate::postgres::client::heartbeat::RoleSeen;

impl Agent {
    pub(super) async fn turn(&mut self) -> Turn {
        if let Some(job) = self.job.take_if(|job| job.is_finished()) {
            self.job_ended(job.outcome().await);
        }
        let seen = self.observe().await;
        if self.must_begin_anew() {
            return Turn::Exit;
        }
        let memory = self.member.memory().clone();
        let mut came = Came::Looked(seen.look(self.zookeeper.is_writing()));
        loop {
            let effect = self.step(came);
            tracing::trace!(?effect, "next");
            came = match effect {
                Effect::Decided => {
                    self.decided(&memory, &seen).await;
                    Came::Done
                }
                Effect::Write(write) => self.write(write).await,
                Effect::Record(lease) => {
                    let recorded = self.record(lease);
                    self.outcome("cannot write the lease file", recorded.map(|()| Came::Done))
                }
                Effect::Serve(epoch) => {
                    self.context.data_dir_history.note(|it| it.leads(epoch));
                    Came::Done
                }
                Effect::ReadHistory(timeline) => {
                    let history = self.order(Order::History(timeline)).await.and_then(Answer::history);
                    self.outcome("cannot read the timeline history file", history.map(Came::History))
                }
                Effect::Act(Action::Exit) => {
                    self.zookeeper.leave().await;
                    return Turn::Exit;
                }
                Effect::Act(action) => {
                    tracing::debug!(?action, "running an action");
                    let done = self.act(action, &seen).await;
                    self.outcome("an action failed; retrying in the next iteration", done)
                }
                Effect::Announce => {
                    self.take_acknowledgements();
                    Came::Announcing(Arc::new(self.publish(&seen)))
                }
                Effect::Rest(rest) => {
                    self.journal.over(self.recorder.take());
                    return Turn::Again(self.end_turn(rest, &seen).await);
                }
            };
            self.show_life();
        }
    }

    fn step(&mut self, came: Came) -> Effect {
        self.recorder.step(&mut self.member, clock::now(), came, &mut self.context.promises.lock())
    }

    /// Tells of a decision, and sees to what goes on beside it.
    async fn decided(&mut self, before: &Memory, seen: &Seen) {
        let Some(turn) = self.member.turn() else { return };
        let (reason, acts) = (turn.reason.clone(), turn.acts);
        self.journal.decided(before, turn);
        self.explain(&reason);
        let (now, epoch) = (clock::now(), self.member.lease().map(|lease| lease.epoch));
        self.way.serves(now, self.member.service().is_primary(now, &self.member.settings().timing), epoch);
        self.way.decided(now, &reason, seen.observation.last_renewal.map(|renewal| renewal.seen));
        if let Some(known) = self.member.memory().known.as_ref().filter(|known| before.known.as_ref() != Some(known)) {
            self.notes.know(known.clone());
        }
        let cluster = || settings::cluster_parameters(&self.context, self.decoder.config());
        if let Some(tags) = self.configuration.care(&self.context, &self.wake, cluster) {
            self.reconfigure(&tags);
        }
        let surroundings = (&self.context, &self.wake);
        self.reload |= self.settings_care.care(surroundings, seen, &self.known, self.decoder.config());
        let found = self.findings(seen);
        self.report(found);
        self.restore_settings(&before.overrides, &seen.observation);
        if acts {
            // What clients and balancers may know does not wait for what is done about it.
            self.publish(seen);
        }
        self.end_borrowers(seen).await;
    }

    /// What an operator should know.
    fn findings(&mut self, seen: &Seen) -> BTreeSet<Finding> {
        let found = findings(self.member.settings(), self.member.memory(), &seen.observation).into_iter();
        let found =
            found.chain(self.gaps.findings()).chain(self.context.conf.corrected()).chain(self.configuration.finding());
        let found = found.chain(self.consumers.care(&self.context, seen, self.decoder.config()));
        let found = found.chain(self.lost_slots()).chain(self.reach.look(&self.context, seen.observation.now));
        let found =
            found.chain(self.slots.care(seen, self.decoder.config())).chain(self.databases.care(&self.context, seen));
        let found = found.chain(self.backups.care(&self.context, &seen.observation));
        let found = found.chain(self.archive_conflicts.care(&self.context, seen));
        let found = found.chain(self.readiness_findings(&seen.observation));
        let leads = matches!(seen.heartbeat.as_ref().map(|it| &it.role), Some(RoleSeen::Primary(_)));
        let held = if leads { self.held_back(&seen.documents) } else { Vec::new() };
        // As they were when ZooKeeper last answered.
        let documents = &self.publisher.borrow().documents;
        let of_settings = self.settings_care.findings(&self.context, seen, self.decoder.config(), documents);
        let current = self.context.live.now();
        let identity =
            current.certificates.identity.as_ref().and_then(|identity| identity.finding(jiff::Timestamp::now()));
        found.chain(held).chain(of_settings).chain(identity).collect()
    }

    /// Roles are repaired only under a valid lease, and not before the first leader has created them.
    fn readiness_findings(&self, observation: &Observation) -> Vec<Finding> {
        let serves = self.member.service().is_primary(clock::now(), &self.member.settings().timing);
        let is_new = matches!(&observation.dcs, Dcs::Seen(it) if !matches!(it.initialize, Initialize::Done(_)));
        let is_full = observation.places.is_some_and(|places| places.is_full());
        self.readiness.exchange(serves && !is_new, is_full)
    }

    async fn write(&mut self, write: Transaction) -> Came {
        let patience = self.member.acting().patience(clock::now()).duration();
        let done = self.zookeeper.write(write, patience).await;
        self.take_acknowledgements();
        // Nothing was done, or nothing was even sent.
        let refused = matches!(&done, Err(DcsError::Changed(_) | DcsError::Disconnected | DcsError::InFlight));
        let came =
            self.outcome("a write to ZooKeeper failed; retrying in the next iteration", done.map(|()| Came::Done));
        if refused { Came::Refused } else { came }
    }

    /// The last part of a turn. Gives how long to wait for the next one.
    async fn end_turn(&mut self, rest: Rest, seen: &Seen) -> Duration {
        if self.reload && self.may_order() {
            self.reload_postgres().await;
        }
        if self.may_order() {
            self.skip_silent_archive(seen).await;
        }
        if !std::mem::take(&mut self.troubled) {
            self.failed.clear();
        }
        self.show_life();
        rest.length(self.job.is_some()).duration()
    }

    /// Whether the data directory is no job's, and the turn has time left.
    fn may_order(&self) -> bool {
        self.job.is_none() && !self.member.acting().is_over(clock::now())
    }

    /// See [`crate::monitors::archive_timeout`]. A standby that knows no leader, or has no upstream, lives on the archive.
    async fn skip_silent_archive(&mut self, seen: &Seen) {
        let Some(RoleSeen::Standby { standby, conninfo, fetches, .. }) = seen.heartbeat.as_ref().map(|it| &it.role)
        else {
            return self.archive_wait.ends(false);
        };
        let is_led = seen.documents.leader.as_ref().is_some_and(|leader| *leader != self.member.settings().me);
        if !fetches || conninfo.is_empty() || !is_led {
            return self.archive_wait.ends(standby.streaming);
        }
        if let Some(waited) = self.archive_wait.goes_on(standby.replayed, seen.observation.now) {
            tracing::warn!(%waited, replayed = %standby.replayed, "the archive does not respond; switching to streaming replication");
            if let Err(error) = self.order(Order::SkipArchive).await {
                self.complain_once("cannot cancel restore_command", &error);
            }
        }
    }

    fn outcome<E: Into<anyhow::Error>>(&mut self, what: &'static str, came: Result<Came, E>) -> Came {
        came.unwrap_or_else(|error| {
            self.complain_once(what, &error.into());
            Came::Failed
        })
    }

    /// What fails in the same way at each turn is one line.
    pub(super) fn complain_once(&mut self, what: &'static str, error: &anyhow::Error) {
        let text = error.to_string();
        self.troubled = true;
        if self.failed.get(what) != Some(&text) {
            tracing::warn!(%error, "{what}");
            self.failed.insert(what, text);
        }
    }

    /// One line when the reason changes; nothing while it stays.
    fn explain(&mut self, reason: &Reason) {
        if self.reason.as_ref().is_some_and(|(last, _)| last == reason) {
            return;
        }
        let epoch = self.member.lease().map(|lease| lease.epoch.0);
        match reason.severity() {
            Severity::Info | Severity::Notice => tracing::info!(code = reason.code(), epoch, "{reason}"),
            Severity::Warning => tracing::warn!(code = reason.code(), epoch, "{reason}"),
        }
        self.reason = Some((reason.clone(), jiff::Timestamp::now()));
    }

    /// What somebody has overridden is written anew; once a heartbeat, for it may be overridden again and again. `before`: what was
    /// overridden before this turn.
    fn restore_settings(&mut self, before: &Episodes, observation: &Observation) {
        let pause = self.member.settings().timing.heartbeat;
        let due = self.restored.is_none_or(|at| observation.now.since(at) >= pause);
        if due && observation.settings.iter().any(RunningSetting::can_be_undone) {
            self.restored = Some(observation.now);
            self.reload = true;
        }
        let unarchived = self.member.memory().overrides.unarchived(before);
        if let (Some(unarchived), Postgres::Running(running)) = (unarchived, &observation.postgres)
            && self.context.config.archive.is_some()
        {
            self.gaps.close(running.timeline, unarchived);
        }
    }

    /// Postgres counts whoever has the name of a synchronous standby (`SyncRepGetStandbyPriority`). The name is known to that
    /// standby alone, unless somebody copies it from what a server shows.
    async fn end_borrowers(&mut self, seen: &Seen) {
        let borrowers = seen.heartbeat.as_ref().map_or(&[][..], |heartbeat| &heartbeat.borrowers);
        let patience = self.member.acting().patience(clock::now()).duration();
        for pid in borrowers {
            tracing::error!(pid, "terminating a replication client that uses the application_name of a member");
            let end = format!("SELECT pg_terminate_backend({pid})");
            if let Err(error) = self.probe.connection().execute(&end, patience).await {
                self.complain_once("cannot terminate a replication client that uses a member's name", &error.into());
            }
        }
    }

    /// Logical slots that nobody has declared, and that are gone: those that were declared are copied again, or not wanted.
    fn lost_slots(&self) -> Option<Finding> {
        let lost = self.context.lost_slots();
        let permanent = &self.member.memory().permanent;
        let lost: Vec<_> = lost.difference(permanent).map(pgha_core::types::name::SlotName::as_str).collect();
        (!lost.is_empty()).then(|| Finding::LogicalSlotsDropped { slots: lost.join(", ") })
    }

    /// One line when a finding begins, and one when it ends.
    fn report(&mut self, found: BTreeSet<Finding>) {
        if self.findings.keys().eq(&found) {
            return;
        }
        let now = jiff::Timestamp::now();
        for gone in self.findings.keys().filter(|known| !found.contains(*known)) {
            tracing::info!(finding = gone.code(), "resolved: {gone}");
        }
        let since = |finding: &Finding| {
            self.findings.get(finding).copied().unwrap_or_else(|| {
                tracing::warn!(finding = finding.code(), advice = finding.advice(), "{finding}");
                now
            })
        };
        self.findings = Arc::new(found.into_iter().map(|finding| (finding.clone(), since(&finding))).collect());
    }
}
