//! Gathers one [`Observation`], within deadlines.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use pgha_client::Client;
use pgha_core::config::join_host_port;
use pgha_core::decide::scheduled_restart;
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::observation::{
    Attachment, DataDirHistory, Dcs, Death, EndedJob, JobKind, LoginFailure, Observation, Outcome, Postgres, Request,
    Role, Running, Watchdog,
};
use pgha_core::postgres::capacity;
use pgha_core::types::lsn::Timeline;
use pgha_core::types::time::Millis;
use pgha_core::wire::{self};
use pgha_host::{clock, heartbeat};
use pgha_member::deadlines::look_within;
use pgha_member::decode::Documents;
use pgha_member::schedule::Due;

use super::Agent;
use super::observed::{Seen, upstream};
use super::probe::{BRIEF, Dying, Gone};
use crate::jobs;
use crate::monitors::logins::Hints;
use crate::postgres::client::heartbeat::{Heartbeat, RoleSeen};
use crate::postgres::config;
use crate::postgres::config::restore_gate::Mark;
use crate::postgres::process::log::Log;

/// How long its last death is told of.
const MOURNED: Millis = Millis::from_secs(3600);

impl Agent {
    pub(super) async fn observe(&mut self) -> Seen {
        // A leader does not wait for an answer beyond the end of its lease; and when that is over, whatever the answer, a
        // watchdog has to be disarmed before it fires, which it does soon after.
        let timing = self.member.settings().timing;
        self.watchdog.look();
        let idle = self.job.as_ref().is_none_or(|job| job.view().is_spent());
        let urgent = self.watchdog.state() == Watchdog::Armed && idle;
        let over = if urgent { BRIEF } else { Duration::MAX };
        let left = match self.member.lease().map(|lease| lease.fence_at(&timing).since(clock::now()).duration()) {
            Some(left) if !left.is_zero() => left,
            _ => over,
        };
        let whole = look_within(&timing).duration();
        let deadline = whole.min(left);
        // Postgres gets a moment also then.
        let asking = whole.min(self.member.lease().map_or(whole, |_| left.max(BRIEF)));
        let looked = clock::now();
        // At once: neither may make the other late.
        let (read, (mut postgres, heartbeat)) =
            futures_util::future::join(self.zookeeper.read(deadline), Box::pin(self.probe.look(asking))).await;
        self.show_life();
        let now = clock::now();
        self.take_acknowledgements();
        let (dcs, documents, snapshot) = match read {
            Ok(snapshot) => {
                self.dcs_seen = Some(now);
                let (cluster, documents) = self.decoder.decode(&snapshot, &self.member.settings().me);
                self.learn_documents(&documents);
                if let Some(lineage) = cluster.lineage() {
                    self.context.lineage.learn(lineage);
                }
                // A server that runs has them after its next restart.
                self.reload |= self.context.conf.keep_places(capacity::needed(&cluster));
                (Dcs::Seen(Arc::new(cluster)), documents, Some(Arc::new(snapshot)))
            }
            Err(error) => {
                self.complain(vec![error.to_string()]);
                (Dcs::Silent { since: self.dcs_seen.unwrap_or_default() }, Documents::default(), None)
            }
        };
        let promoted = match (&heartbeat, &mut postgres) {
            (Some(heartbeat), Postgres::Running(running)) => self.learn_running(heartbeat, running, &documents),
            _ => None,
        };
        self.notes.write(&self.context, promoted);
        self.learn_ceilings(heartbeat.as_ref(), &documents);
        self.learn_floors(heartbeat.as_ref(), &documents);
        let death = self.last_words().await;
        self.last_death.take_if(|(_, seen)| clock::now().since(*seen) >= MOURNED);
        let failing = self.ear.listen(&self.context, &self.wake, (&postgres, heartbeat.as_ref()), clock::now());
        let logins = self.failing_logins(&dcs, &postgres, heartbeat.as_ref());
        let namesake = self.namesake(&documents).await;
        let data_dir_history =
            DataDirHistory { old_data_kept: self.probe.leftovers, ..self.context.data_dir_history.read() };
        self.keep_schedule(&documents, heartbeat.as_ref(), namesake.is_some());
        let now = clock::now();
        let observation = Observation {
            wall_clock: Timestamp::now(),
            data_dir_history,
            job: self.job.as_ref().map(jobs::Job::view),
            death,
            last_death: self.last_death.as_ref().map(|(death, _)| death.clone()),
            failing,
            archived_timeline: self.timeline_watch.poll(&self.context, &dcs, &postgres, now),
            logins,
            watchdog: self.watchdog.state(),
            guard_alive: heartbeat::is_alive(&self.context.config.run_dir, now),
            disk: self.disk.state(now),
            up_since: self.context.promises.boot().since(),
            namesake,
            last_renewal: self.zookeeper.last_renewal(),
            settings: heartbeat
                .as_ref()
                .map(|it| self.context.conf.notable(&it.settings, &self.probe.real_data_dir))
                .unwrap_or_default(),
            places: heartbeat.as_ref().map(|it| it.places),
            ensemble: self.zookeeper.health().observed(),
            ..self.member.observation(now, dcs, postgres, &self.context.promises.lock())
        };
        Seen { observation: Arc::new(observation), documents: Arc::new(documents), snapshot, heartbeat, looked }
    }

    fn failing_logins(
        &mut self,
        dcs: &Dcs,
        postgres: &Postgres,
        heartbeat: Option<&Heartbeat>,
    ) -> Option<LoginFailure> {
        // The last connection slots are left to operators, and one login that waits for a lock is enough.
        let is_crowded = heartbeat.is_some_and(|it| it.places.is_full()) || self.probe.connection().is_opening();
        let hints = Hints { hold: is_crowded || self.job.is_some(), leader_unfit: Hints::is_leader_unfit(dcs) };
        self.logins.look((&self.context, &self.wake), (self.probe.postmaster(), postgres), hints)
    }

    /// Takes up what an earlier process has scheduled, and asks for the restart whose time has come.
    fn keep_schedule(&mut self, documents: &Documents, heartbeat: Option<&Heartbeat>, has_namesake: bool) {
        if !has_namesake {
            self.schedule.take_up(documents.own_member.as_ref());
        }
        let Some(heartbeat) = heartbeat else { return };
        let member = scheduled_restart::Member {
            role: heartbeat.role.word(),
            version: Some(heartbeat.version),
            pending: heartbeat.pending_restart,
        };
        match self.schedule.due(Timestamp::now(), &heartbeat.started, &member) {
            None => {}
            Some(Due::Superseded) => {
                tracing::info!("canceling the scheduled restart: PostgreSQL has restarted since it was requested")
            }
            Some(Due::Unmet(at, why)) => tracing::warn!(%at, why, "not restarting PostgreSQL as scheduled"),
            Some(Due::Now(at)) if self.member.request().is_none() => {
                tracing::info!(%at, "restarting PostgreSQL as scheduled");
                let _ = self.member.ask(Request::Restart);
            }
            Some(Due::Now(at)) => {
                tracing::warn!(%at, "not restarting PostgreSQL as scheduled: another request is in progress");
            }
        }
    }

    /// What a primary may run with at most, lest the replay of its standbys pauses: the file of one that has just been raised
    /// is written anew when its standbys have as much.
    fn learn_ceilings(&mut self, heartbeat: Option<&Heartbeat>, documents: &Documents) {
        let Some(heartbeat) = heartbeat.filter(|heartbeat| matches!(heartbeat.role, RoleSeen::Primary(_))) else {
            return;
        };
        let others = documents.members.iter().filter(|(name, _)| **name != self.member.settings().me);
        let standbys: Vec<_> = others.map(|(_, member)| &member.pgha_capacity).filter(|it| !it.is_empty()).collect();
        let ceiling = |(name, own): (&String, &u64)| {
            let least = standbys.iter().filter_map(|standby| standby.get(name)).min()?;
            Some((name.clone(), *least.max(own)))
        };
        let ceilings: BTreeMap<String, u64> = heartbeat.capacity.iter().filter_map(ceiling).collect();
        if ceilings != self.known.ceilings {
            self.known.ceilings = ceilings;
            self.reload = true;
        }
    }

    /// What a standby has to run with at least: its file is written anew when its primary runs with something else. The bound is
    /// in the control file, and replay may bring it there later than the primary announces it.
    fn learn_floors(&mut self, heartbeat: Option<&Heartbeat>, documents: &Documents) {
        let is_standby = heartbeat.is_some_and(|heartbeat| matches!(heartbeat.role, RoleSeen::Standby { .. }));
        let primary = documents.leader.as_ref().and_then(|leader| documents.members.get(leader));
        let Some(primary) = primary.filter(|primary| is_standby && !primary.pgha_capacity.is_empty()) else { return };
        let known = |(name, value): (&String, &u64)| self.known.floors.get(name.as_str()) == Some(value);
        if !primary.pgha_capacity.iter().all(known) {
            self.reload = true;
        }
    }

    /// How a standby's Postgres has ended, where nobody told it to, once its words are read: that takes a moment, which nobody
    /// waits for.
    async fn last_words(&mut self) -> Option<Failure> {
        // A job that fails has words of its own, and one that stops Postgres needs none.
        let started = |ended: &EndedJob| ended.kind == JobKind::Start && ended.outcome == Outcome::Done;
        let unasked = self.job.is_none() && self.member.ended().is_none_or(started);
        if let Some(Gone { was_primary, at, log }) = self.probe.gone.take().filter(|_| unasked) {
            let log = match log {
                Some(log) => log,
                // Now: the next start has words of its own.
                None => {
                    tokio::time::timeout(BRIEF, Log::newest(&self.context.config, None)).await.unwrap_or(Log::Unknown)
                }
            };
            let (context, wake) = (self.context.clone(), self.wake.clone());
            let lapsed =
                self.member.lease().is_some_and(|lease| !lease.holds(clock::now(), &self.member.settings().timing));
            let words = tokio::spawn(async move {
                let end = log.end(&context.config, !was_primary).await;
                let by_guard = || Failure::new(Class::Other, "pgha-guard has killed it: its lease was over");
                let end = end.or_else(|| (lapsed && was_primary).then(by_guard));
                if let Some(Failure { class, why }) = &end {
                    tracing::error!(?class, %why, "PostgreSQL has ended");
                }
                wake.notify_one();
                end
            });
            self.dying = Some(Dying { was_primary, at, words });
        }
        let Dying { was_primary, at, words } = self.dying.take_if(|dying| dying.words.is_finished())?;
        let failure = words.await.ok().flatten()?;
        self.last_death = Some((Death { at, failure: failure.clone() }, clock::now()));
        (!was_primary).then_some(failure)
    }

    /// Another host that has announced itself under this member's name. Whether it answers does not matter: one that stands
    /// still may be the primary, and what is left of one that is gone goes with its session.
    ///
    /// A clone of a host announces the same address, and has booted by itself. So has this host after a start, until its former
    /// session has ended; then the address leads here.
    async fn namesake(&self, documents: &Documents) -> Option<String> {
        let other = documents.own_member.as_ref().filter(|own| !own.is_my_session)?;
        let other = wire::Member::parse(&other.data).ok()?;
        let (host, port) = other.api_address()?;
        let address = join_host_port(&host, port);
        let is_mine = address == self.context.config.rest.advertise
            && (other.pgha_boot.is_empty() || other.pgha_boot == self.boot || self.is_at(&address).await);
        (!is_mine).then_some(address)
    }

    /// Whether the agent that answers there is this one.
    async fn is_at(&self, address: &str) -> bool {
        let Ok(client) = Client::new(address) else { return false };
        let client = client.encrypted(self.context.live.now().encryption());
        let answer = tokio::time::timeout(look_within(&self.member.settings().timing).duration(), client.pgha()).await;
        matches!(answer, Ok(Ok(status)) if status.boot == self.boot)
    }

    /// Remembers what stands in for a document that becomes garbage, and reports garbage once.
    fn learn_documents(&mut self, documents: &Documents) {
        let known = std::mem::replace(&mut self.known.config, documents.config.content.clone());
        let is_news = !Arc::ptr_eq(&known, &self.known.config) && known != self.known.config;
        if let Some(config) = documents.config.as_ref().filter(|_| is_news) {
            self.notes.keep(config.clone());
            for setting in config.unused() {
                tracing::warn!(setting, "a cluster-wide setting has no effect: only Patroni uses it");
            }
            self.settings_care.changed();
        }
        for (name, address) in documents.addresses() {
            if self.known.addresses.get(name) != Some(&address) {
                self.known.addresses.insert(name.clone(), address);
            }
        }
        self.complain(documents.garbage.clone());
    }

    fn complain(&mut self, complaints: Vec<String>) {
        if complaints != self.complained {
            for complaint in &complaints {
                tracing::warn!("{complaint}");
            }
            self.complained = complaints;
        }
    }

    /// Gives the timeline of a promotion that is not on record.
    fn learn_running(
        &mut self,
        heartbeat: &Heartbeat,
        running: &mut Running,
        documents: &Documents,
    ) -> Option<Timeline> {
        self.decoder.learn_system_id(heartbeat.system_id);
        if let (RoleSeen::Standby { conninfo, .. }, Role::Standby(standby)) = (&heartbeat.role, &mut running.role) {
            standby.upstream = documents.members.keys().find_map(|name| {
                let upstream = upstream(documents, name)?;
                (self.context.conf.conninfo(&upstream) == config::without_timeout(conninfo)).then_some(upstream.name)
            });
            if standby.streaming
                && let Err(error) = Mark::Streaming.set(&self.context.config)
            {
                tracing::debug!(%error, "cannot write the streaming marker for restore_command; a failover may take longer");
            }
            if self.orders.may_attach() {
                // An order that a disk holds up may bind it at any time.
                standby.attachment = Attachment::Attached;
            }
        }
        if let Role::Primary(primary) = &mut running.role {
            primary.synchronous_commit = primary.synchronous_commit.max(self.settings_care.synchronous_commit());
        }
        let history = &self.context.data_dir_history;
        history.note(|it| it.runs(running, self.member.lease(), documents.system_id));
        history.read().missed_promotion(running).filter(|_| self.job.is_none())
    }
}
