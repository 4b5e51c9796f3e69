//! Builds a simulated agent's observation from ZooKeeper and PostgreSQL, within the real deadlines.

use std::rc::Rc;
use std::sync::Arc;

use pgha_core::lease::Lease;
use pgha_core::lease::renewal::Renewal;
use pgha_core::observation::{
    Attachment, Closed, Cluster, Control, DataDirHistory, Dcs, EndedJob, Failing, Freezer, JobKind, Observation,
    Outcome, Postgres, Primary, Refusal, Role, Running, Sender, Shortage, Slots, Standby, SynchronousCommit,
    UpgradeStage, Watchdog,
};
use pgha_core::types::lsn::Lsn;
use pgha_core::{
    diagnostics::failure::{Class, Failure, SILENT},
    types::upstream::Upstream,
};
use pgha_member::deadlines::look_within;
use pgha_member::member::Look;

use super::agent::{Phase, PostgresProbe, Read};
use super::connection::BRIEF;
use crate::model::postgres::{Breakage, Life};
use crate::model::zookeeper::Tree;
use crate::mutant::Mutant;
use crate::time::Span;
use crate::world::World;
use crate::world::postgres::MISSING;
use crate::{
    event::{Event, Who},
    model::site::{self, REMOTE},
};

impl World {
    /// Asks both.
    pub(super) fn observe(&mut self, who: Who) {
        let now = self.now;
        let clock = self.clock(who.host);
        let Some(agent) = self.agent(who) else { return };
        let turn = agent.turn;
        let timing = agent.member.settings().timing;
        let patience = Span::millis(look_within(&timing).0);
        let read = Span::millis(agent.member.read_within(clock).0);
        let left = agent.member.lease().map(|lease| Span::millis(lease.fence_at(&timing).since(clock).0));
        // An armed watchdog must be disarmed soon after the lease has expired.
        let left = left.filter(|left| left.0 > 0 || self.hosts[who.host].resets_at.is_some());
        let patience = left.map_or(patience, |left| patience.min(left.max(BRIEF)));
        self.begin_read(who, read.min(patience));
        if self.freezer(who.host) == Freezer::Frozen {
            return self.later(Span::millis(1), Event::Looked { who, turn, mute: true });
        }
        let slow = self.hosts[who.host].slow_disk_until > now;
        let stuck = self.hosts[who.host].pg.server.as_ref().map_or(Span(0), |server| server.stuck_until.since(now));
        let takes = if slow { self.between(20, 900) } else { self.between(1, 4) };
        let takes = takes.max(stuck);
        if takes > patience {
            self.later(patience, Event::Looked { who, turn, mute: true });
        } else {
            self.later(takes, Event::Looked { who, turn, mute: false });
        }
    }

    pub(crate) fn read_done(&mut self, who: Who, this: u32, answer: Option<Rc<Tree>>) {
        let Some(agent) = self.agent(who) else { return };
        if agent.turn != this || !matches!(agent.phase, Phase::Observing { tree: Read::Asked, .. }) {
            // Mostly the end of the time for a read that was answered long ago.
            return;
        }
        if answer.is_some() {
            agent.connection.has_read();
        } else {
            self.read_in_vain(who);
        }
        let Some(agent) = self.agent(who) else { return };
        let session = agent.connection.session;
        let expired = session.is_some_and(|id| self.zk.sessions.get(id as usize).is_some_and(|s| s.expired));
        let clock = self.clock(who.host);
        let by_version = self.is(Mutant::CompareVersions);
        let Some(agent) = self.agent(who) else { return };
        let Phase::Observing { tree, looked, .. } = &mut agent.phase else { return };
        let done = *looked;
        let heard = answer.is_some();
        let versions = answer.as_ref().map(|tree| (tree.renewal(), tree.cluster.epoch.version));
        *tree = answer.filter(|_| !expired).map_or(Read::Failed, Read::Answered);
        if let Some((renewal, epoch)) = versions {
            agent.renewals.led(epoch, clock);
            match renewal {
                Some(renewal) if by_version => agent.renewals.renewed(versioned(renewal), clock),
                Some(renewal) => agent.renewals.renewed(renewal, clock),
                None if by_version => {}
                None => agent.renewals.missed(clock),
            }
        }
        if heard && expired {
            // The server says so; a new session is opened.
            agent.connection.session = None;
            self.disconnected(who.host);
        }
        if done {
            self.begin_turn(who);
        }
    }

    /// A watch tells of a renewal.
    pub(crate) fn renewal_seen(&mut self, who: Who, renewal: Renewal) {
        let clock = self.clock(who.host);
        let renewal = if self.is(Mutant::CompareVersions) { versioned(renewal) } else { renewal };
        if let Some(agent) = self.agent(who) {
            agent.renewals.renewed(renewal, clock);
        }
    }

    pub(crate) fn looked(&mut self, who: Who, this: u32, silent: bool) {
        let now = self.now;
        let Some(agent) = self.agent(who) else { return };
        if agent.turn != this {
            return;
        }
        let Phase::Observing { tree, looked, mute } = &mut agent.phase else { return };
        *looked = true;
        *mute = silent;
        agent.looked_at = now;
        if !matches!(tree, Read::Asked) {
            self.begin_turn(who);
        }
    }

    /// Puts together what was seen.
    pub(super) fn complete(&mut self, who: Who) -> Option<Look> {
        self.take_acknowledgements(who);
        let host = who.host;
        let now = self.clock(host);
        let death = self.hosts[host].agent.as_deref_mut().and_then(|agent| agent.dying.take());
        let mut postgres = self.look(who);
        if let (Postgres::Running(running), Some(agent)) = (&mut postgres, self.agent(who)) {
            match &mut running.role {
                Role::Primary(primary) => {
                    agent.creatable.retain(|slot| !primary.slots.has(slot));
                    primary.slots.creatable.clone_from(&agent.creatable);
                }
                Role::Standby(_) => agent.creatable.clear(),
            }
        }
        let failing = self.failing(host, &postgres);
        let logins = self.failing_logins(host, &postgres);
        let obstacles = self.obstacles(host, &postgres);
        let upgrade = self.local_upgrade(host, &postgres);
        let watchdog = match (self.has_watchdog(host), self.hosts[host].resets_at) {
            (false, _) => Watchdog::Unusable,
            (true, None) => Watchdog::Ready,
            (true, Some(_)) => Watchdog::Armed,
        };
        let guard_alive = self.hosts[host].guard || self.mutant.is_some_and(Mutant::is_unguarded);
        let freezer = self.freezer(host);
        let namesake = self.namesake_of(who);
        let renew_on_read = self.is(Mutant::RenewOnRead);
        let mutant = self.mutant;
        if renew_on_read {
            self.renew_on_read(who);
        }
        let at = &mut self.hosts[host];
        let agent = at.agent.as_deref_mut()?;
        agent.position_at = agent.looked_at;
        let Phase::Observing { tree, .. } = &mut agent.phase else { return None };
        let read = if let Read::Answered(tree) = std::mem::replace(tree, Read::Failed) { Some(tree) } else { None };
        let seen = read.clone().filter(|_| agent.connection.session.is_some());
        let last = agent.seen.take().filter(|_| mutant == Some(Mutant::DecideByLastLook));
        let read = read.map(|read| last.unwrap_or(read)).zip(agent.connection.session);
        let (dcs, documents, own_member) = match &read {
            Some((tree, session)) => {
                agent.dcs_seen = Some(now);
                let own_member = tree.own_member(&agent.member.settings().me, *session);
                (Dcs::Seen(tree.view(*session)), tree.documents.clone(), own_member)
            }
            None => (Dcs::Silent { since: agent.dcs_seen.unwrap_or_default() }, Arc::default(), None),
        };
        if let Postgres::Running(running) = &postgres {
            let history = &mut at.pg.data_dir_history;
            history.runs(running, agent.member.lease(), documents.system_id);
            // A crash between a promotion and its record must not lose the record.
            if let Some(timeline) = history.missed_promotion(running).filter(|_| agent.job.is_none()) {
                history.promoted(timeline);
            }
        }
        if let Dcs::Seen(cluster) = &dcs
            && let Some(lineage) =
                if mutant == Some(Mutant::GuessTimeline) { guessed(cluster).lineage() } else { cluster.lineage() }
        {
            at.pg.lineage = Some(lineage);
        }
        let mut observation = Observation {
            archived_timeline: self.archive.strays(self.now, Span::secs(10)).max(),
            data_dir_history: DataDirHistory { old_data_kept: at.pg.old.is_some(), ..at.pg.data_dir_history },
            job: agent.job.as_ref().map(|job| job.view),
            copy_promotion: agent.copy_promotion.clone(),
            death,
            failing,
            logins,
            obstacles,
            watchdog,
            freezer,
            guard_alive,
            disk: at.disk,
            up_since: at.up_since,
            namesake,
            last_renewal: agent.renewals.last_renewal(),
            other_site: agent.other_site(),
            upgrade,
            ..agent.member.observation(now, dcs, postgres, &agent.promises)
        };
        if let Some(mutant) = mutant {
            mutant.blind(&mut observation);
            mutant.blind_to_sites(&mut observation);
            mutant.blind_to_upgrade(&self.names[host], &mut observation);
        }
        let snapshot = read.filter(|_| self.journals.is_some()).map(|(tree, session)| Arc::new(tree.seen_by(session)));
        agent.seen = seen;
        agent.newest = agent.newest.max(agent.seen.as_ref().map(|tree| tree.zxid));
        let (observation, writing) = (Arc::new(observation), agent.in_flight.is_some());
        Some(Look { observation, documents, snapshot, own_member, writing })
    }

    /// For a mutant: a look at one's own leadership counts as a renewal.
    fn renew_on_read(&mut self, who: Who) {
        let now = self.clock(who.host);
        let Some(agent) = self.agent(who) else { return };
        let Phase::Observing { tree: Read::Answered(tree), .. } = &agent.phase else { return };
        let leads =
            agent.connection.session.is_some_and(|session| tree.leader.is_some_and(|(_, owner)| owner == session));
        if let Some(lease) = agent.member.lease().filter(|_| leads) {
            self.extend(who, Lease { counted_from: now, ..lease });
        }
    }

    /// Another host that has announced itself under this one's name.
    fn namesake_of(&self, who: Who) -> Option<String> {
        self.scenario.spare?;
        let host = who.host;
        let Phase::Observing { tree: Read::Answered(tree), .. } = &self.hosts[host].agent.as_deref()?.phase else {
            return None;
        };
        let other = self.host_of(tree.owner(&self.names[host])?).filter(|other| *other != host)?;
        Some(format!("host {other}"))
    }

    /// What the walreceiver of a standby has said, as `pgha-agent` reads it in the log.
    fn failing(&self, host: usize, postgres: &Postgres) -> Option<Failing> {
        let server =
            self.hosts[host].pg.server.as_ref().filter(|server| !server.primary && server.receiver.is_none())?;
        let asks =
            server.replays_until <= self.now && matches!(postgres, Postgres::Running(_) | Postgres::Starting { .. });
        let upstream = server.follows.filter(|upstream| asks && *upstream != host)?;
        let failure = if upstream >= REMOTE {
            self.source_sender(host, upstream).err()
        } else {
            self.walsender(host, upstream).err()
        };
        failure.map(Failing::Streaming)
    }

    /// The local Postgres, as `pgha-agent`'s `PostgresProbe` sees it.
    fn look(&mut self, who: Who) -> Postgres {
        let now = self.clock(who.host);
        let members = self.scenario.members;
        let synchronous_commit =
            if self.scenario.remote_apply { SynchronousCommit::RemoteApply } else { SynchronousCommit::On };
        let silence = self.is(Mutant::TakeRefusalForSilence);
        let has_backlog = self.has_backlog(who.host);
        // By its address; a member that is elsewhere by now is nobody that it knows.
        let named = |host: usize| match host.checked_sub(REMOTE) {
            Some(remote) => site::address(remote).map(Upstream::Source),
            None => {
                Some(&self.names[host]).filter(|name| self.number(name) == Some(host)).cloned().map(Upstream::Member)
            }
        };
        let upstream = self.hosts[who.host].pg.server.as_ref().filter(|server| !server.is_slotless);
        let upstream = upstream.and_then(|server| server.upstream).and_then(named);
        let may_attach = self.may_attach(who);
        let host = &mut self.hosts[who.host];
        let Some(agent) = host.agent.as_deref_mut() else { return Postgres::NoData };
        let replay_paused = host.replay_paused_until > self.now;
        let mute = matches!(agent.phase, Phase::Observing { mute: true, .. });
        let Some(server) = &host.pg.server else {
            let probe = std::mem::take(&mut agent.probe);
            let standby = !probe.was_primary && host.pg.data.as_ref().is_some_and(|data| data.standby_signal);
            // A job that fails has words of its own, and one that stops Postgres needs none.
            let started = |ended: &EndedJob| ended.kind == JobKind::Start && ended.outcome == Outcome::Done;
            let unasked = agent.job.is_none() && agent.member.ended().is_none_or(started);
            if probe.number.is_some() && standby && unasked {
                let ends = |it: Breakage| it != Breakage::Refuses;
                let broken = host.pg.data.as_ref().is_some_and(|data| data.broken.is_some_and(ends));
                agent.dying = Some(match broken {
                    true => Failure::new(Class::Data, "PANIC: WAL contains references to invalid pages"),
                    false if host.missing_until > self.now => Failure::new(Class::Environment, MISSING),
                    false => Failure::new(Class::Other, SILENT),
                });
            }
            return match &host.pg.data {
                None => Postgres::NoData,
                Some(_) if host.pg.stage().is_some_and(UpgradeStage::is_between) => {
                    Postgres::Unusable("it is between two major versions".to_owned())
                }
                Some(_) if host.unreadable_until > self.now => Postgres::Unusable("permission denied".to_owned()),
                Some(data) if data.is_new_clone() && self.mutant == Some(Mutant::IgnoreBackupEnd) => {
                    Postgres::Stopped(Control { min_recovery_end: Lsn::INVALID, ..data.control() })
                }
                Some(data) => Postgres::Stopped(data.control()),
            };
        };
        let Some(data) = &host.pg.data else {
            return Postgres::Unusable("no data under a running server".to_owned());
        };
        if agent.probe.number != Some(server.number) {
            agent.probe = PostgresProbe { number: Some(server.number), since: now, ..PostgresProbe::default() };
        }
        // The agent recognizes a closed standby when its recovery first waits for WAL.
        let is_unknown = server.replays_until > self.now || self.mutant == Some(Mutant::AwaitSnapshot);
        if server.life != Life::Running || server.is_closed && is_unknown {
            let as_primary = agent.probe.was_primary || !data.standby_signal;
            let awaits = data.broken.filter(|it| *it != Breakage::Refuses).map(|_| Lsn(data.at.lsn));
            return Postgres::Starting { since: agent.probe.since, as_primary, awaits };
        }
        if server.refuses_until > self.now && server.frozen.is_none() {
            let as_primary = agent.probe.was_primary || !data.standby_signal;
            if silence && let Some(since) = agent.probe.answered {
                return Postgres::Unresponsive {
                    since,
                    was_primary: as_primary,
                    failure: Failure::default(),
                    works: false,
                };
            }
            agent.probe.answered = Some(now);
            agent.probe.was_primary = as_primary;
            let (code, message) = ("53300".to_owned(), "sorry, too many clients already".to_owned());
            return Postgres::Refusing { as_primary, refusal: Refusal { code, message } };
        }
        if data.broken == Some(Breakage::Refuses) {
            let since = agent.probe.answered.unwrap_or(agent.probe.since);
            let failure = Failure::new(Class::Data, "invalid page in block 0 of relation global/1260");
            return Postgres::Unresponsive { since, was_primary: !data.standby_signal, failure, works: false };
        }
        if mute {
            let since = agent.probe.answered.unwrap_or(agent.probe.since);
            agent.probe.was_primary |= agent.probe.answered.is_none() && !data.standby_signal;
            let was_primary = agent.probe.was_primary;
            let failure = Failure::new(Class::Other, "no answer in time");
            return Postgres::Unresponsive { since, was_primary, failure, works: false };
        }
        let branch = self.wal.timeline(data.at.branch);
        let streaming = server.receiver.is_some();
        let timeline = if server.primary || streaming || server.is_closed {
            branch
        } else {
            data.checkpoint_timeline.max(data.recovered.0)
        };
        let timeline = agent.probe.timeline.map_or(timeline, |known| known.max(timeline));
        agent.probe.timeline = Some(timeline);
        agent.probe.answered = Some(now);
        agent.probe.was_primary = server.primary;
        let role = if server.primary {
            let senders = (0..members).filter_map(|member| server.senders[member].as_ref());
            let senders = senders
                .chain(&server.foreign)
                .chain(server.site_sender.iter().map(|(sender, _)| sender))
                .map(|sender| Sender {
                    name: sender.name.clone(),
                    borrowed: false,
                    client: None,
                    connected: sender.connected,
                    streaming: sender.streaming,
                    named: sender.names.form_for(&sender.name),
                    flushed: Lsn(sender.flushed),
                    written: Lsn(sender.flushed),
                    replayed: Lsn(sender.replayed),
                });
            Role::Primary(Primary {
                flushed: Lsn(data.at.lsn),
                sync_names: server.shown.text.clone(),
                synchronous_commit,
                commits_wait: !server.waiting.is_empty(),
                checkpointer_settled: !server.settling,
                senders: senders.collect(),
                slots: data.slots.shown(server, server.primary),
                checkpoint_pending: data.checkpoint_timeline < branch,
                unarchived: (!self.upgrades.suspends_archive(data))
                    .then(|| Lsn(self.archive.end(&self.wal, data.at.branch))),
            })
        } else {
            // A walreceiver is started at the end of what is there.
            let complete = streaming || server.replays_until <= self.now;
            let known = server.replayed(data, self.now);
            let stands_at = server.short.or(host.replay_delayed_at.map(|at| at.min(known)));
            Role::Standby(Standby {
                received: if streaming || stands_at.is_some() { Lsn(known) } else { Lsn::INVALID },
                replayed: Lsn(stands_at.unwrap_or(known)),
                complete,
                streaming,
                upstream,
                attachment: match server.upstream.is_some() || streaming || may_attach {
                    true => Attachment::Attached,
                    false if complete && server.restores_until <= self.now => Attachment::Detached,
                    false => Attachment::Detaching,
                },
                slots: if server.is_closed { Slots::default() } else { data.slots.shown(server, false) },
                closed: server.is_closed.then_some(Closed::SnapshotPending),
                checkpoint_pending: streaming && !server.is_closed && data.checkpoint_timeline < branch,
                paused: server.short.is_some() || replay_paused,
                delayed: has_backlog,
                has_sync_names: server.shown.is_defined(),
                shortage: server.short.map(|_| Shortage { setting: "max_connections".to_owned(), has: 1, needs: 2 }),
            })
        };
        Postgres::Running(Box::new(Running { system_id: data.system, timeline, role }))
    }
}

/// For a mutant: the version stands for the transaction.
fn versioned(renewal: Renewal) -> Renewal {
    Renewal { zxid: i64::from(renewal.version), ..renewal }
}

/// The cluster as [`Mutant::GuessTimeline`] sees it.
fn guessed(cluster: &Cluster) -> Cluster {
    let mut cluster = cluster.clone();
    if cluster.history.is_guess() {
        let history = Arc::make_mut(&mut cluster.history);
        (history.newest, history.guessed) = (Some(history.timeline()), false);
    }
    cluster
}
