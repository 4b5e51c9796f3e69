//! Simulates the PostgreSQL process: start, promotion, shutdown and crash.

use pgha_core::observation::ControlState;
use pgha_core::types::lsn::Timeline;

use crate::driver::agent::Agent;
use crate::event::{Event, Who};
use crate::invariant::{self};
use crate::model::postgres::{Breakage, Life, Server, SyncNames};
use crate::mutant::Mutant;
use crate::scenario::{Defect, Moment};
use crate::time::Span;
use crate::world::World;
use crate::world::replication::SILENCE;

/// What a standby says that lacks a directory.
pub(crate) const MISSING: &str = "FATAL: directory \"/srv/ts\" does not exist";

impl World {
    /// A new server on the data of a host.
    pub(crate) fn start_postgres(&mut self, host: usize, primary: bool, upstream: Option<usize>) {
        if !primary {
            self.prepare_failover_slots(host);
        }
        let members = self.scenario.members;
        let now = self.now;
        let pg = &mut self.hosts[host].pg;
        pg.starts += 1;
        let number = pg.starts;
        let keeps =
            if self.is(Mutant::RenameInFailsafe) { Agent::is_in_silence } else { Agent::keeps_application_name };
        if !self.hosts[host].agent.as_deref().is_some_and(keeps) || self.hosts[host].pg.stream.is_none() {
            self.hosts[host].pg.stream = self.stream_of(self.member(host), host, number);
        }
        let pg = &mut self.hosts[host].pg;
        let mut server = Server::new(number, now, primary, upstream, members);
        let text = pg.configured.clone();
        server.shown = SyncNames::parse(&text);
        server.defined = server.shown.is_defined();
        server.recovered = pg.data.as_ref().filter(|_| primary).map(|data| data.at.lsn);
        pg.server = Some(server);
        // A server that was not shut down recovers first.
        let unclean = pg.data.as_ref().is_some_and(|data| {
            matches!(data.state, ControlState::InProduction | ControlState::InArchiveRecovery | ControlState::Other)
        });
        if let Some(data) = pg.data.as_mut().filter(|_| unclean) {
            data.slots.recover();
        }
        let takes = if unclean { self.between(150, 6000) } else { self.between(80, 800) };
        let takes = takes.max(self.hosts[host].recovers_until.since(now));
        let who = Who { host, start: number };
        match self.hosts[host].pg.data.as_ref().and_then(|data| data.broken) {
            None | Some(Breakage::Refuses) => self.later(takes, Event::Started(who)),
            Some(Breakage::Ends) => {
                let lives = self.between(10, 8000);
                self.later(lives, Event::Died(who));
            }
            Some(Breakage::Hangs) => {}
        }
        if self.hosts[host].missing_until > now {
            let comes_to_it = self.between(10, 8000);
            self.later(comes_to_it, Event::Misses(who));
        }
        self.arm_guard(host);
    }

    /// A standby finds that it cannot use what it has, while somebody serves who has everything.
    pub(crate) fn break_data(&mut self, host: usize, breakage: Breakage) {
        // A primary that stands still or dies is about to be replaced, maybe by this member, which nobody else could replace then.
        let serves = |host: usize| {
            self.hosts[host].frozen_until <= self.now
                && self.hosts[host].pg.server.as_ref().is_some_and(|it| it.writable() && !it.dying)
        };
        let leads = self.zk.committed.leader.is_some_and(|(leader, _)| leader != host && serves(leader));
        // What a copy did not mend is tried again after a long time only, and as long as it has not streamed that is all it is.
        let now = self.now;
        let streams = self.hosts[host]
            .pg
            .server
            .as_ref()
            .is_some_and(|server| server.receiver.is_some() && now.since(server.ready) >= Span::secs(20));
        if let Some(data) = self.hosts[host].pg.data.as_mut().filter(|_| leads && streams) {
            data.broken = Some(breakage);
            self.kill_postgres(host, "PANIC: WAL contains references to invalid pages");
        }
    }

    pub(super) fn server(&mut self, who: Who) -> Option<&mut Server> {
        self.hosts[who.host].pg.server.as_mut().filter(|server| server.number == who.start)
    }

    pub(crate) fn started(&mut self, who: Who) {
        let (host, now) = (who.host, self.now);
        // It answers as soon as it is consistent, and may have much to replay before it is at its end.
        let replays = if self.rng.u8(0..4) == 0 { self.between(500, 12_000) } else { self.between(0, 300) };
        let is_overflowed = self.hosts[host].pg.is_overflowed;
        let Some(server) = self.server(who) else { return };
        if server.life != Life::Starting {
            return;
        }
        server.is_closed = is_overflowed && !server.primary;
        server.life = Life::Running;
        server.ready = now;
        server.replays_until = now + replays;
        let primary = server.primary;
        if let Some(data) = &mut self.hosts[host].pg.data {
            data.state = if primary { ControlState::InProduction } else { ControlState::InArchiveRecovery };
            if primary {
                data.checkpoint_timeline = self.wal.timeline(data.at.branch);
                data.checkpoint = data.at.lsn;
            }
            data.backup_label = false;
        }
        self.say(|world| {
            format!("{}: Postgres runs as a {}", world.names[host], if primary { "primary" } else { "standby" })
        });
        if primary {
            self.begins_to_write(who);
        }
    }

    /// From here on a server takes writes.
    fn begins_to_write(&mut self, who: Who) {
        self.abort_subtransactions();
        if let Some(data) = &self.hosts[who.host].pg.data {
            let branch = data.at.branch;
            let now = self.now;
            self.oracle.wrote(who, branch, now);
        }
        invariant::one_writer::check(self, who.host);
        invariant::durability::check_primary(self, who.host);
        invariant::restore::check_primary(self, who.host);
    }

    /// A clean, fast shutdown begins.
    pub(crate) fn stop_postgres(&mut self, host: usize) {
        invariant::fit_successor::check_stop(self, host);
        let Some(server) = &mut self.hosts[host].pg.server else { return };
        if server.dying {
            return;
        }
        let (number, primary, life) = (server.number, server.primary, server.life);
        server.life = Life::Stopping;
        server.waiting.clear();
        server.dying = true;
        let clean = life == Life::Running;
        if primary {
            self.spring(Moment::Stop, host);
        }
        let Some(data) = &mut self.hosts[host].pg.data else { return };
        if clean && primary {
            // The shutdown checkpoint is the last record, and standbys get it before the walsenders end.
            data.checkpoint = data.at.lsn;
            data.at.lsn += 1;
            self.upgrades.shutdown = self.upgrades.archived.and(Some(data.at));
            data.checkpoint_timeline = self.wal.timeline(data.at.branch);
        }
        let end = data.at.lsn;
        let feeds_site = self.hosts[host].pg.server.as_ref().is_some_and(|server| server.site_sender.is_some());
        let mut waits = Span::millis(if feeds_site { 300 } else { 0 });
        if clean && primary {
            for member in 0..self.scenario.members {
                let streams = self.hosts[host].pg.server.as_ref().is_some_and(|s| s.senders[member].is_some());
                if !streams {
                    continue;
                }
                if self.network.talks(host, member) {
                    self.ship(host, member, end);
                    if let Some(standby) = &mut self.hosts[member].pg.server {
                        // A shutdown checkpoint lists all running transactions.
                        standby.is_closed = false;
                    }
                } else {
                    waits = SILENCE;
                }
            }
        }
        let takes = self.between(30, 400);
        self.later(Span(takes.0 + waits.0), Event::Died(Who { host, start: number }));
    }

    /// The end of it, whatever it does: SIGQUIT, then SIGKILL. Says how long that takes.
    pub(crate) fn kill_postgres(&mut self, host: usize, why: &str) -> Option<Span> {
        if self.is(Mutant::ThawToKill) {
            self.thaw_postgres(host);
        }
        let server = self.hosts[host].pg.server.as_mut()?;
        let number = server.number;
        let stuck = server.stuck_until > self.now && server.frozen.is_none();
        server.dying = true;
        server.life = if server.life == Life::Stopping { Life::Starting } else { server.life };
        self.say(|world| format!("{}: Postgres is killed: {why}", world.names[host]));
        let patience = self.timing.stop_budget.0 / 2;
        let takes = if stuck { self.between(patience, patience + 20) } else { self.between(3, 80) };
        // Whatever keeps its processes from running does not keep SIGKILL from ending them.
        self.later(takes, Event::Died(Who { host, start: number }));
        Some(takes)
    }

    /// A standby replays what needs a directory that its host lacks.
    pub(crate) fn misses(&mut self, who: Who) {
        let missing = self.hosts[who.host].missing_until > self.now;
        if self.server(who).is_some_and(|server| !server.primary && server.life != Life::Stopping) && missing {
            self.say(|world| format!("{}: {MISSING}", world.names[who.host]));
            self.died(who);
        }
    }

    pub(crate) fn died(&mut self, who: Who) {
        let host = who.host;
        let Some(server) = self.server(who) else { return };
        let (clean, primary) = (server.life == Life::Stopping, server.primary);
        if let Some((source, _)) = server.receiver.filter(|_| clean) {
            self.close_site_stream(host, source);
        }
        self.hosts[host].pg.server = None;
        self.unpark();
        self.arm_guard(host);
        invariant::ridden_out::check_sessions_ended(self, host);
        // Elsewhere the standbys have the last segment anyway, and it would change what the seeds are known for.
        let archives = primary && self.archive.obstacle.is_none() && self.has_defect(host, Defect::PortClosed);
        let retained = self.retained_from(host);
        if let Some(data) = &mut self.hosts[host].pg.data
            && clean
        {
            if archives {
                self.archive.add(&self.wal, data.at.branch, data.checkpoint);
            }
            let archived = if primary { self.archive.end(&self.wal, data.at.branch) } else { retained };
            data.checkpointed(archived);
            data.state = if primary { ControlState::ShutDown } else { ControlState::ShutDownInRecovery };
            if !primary {
                data.catch_up(&self.wal);
                self.upgrades.restartpoint(data);
            }
        }
        self.say(|world| {
            format!("{}: Postgres {}", world.names[host], if clean { "has stopped cleanly" } else { "is dead" })
        });
        self.nudge(host);
    }

    pub(crate) fn promoted(&mut self, who: Who) {
        let host = who.host;
        let Some(server) = self.server(who) else { return };
        if server.life != Life::Running || server.primary || server.short.is_some() {
            return;
        }
        let Some(data) = &self.hosts[host].pg.data else { return };
        let (end, old) = (data.at, self.wal.timeline(data.at.branch));
        let is_suspended = self.upgrades.suspends_archive(data);
        // The number that was reserved, whatever the archive has; Postgres left to itself takes the next one that is free there.
        let reserved = self.hosts[host].pg.server.as_ref().and_then(|server| server.promoting);
        let reserved = reserved.filter(|_| !self.is(Mutant::IgnoreTwins)).map(|timeline| Timeline(timeline.0 - 1));
        let newest = reserved.unwrap_or_else(|| self.archive.newest(self.wal.timeline(end.branch)));
        let mut at = self.wal.promote(end, newest, host);
        // The end-of-recovery record is the first on the new timeline.
        at.lsn += 1;
        if let Some(data) = &mut self.hosts[host].pg.data {
            data.at = at;
            data.state = ControlState::InProduction;
            data.standby_signal = false;
            data.recovered = (Timeline(0), 0);
            data.checkpoint_timeline = old;
        }
        let names = SyncNames::parse(&self.hosts[host].pg.configured);
        if let Some(server) = self.server(who) {
            server.primary = true;
            server.is_closed = false;
            server.receiver = None;
            server.upstream = None;
            server.follows = None;
            server.shown = names;
        }
        if !self.zk.committed.cluster.sync.alone {
            self.oracle.waivers.remove(&host);
        }
        let timeline = self.wal.timeline(at.branch);
        self.archive.forget_stray(timeline);
        invariant::timeline::check(self, host, at.branch);
        self.say(|world| format!("{}: Postgres is promoted to timeline {timeline} at {}", world.names[host], at.lsn));
        // The archiver takes the history file when it gets round to it; the archive may be out of reach.
        if self.rng.bool() && !is_suspended {
            self.archive.add_history(timeline, at.branch);
        }
        self.begins_to_write(who);
        // A member that is promoted after an operator has passed it over begins nothing that counts.
        // Nor does a deposed one whose successor was promoted first: its commits are judged against the successor's timeline.
        let is_overtaken = self.oracle.late.contains(&at.branch)
            && self.oracle.newest.is_some_and(|newest| self.wal.timeline(newest) > timeline);
        if !self.oracle.passed_over.contains(&who) && !is_overtaken {
            self.oracle.newest = Some(at.branch);
        }
        self.spring(Moment::Promotion, host);
        self.arm_guard(host);
        self.nudge(host);
    }

    pub(crate) fn checkpointed(&mut self, who: Who) {
        let Some(server) = self.server(who) else { return };
        if server.life != Life::Running {
            return;
        }
        if let Some(data) = &mut self.hosts[who.host].pg.data {
            data.checkpoint_timeline = self.wal.timeline(data.at.branch);
            data.checkpoint = data.at.lsn;
            if data.standby_signal {
                data.catch_up(&self.wal);
            }
        }
        self.nudge(who.host);
    }
}
