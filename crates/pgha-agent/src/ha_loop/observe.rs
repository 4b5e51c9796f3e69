//! Collects one [`Observation`] of ZooKeeper, PostgreSQL and the host, within deadlines.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use pgha_client::Client;
use pgha_core::config::{Supervisor, join_host_port};
use pgha_core::decide::scheduled_restart;
use pgha_core::diagnostics::failure::Failure;
use pgha_core::observation::{
    Attachment, DataDirHistory, Dcs, EndedJob, JobKind, LoginFailure, Observation, Obstacles, Outcome, Postgres, Role,
    Running, Watchdog,
};
use pgha_core::postgres::capacity;
use pgha_core::types::lsn::Timeline;
use pgha_core::wire;
use pgha_host::{cgroup, clock, heartbeat};
use pgha_member::deadlines::look_within;
use pgha_member::decode::Documents;
use pgha_member::schedule::Due;
use pgha_postgres::client::heartbeat::{Heartbeat, ServerRole};
use pgha_postgres::config::member_timeouts::without_timeout;
use pgha_postgres::config::restore_gate::Mark;
use pgha_postgres::config::upstream::UpstreamSettings;

use super::agent::Agent;
use super::copy_promotion::CopyPromoter;
use super::observed::LoopInput;
use super::probe::BRIEF;
use super::upstreams::Upstreams;
use crate::jobs;
use crate::monitors::logins::Hints;

impl Agent {
    pub(super) async fn observe(&mut self) -> LoopInput {
        // A leader does not wait for a response beyond the end of its lease. After that, an armed watchdog is about to
        // fire and must be disarmed first.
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
        let deadline = self.member.read_within(clock::now()).duration().min(left);
        // Even then, PostgreSQL gets a short time to respond.
        let asking = whole.min(self.member.lease().map_or(whole, |_| left.max(BRIEF)));
        let looked = clock::now();
        // Concurrently, so that neither delays the other.
        let (read, (mut postgres, heartbeat)) =
            futures_util::future::join(self.zookeeper.read(deadline), Box::pin(self.probe.look(asking))).await;
        self.send_keepalive();
        let now = clock::now();
        self.take_acknowledgements();
        let (dcs, documents, snapshot) = match read {
            Ok(snapshot) => {
                self.dcs_seen = Some(now);
                let (cluster, documents) = self.decoder.decode(&snapshot, &self.member.settings().me);
                let documents = Arc::new(documents);
                self.learn_documents(&documents);
                if let Some(lineage) = cluster.lineage().filter(|_| !self.has_other_history(&cluster)) {
                    self.context.lineage.learn(lineage);
                }
                // A running server gets the new values at its next restart.
                self.reload |= self.context.conf.reserve_capacity(capacity::needed(&cluster));
                (Dcs::Seen(Arc::new(cluster)), documents, Some(Arc::new(snapshot)))
            }
            Err(error) => {
                self.complain(vec![error.to_string()]);
                (Dcs::Silent { since: self.dcs_seen.unwrap_or_default() }, Arc::default(), None)
            }
        };
        let last_documents = self.known.documents.clone();
        if let Some(primary) = self.context.promises.primary(now) {
            self.known.upstreams.add_if_unknown(primary);
        }
        let promoted = match &mut postgres {
            Postgres::Running(running) => self.learn_running(running, &documents),
            _ => None,
        };
        self.state_writer.write(&self.context, promoted);
        if self.removal.take_if(|removal| removal.is_finished()).is_some() {
            // It may have saved WAL.
            self.read_quarantine();
        }
        self.observe_backlog(&dcs, &mut postgres, now);
        self.learn_ceilings(heartbeat.as_ref(), &last_documents);
        self.learn_floors(heartbeat.as_ref(), &documents);
        let death = self.unexpected_exit().await;
        let failing =
            self.monitors.replication.poll(&self.context, &self.wake, (&postgres, heartbeat.as_ref()), clock::now());
        let logins = self.failing_logins(&dcs, &postgres, heartbeat.as_ref());
        let namesake = self.namesake(&documents).await;
        let data_dir_history =
            DataDirHistory { old_data_kept: self.probe.leftovers, ..self.context.data_dir_history.read() };
        self.keep_schedule(&documents, heartbeat.as_ref(), namesake.is_some());
        let other_site = self.observe_site(&dcs, &documents, &postgres, failing.as_ref());
        let now = clock::now();
        let observation = Observation {
            wall_clock: Timestamp::now(),
            data_dir_history,
            job: self.job.as_ref().map(jobs::Job::view),
            death,
            last_death: self.exits.last(&self.context.config.run_dir, now),
            failing,
            archived_timeline: self.monitors.stray_timelines.poll(&self.context, &dcs, &postgres, now),
            copy_promotion: self.copy_promoter.as_ref().map(CopyPromoter::view),
            upgrade: self.observe_upgrade(&postgres),
            logins,
            obstacles: self.obstacles(&postgres, &documents),
            watchdog: self.watchdog.state(),
            freezer: self.probe.freezer(),
            guard_alive: heartbeat::is_alive(&self.context.config.run_dir),
            disk: self.monitors.disk.state(now),
            up_since: self.context.promises.boot().since(),
            namesake,
            other_site,
            last_renewal: self.zookeeper.last_renewal(),
            settings: heartbeat
                .as_ref()
                .map(|it| self.context.conf.notable(&it.settings, &self.probe.real_data_dir))
                .unwrap_or_default(),
            places: heartbeat.as_ref().map(|it| it.places),
            ensemble: self.zookeeper.health().observed(),
            ..self.member.observation(now, dcs, postgres, &self.context.promises.lock())
        };
        LoopInput { observation: Arc::new(observation), documents, last_documents, snapshot, heartbeat, looked }
    }

    fn obstacles(&mut self, postgres: &Postgres, documents: &Documents) -> Obstacles {
        let (config, now) = (&self.context.config, clock::now());
        let is_running =
            matches!(postgres, Postgres::Running(_) | Postgres::Refusing { .. } | Postgres::Unresponsive { .. });
        let supervised =
            self.probe.postmaster().filter(|_| is_running && config.postgres.supervisor == Supervisor::Systemd);
        Obstacles {
            outside_unit: supervised.is_some_and(|postmaster| cgroup::is_outside(postmaster, &config.postgres.unit)),
            unreachable: self.monitors.ports.poll(&self.context, documents, now),
            ..self.context.fitness.poll(config, is_running, now)
        }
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
        self.monitors.logins.look((&self.context, &self.wake), (self.probe.postmaster(), postgres), hints)
    }

    /// Adopts a restart that the previous agent had scheduled, and requests it when it is due.
    fn keep_schedule(&mut self, documents: &Documents, heartbeat: Option<&Heartbeat>, has_namesake: bool) {
        if !has_namesake {
            self.schedule.take_up(documents.own_member.as_ref());
        }
        let Some(heartbeat) = heartbeat else { return };
        let is_standby_leader = self.publisher.borrow().status.role == wire::MemberRole::StandbyLeader;
        let member = scheduled_restart::Member {
            role: if is_standby_leader { "standby_leader" } else { heartbeat.role.word() },
            version: Some(heartbeat.version),
            pending: heartbeat.pending_restart,
        };
        match self.schedule.due(Timestamp::now(), &heartbeat.started, &member) {
            None => {}
            Some(Due::Superseded) => {
                tracing::info!("canceling the scheduled restart: PostgreSQL has restarted since it was requested");
            }
            Some(Due::Unmet(at, why)) => tracing::warn!(%at, why, "not restarting PostgreSQL as scheduled"),
            Some(Due::Now(at, request)) if self.member.request().is_none() => {
                tracing::info!(%at, "restarting PostgreSQL as scheduled");
                let _ = self.member.ask(request);
            }
            Some(Due::Now(at, _)) => {
                tracing::warn!(%at, "not restarting PostgreSQL as scheduled: another request is in progress");
            }
        }
    }

    /// Tracks the upper bounds of a primary's capacity settings. A higher value would pause replay on its standbys, so
    /// it is written only after they have it.
    fn learn_ceilings(&mut self, heartbeat: Option<&Heartbeat>, documents: &Documents) {
        let Some(heartbeat) = heartbeat.filter(|heartbeat| matches!(heartbeat.role, ServerRole::Primary(_))) else {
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

    /// Rewrites a standby's settings if its primary's capacity settings differ. The lower bounds are in the control
    /// file, which replay may update later than the primary publishes them.
    fn learn_floors(&mut self, heartbeat: Option<&Heartbeat>, documents: &Documents) {
        if documents.mode().is_standby() {
            // The bounds are the source's values, which the standby leader's need not equal. Each start reads them.
            return;
        }
        let is_standby = heartbeat.is_some_and(|heartbeat| matches!(heartbeat.role, ServerRole::Standby { .. }));
        let primary = documents.leader.as_ref().and_then(|leader| documents.members.get(leader));
        let Some(primary) = primary.filter(|primary| is_standby && !primary.pgha_capacity.is_empty()) else { return };
        let known = |(name, value): (&String, &u64)| self.known.floors.get(name.as_str()) == Some(value);
        if !primary.pgha_capacity.iter().all(known) {
            self.reload = true;
        }
    }

    /// Starts to read the log of a PostgreSQL that has exited unexpectedly. Returns the cause for a standby, once it is known.
    async fn unexpected_exit(&mut self) -> Option<Failure> {
        // A failed job reports its own cause, and a stop needs none.
        let started = |ended: &EndedJob| ended.kind == JobKind::Start && ended.outcome == Outcome::Done;
        let is_unexpected = self.job.is_none() && self.member.ended().is_none_or(started);
        if let Some(exited) = self.probe.gone.take().filter(|_| is_unexpected) {
            self.exits.examine(exited, (&self.context, &self.wake)).await;
        }
        self.exits.standby_failure()
    }

    /// The address of another host that has registered under this member's name. It need not respond: a hung host may
    /// be the primary, and the znode of a dead one expires with its session.
    ///
    /// A cloned host has the same address and a different boot ID. So does this host after a reboot, until its old
    /// session expires; but then the address leads to this agent.
    async fn namesake(&self, documents: &Documents) -> Option<String> {
        let other = documents.own_member.as_ref().filter(|own| !own.is_my_session)?;
        let other = wire::Member::parse(&other.data).ok()?;
        let (host, port) = other.api_address()?;
        let address = join_host_port(&host, port);
        let is_mine = address == self.context.config.rest.advertise
            && (other.pgha_boot.is_empty() || other.pgha_boot == self.boot || self.is_at(&address).await);
        (!is_mine).then_some(address)
    }

    /// Whether this agent is the one at `address`.
    async fn is_at(&self, address: &str) -> bool {
        let Ok(client) = Client::new(address) else { return false };
        let client = client.encrypted(self.context.reloadable.current().encryption());
        let answer = tokio::time::timeout(look_within(&self.member.settings().timing).duration(), client.pgha()).await;
        matches!(answer, Ok(Ok(status)) if status.boot == self.boot)
    }

    /// Saves the values that replace an unparsable znode, and logs each such znode once.
    fn learn_documents(&mut self, documents: &Arc<Documents>) {
        let known = std::mem::replace(&mut self.known.config, documents.config.content.clone());
        let is_news = !Arc::ptr_eq(&known, &self.known.config) && known != self.known.config;
        if let Some(config) = documents.config.as_ref().filter(|_| is_news) {
            self.state_writer.keep(config.clone());
            for setting in config.unused() {
                tracing::warn!(setting, "a cluster-wide setting has no effect: only Patroni uses it");
            }
            self.settings_tracker.changed();
        }
        // `hot_standby_feedback` depends on them.
        if documents.status.undeclared_slots.is_empty() != self.known.documents.status.undeclared_slots.is_empty() {
            self.settings_tracker.changed();
        }
        for (name, address) in documents.addresses() {
            if self.known.addresses.get(name) != Some(&address) {
                self.known.addresses.insert(name.clone(), address);
            }
        }
        self.known.documents = documents.clone();
        self.known.upstreams = Upstreams::published_in(documents);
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

    /// Completes the observation of a running server. Returns the timeline of a promotion that is not recorded yet.
    fn learn_running(&mut self, running: &mut Running, documents: &Documents) -> Option<Timeline> {
        self.decoder.learn_system_id(running.system_id);
        if let (Some(UpstreamSettings { conninfo, slot }), Role::Standby(standby)) =
            (self.probe.wal_sources().map(|sources| &sources.upstream), &mut running.role)
        {
            let member = self.known.upstreams.members().find_map(|upstream| {
                (self.context.conf.conninfo(upstream) == without_timeout(conninfo)).then(|| upstream.name.clone())
            });
            // Without a slot it has only fetched WAL for a promotion, and must be redirected if that has not happened.
            standby.upstream =
                member.filter(|_| !slot.is_empty()).or_else(|| self.context.conf.source_in(conninfo, slot));
            if standby.streaming
                && let Err(error) = Mark::Streaming.set(&self.context.config)
            {
                tracing::debug!(%error, "cannot write the streaming marker for restore_command; a failover may take longer");
            }
            self.inherited_slots.mark_incomplete(&mut standby.slots);
            if self.config_writer.may_attach() {
                // A task that is waiting for the disk may attach the standby at any time.
                standby.attachment = Attachment::Attached;
            }
        }
        if let Role::Primary(primary) = &mut running.role {
            primary.synchronous_commit = primary.synchronous_commit.max(self.settings_tracker.synchronous_commit());
            // During a job, such as a stop, a slot would be listed and never created.
            if self.job.is_none() {
                primary.slots.creatable.clone_from(&self.slots.creatable);
            }
        }
        let history = &self.context.data_dir_history;
        history.note(|it| it.runs(running, self.member.lease(), documents.system_id));
        history.read().missed_promotion(running).filter(|_| self.job.is_none())
    }
}
