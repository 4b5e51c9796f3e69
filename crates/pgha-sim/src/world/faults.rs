//! Starts and ends the scheduled faults.

use jiff::Timestamp;
use pgha_core::lease::supervision;
use pgha_core::observation::Request;
use pgha_core::types::name::NodeName;
use pgha_core::wire::{ClusterConfig, ClusterSettings, FailoverRequest, IsoTime, SynchronousMode, Znode};
use pgha_member::transaction::{Step, Transaction};

use crate::model::network::CLIENTS;
use crate::model::postgres::Life;
use crate::model::postgres::Server;
use crate::model::zookeeper::SessionId;
use crate::scenario::{Edit, Fault, LEADER, Moment, Planned, Strike, upgrades};
use crate::time::Span;
use crate::world::{Host, World};
use crate::{
    event::{Event, Who},
    scenario::SiteFault,
};

impl Fault {
    /// With the leader's host for whoever leads.
    fn aimed_at(self, leader: usize) -> Self {
        let aim = |host: usize| if host == LEADER { leader } else { host };
        match self {
            Self::Power(host) => Self::Power(aim(host)),
            Self::Freeze(host) => Self::Freeze(aim(host)),
            Self::KillAgent(host) => Self::KillAgent(aim(host)),
            Self::FreezeAgent(host) => Self::FreezeAgent(aim(host)),
            Self::KillGuard(host) => Self::KillGuard(aim(host)),
            Self::KillPostgres(host) => Self::KillPostgres(aim(host)),
            Self::FreezePostgres(host) => Self::FreezePostgres(aim(host)),
            Self::TakePlaces(host) => Self::TakePlaces(aim(host)),
            Self::Isolate(host) => Self::Isolate(aim(host)),
            Self::OneWay(host, hears) => Self::OneWay(aim(host), hears),
            Self::Part(one, other) => Self::Part(aim(one), aim(other)),
            Self::OneWayLink(from, to) => Self::OneWayLink(aim(from), aim(to)),
            Self::Slow(host) => Self::Slow(aim(host)),
            Self::SlowDisk(host) => Self::SlowDisk(aim(host)),
            Self::RestartAgent(host) => Self::RestartAgent(aim(host)),
            Self::StopAgent(host) => Self::StopAgent(aim(host)),
            Self::RestartPostgres(host) => Self::RestartPostgres(aim(host)),
            Self::ForcedRestart(host) => Self::ForcedRestart(aim(host)),
            Self::LongTransaction(host) => Self::LongTransaction(aim(host)),
            Self::Reinitialize(host) => Self::Reinitialize(aim(host)),
            Self::StartFails(host) => Self::StartFails(aim(host)),
            Self::SlowRecovery(host) => Self::SlowRecovery(aim(host)),
            Self::LoseZooKeeper(host) => Self::LoseZooKeeper(aim(host)),
            Self::PauseReplay(host) => Self::PauseReplay(aim(host)),
            Self::DelayReplay(host) => Self::DelayReplay(aim(host)),
            Self::ThrottleWal(host) => Self::ThrottleWal(aim(host)),
            Self::DropSlotCopies(host) => Self::DropSlotCopies(aim(host)),
            Self::IncompleteSlotCopies(host) => Self::IncompleteSlotCopies(aim(host)),
            Self::LoseSharedMemory(host) => Self::LoseSharedMemory(aim(host)),
            Self::MissingLibrary(host) => Self::MissingLibrary(host.map(aim)),
            Self::DiskFails(host, disk) => Self::DiskFails(aim(host), disk),
            Self::Mistake(mistake) => Self::Mistake(mistake.aimed_at(leader)),
            Self::KillServer(_)
            | Self::Elect
            | Self::Switchover(_)
            | Self::ForcedSwitchover
            | Self::Pause
            | Self::Maintenance
            | Self::RewindFails(_)
            | Self::Break(..)
            | Self::Missing(_)
            | Self::StrayTimeline
            | Self::Restore(_)
            | Self::CancelRestore
            | Self::SlowPromotion(_)
            | Self::BlockArchiver(_)
            | Self::ChangeSlotPlugin
            | Self::Subtransactions(_)
            | Self::RestartStandby(_)
            | Self::StopEnsemble
            | Self::StallCommits
            | Self::Disturbance(_)
            | Self::Unfit(..)
            | Self::Blackout(_)
            | Self::Failover(_)
            | Self::Scheduled(_)
            | Self::Edit(_)
            | Self::Site(_)
            | Self::Upgrade(_)
            | Self::UpgradeFails(_)
            | Self::Ambush(..) => self,
        }
    }
}

fn edited(edit: Edit, settings: &ClusterSettings, names: &[NodeName]) -> ClusterSettings {
    let settings = settings.clone();
    match edit {
        Edit::Synchrony => {
            let synchrony = match settings.synchronous_mode {
                SynchronousMode::Off => SynchronousMode::Off,
                SynchronousMode::On => SynchronousMode::Quorum,
                SynchronousMode::Quorum => SynchronousMode::On,
            };
            ClusterSettings { synchronous_mode: synchrony, ..settings }
        }
        Edit::SyncCount(sync_count) => ClusterSettings { synchronous_node_count: sync_count, ..settings },
        Edit::Strict => ClusterSettings {
            synchronous_mode_strict: !settings.synchronous_mode_strict && settings.is_synchronous(),
            ..settings
        },
        Edit::Failsafe => ClusterSettings { failsafe_mode: !settings.failsafe_mode, ..settings },
        Edit::RemoveMemberSlot(member) => {
            let slots = settings.slots.into_iter().filter(|(slot, _)| !names[member].owns(slot)).collect();
            ClusterSettings { slots, ..settings }
        }
    }
}

impl World {
    pub(crate) fn fault(&mut self, index: usize) {
        let mut planned = self.scenario.faults[index];
        let leader = self.zk.committed.leader.map_or(0, |(leader, _)| self.member(leader));
        planned.fault = planned.fault.aimed_at(leader);
        if let Fault::PauseReplay(host)
        | Fault::DelayReplay(host)
        | Fault::DropSlotCopies(host)
        | Fault::IncompleteSlotCopies(host)
        | Fault::Unfit(host, _) = &mut planned.fault
            && !self.is_delayed(*host)
        {
            let waited_for = self.zk.committed.cluster.sync.standbys.first();
            *host = waited_for.and_then(|name| self.names.iter().position(|it| it == name)).unwrap_or(*host);
        }
        self.begun.insert(index, planned.fault);
        let until = self.now + planned.lasts;
        self.say(|world| {
            format!(
                "FAULT  {:?} for {} ms in the cluster of {}",
                planned.fault,
                planned.lasts.as_millis(),
                world.names[0]
            )
        });
        match planned.fault {
            Fault::Power(host) => self.power_off(host),
            Fault::Freeze(host) => {
                if self.hosts[host].on {
                    let until = until.max(self.hosts[host].frozen_until);
                    self.hosts[host].frozen_until = until;
                    self.frozen_until = self.frozen_until.max(until);
                    self.queue.push(until, Event::Thaw(host));
                    self.topology_changed();
                }
            }
            Fault::Ambush(moment, strike) => self.ambushes.push((moment, strike)),
            Fault::KillAgent(host) => self.agent_dies(host, planned.lasts),
            Fault::FreezeAgent(host) => {
                if let Some(agent) = &self.hosts[host].agent {
                    // systemd kills a service that does not ping it.
                    let patience = supervision::patience(self.clock(host), agent.member.lease(), &self.timing);
                    let patience = self.now + Span::millis(patience.0);
                    self.hosts[host].agent_frozen_until = until.min(patience);
                    self.frozen_until = self.frozen_until.max(until);
                    if until > patience {
                        let who = Who { host, start: self.hosts[host].agent_starts };
                        self.queue.push(patience, Event::Hung(who));
                    }
                }
            }
            Fault::KillGuard(host) => {
                if self.hosts[host].on {
                    self.hosts[host].guard = false;
                    let boot = self.hosts[host].boot;
                    let takes = self.between(100, 400);
                    self.later(takes, Event::GuardStart { host, boot });
                }
            }
            Fault::KillPostgres(host) => {
                self.kill_postgres(host, "a fault");
            }
            Fault::FreezePostgres(host) => {
                if let Some(server) = &mut self.hosts[host].pg.server {
                    server.stuck_until = server.stuck_until.max(until);
                    self.frozen_until = self.frozen_until.max(until);
                }
            }
            Fault::TakePlaces(host) => {
                if let Some(server) = &mut self.hosts[host].pg.server {
                    server.refuses_until = server.refuses_until.max(until);
                }
            }
            Fault::KillServer(server) => {
                self.zk.servers[server].up = false;
                self.stop_serving(server);
                self.topology_changed();
            }
            Fault::Elect => {
                if self.zk.leader.take().is_some() {
                    for server in 0..self.zk.servers.len() {
                        self.stop_serving(server);
                    }
                    self.topology_changed();
                }
            }
            Fault::Isolate(_) | Fault::OneWay(..) | Fault::Part(..) | Fault::OneWayLink(..) => {
                let streams = |host: &&Host| host.pg.server.as_ref().is_some_and(|server| server.receiver.is_some());
                let members = &self.hosts[..self.scenario.members];
                self.whole_when_cut = members.iter().filter(streams).count() + 1 >= members.len();
                for (from, to) in self.links(planned.fault) {
                    self.network.cut(from, to);
                }
                self.topology_changed();
            }
            Fault::Slow(host) => self.network.slow(host, until),
            Fault::SlowDisk(host) => self.hosts[host].slow_disk_until = until,
            Fault::RestartAgent(host) => self.agent_dies(host, Span(0)),
            Fault::StopAgent(host) => {
                self.hosts[host].agent_stopped = true;
                self.request(host, Request::Shutdown);
            }
            Fault::ForcedRestart(host) => self.request(host, Request::ForcedRestart),
            Fault::ForcedSwitchover => {
                let leader = Some(self.names[leader].clone());
                self.write_failover(&FailoverRequest { leader, force: true, ..FailoverRequest::default() });
            }
            Fault::LongTransaction(host) => self.begin_transaction(host, until),
            Fault::Subtransactions(transaction) => self.begin_subtransactions(transaction, until),
            Fault::RestartStandby(host) if host == leader => {}
            Fault::RestartPostgres(host) | Fault::RestartStandby(host) => self.request(host, Request::Restart),
            Fault::Reinitialize(host) => {
                // REST refuses it for a leader.
                if self.zk.committed.leader.is_none_or(|(leader, _)| leader != host) {
                    self.request(host, Request::Reinitialize);
                }
            }
            Fault::Switchover(candidate) => {
                let leader = self.zk.committed.leader.map(|(leader, _)| self.names[leader].clone());
                let Some(leader) = leader.filter(|leader| Some(leader) != candidate.map(|c| &self.names[c])) else {
                    return;
                };
                let candidate = candidate.map(|candidate| self.names[candidate].clone());
                self.ask_for_leader(Some(leader), candidate, None);
            }
            Fault::Pause | Fault::Maintenance => {
                self.set_paused(true);
            }
            Fault::RewindFails(host) => self.hosts[host].rewind_fails_until = until,
            Fault::PauseReplay(host) => self.hosts[host].replay_paused_until = until,
            Fault::DelayReplay(host) => {
                let at = &mut self.hosts[host];
                at.replay_paused_until = until;
                at.replay_delayed_at = at.pg.data.as_ref().map(|data| data.at.lsn);
            }
            Fault::LoseSharedMemory(host) => {
                // A server whose logins have never worked is restarted only once in a while.
                if let Some(server) = self.hosts[host].pg.server.as_mut().filter(|it| it.life == Life::Running) {
                    server.lost_shared_memory.get_or_insert(self.now);
                }
            }
            Fault::MissingLibrary(only) => {
                for host in (0..self.hosts.len()).filter(|host| only.is_none_or(|only| only == *host)) {
                    self.hosts[host].library_missing = self.now..until;
                }
            }
            Fault::Unfit(host, defect) => self.hosts[host].defect = Some((defect, self.now..until)),
            Fault::StartFails(host) => self.hosts[host].start_fails_until = until,
            Fault::Break(host, breakage) => self.break_data(host, breakage),
            Fault::Missing(host) => {
                self.hosts[host].missing_until = until;
                if let Some(start) = self.hosts[host].pg.server.as_ref().map(|server| server.number) {
                    self.later(Span::millis(100), Event::Misses(Who { host, start }));
                }
            }
            Fault::StrayTimeline => self.rehearse_restore(leader),
            Fault::Restore(member) => self.request_restore(member, leader),
            Fault::CancelRestore => self.cancel_restore(),
            Fault::Upgrade(order) => self.order_upgrade(order),
            // The jobs look it up.
            Fault::UpgradeFails(_) => {}
            Fault::Site(fault) => self.site_fault(fault, until),
            Fault::ThrottleWal(host) => self.hosts[host].throttled_until = until,
            Fault::SlowPromotion(replay) => self.slow_promotion = Some((replay, until)),
            Fault::BlockArchiver(obstacle) => self.archive.block(obstacle),
            Fault::ChangeSlotPlugin => self.change_slot_plugin(),
            Fault::DropSlotCopies(host) => self.drop_slot_copies(host),
            Fault::IncompleteSlotCopies(host) => self.set_copies_incomplete(host, true),
            Fault::SlowRecovery(host) => {
                self.hosts[host].recovers_until = until;
                self.kill_postgres(host, "a fault");
            }
            Fault::LoseZooKeeper(host) => self.network.cut_zookeeper(host),
            Fault::StopEnsemble => {
                for server in 0..self.zk.servers.len() {
                    self.zk.servers[server].up = false;
                    self.stop_serving(server);
                }
                self.topology_changed();
            }
            Fault::StallCommits => self.commits_stall_until = self.commits_stall_until.max(until),
            Fault::Disturbance(disturbance) => self.disturb(disturbance, planned.lasts),
            Fault::Blackout(left) => {
                for host in (0..self.scenario.members).filter(|host| *host != left) {
                    self.power_off(host);
                    if host != leader {
                        self.later(Span::millis(500), Event::PowerOn(host));
                    }
                }
            }
            Fault::DiskFails(host, disk) => {
                self.hosts[host].disk = disk;
                self.hosts[host].start_fails_until = until;
                if self.rng.bool() {
                    // PANIC: could not write to file "pg_wal/xlogtemp"
                    self.kill_postgres(host, "its disk takes no writes");
                }
            }
            Fault::Failover(candidate) => {
                // A member that a primary in failsafe mode does not count on is made primary only where there is none.
                let record = &self.zk.committed.cluster.failsafe.members;
                let counted_on = record.is_empty() || record.contains_key(&self.names[candidate]);
                let serves = |host: usize| self.hosts[host].pg.server.as_ref().is_some_and(Server::writable);
                if !counted_on && (0..self.scenario.members).any(serves) {
                    return;
                }
                let candidate = Some(self.names[candidate].clone());
                self.ask_for_leader(None, candidate, None);
            }
            Fault::Scheduled(candidate) => self.schedule(candidate),
            Fault::Mistake(mistake) => self.mistake(mistake, until),
            // See the mistake.
            Fault::Edit(Edit::Failsafe) if self.namesake.is_some() => {}
            Fault::Edit(edit) => {
                let cluster = &self.zk.committed.cluster;
                if cluster.config.is_some() {
                    self.set(edited(edit, cluster.settings(), &self.names));
                }
            }
        }
    }

    /// An operator asks for a switchover at a later time.
    fn schedule(&mut self, candidate: usize) {
        let leader = self.zk.committed.leader.map(|(leader, _)| leader).filter(|leader| *leader != candidate);
        if let Some(leader) = leader {
            let (leader, candidate) = (Some(self.names[leader].clone()), Some(self.names[candidate].clone()));
            self.ask_for_leader(leader, candidate, Some(IsoTime::utc(Timestamp::MAX)));
        }
    }

    pub(crate) fn fault_end(&mut self, index: usize) {
        let Some(fault) = self.begun.get(&index).copied() else { return };
        match fault {
            Fault::Power(host) => self.power_on(host),
            Fault::KillServer(server) => self.server_up(server),
            Fault::Isolate(_) | Fault::OneWay(..) | Fault::Part(..) | Fault::OneWayLink(..) => {
                for (from, to) in self.links(fault) {
                    self.healed(from, to);
                }
                self.topology_changed();
            }
            Fault::StopAgent(host) => {
                self.hosts[host].agent_stopped = false;
                let boot = self.hosts[host].boot;
                self.later(Span::millis(50), Event::AgentStart { host, boot });
            }
            Fault::LoseZooKeeper(host) => {
                self.network.heal_zookeeper(host, self.now);
                self.deliver_held();
            }
            Fault::StopEnsemble => {
                for server in 0..self.zk.servers.len() {
                    self.server_up(server);
                }
            }
            Fault::Blackout(left) => {
                for host in (0..self.scenario.members).filter(|host| *host != left) {
                    self.power_on(host);
                }
            }
            Fault::DiskFails(host, _) => {
                self.hosts[host].disk = pgha_core::observation::Disk::Sound;
                self.hosts[host].disk_failed_until = self.now;
            }
            Fault::Scheduled(_) => {
                // Its time has come, whoever leads by now.
                let request = FailoverRequest::clone(&self.zk.committed.cluster.failover);
                if request.scheduled_at.is_some() {
                    self.ask_for_leader(request.leader, request.member, None);
                }
            }
            // An operator who is told that ZooKeeper is away tries again.
            Fault::Mistake(mistake) if !self.put_right(mistake) => {
                self.later(Span::millis(500), Event::FaultEnd(index));
            }
            Fault::SlowPromotion(_) => self.slow_promotion = None,
            Fault::IncompleteSlotCopies(host) => self.set_copies_incomplete(host, false),
            Fault::BlockArchiver(_) => self.archive.end_outage(),
            Fault::PauseReplay(host) => self.resume_replay(host),
            Fault::DelayReplay(host) => {
                self.hosts[host].replay_delayed_at = None;
                self.resume_replay(host);
            }
            Fault::Maintenance => {
                self.check_orders_done();
                self.set_paused(false);
            }
            Fault::Pause if !self.set_paused(false) => self.later(Span::millis(500), Event::FaultEnd(index)),
            _ => {}
        }
    }

    /// Something happened that an ambush may have waited for.
    pub(crate) fn spring(&mut self, moment: Moment, host: usize) {
        let Some(at) = self.ambushes.iter().position(|(wanted, _)| *wanted == moment).filter(|_| !self.faults_over)
        else {
            return;
        };
        let (_, strike) = self.ambushes.remove(at);
        self.reached.mark(match moment {
            Moment::Promotion => "struck at a promotion",
            Moment::Rewind => "struck in a rewind",
            Moment::Copy => "struck in a copy",
            Moment::NewData => "struck after a rewind or a clone",
            Moment::NewSlot => "struck at the creation of a slot",
            Moment::SyncRecord => "struck at a change of the synchronous record",
            Moment::Take => "struck after taking the leadership",
            Moment::Stop => "struck at a handover",
            Moment::Bid => "struck while reaching for the leadership",
            Moment::Restore(_) | Moment::InstallCopy => "struck in a restore",
            Moment::Drain => "struck in a drain",
            Moment::Upgrade(_) => "struck in a major upgrade",
            Moment::ModeChange => "struck at a change of the mode",
        });
        // A process that is killed at the very moment leaves other things behind than one that has a moment more.
        match strike {
            Strike::Power => self.strike(Fault::Power(host), 400),
            Strike::PowerWithLeader => {
                self.strike(Fault::Power(LEADER), 2);
                self.strike(Fault::Power(host), 2);
            }
            Strike::Freeze => self.strike(Fault::Freeze(host), 400),
            Strike::Isolate => self.strike(Fault::Isolate(host), 400),
            Strike::KillAgent => self.strike(Fault::KillAgent(host), 4),
            Strike::LoseZooKeeper => self.strike(Fault::LoseZooKeeper(host), 0),
            Strike::CutLink => self.strike(Fault::Site(SiteFault::CutLink), 50),
            Strike::SitePower => self.strike(Fault::Site(SiteFault::PowerLoss), 400),
            Strike::AbortedPromotion => self.strike(Fault::Site(SiteFault::AbortedPromotion), 0),
            Strike::Anything => {
                let fault = upgrades::meanwhile(&mut self.rng, self.scenario.members);
                let longest = [2, 300, 3000][self.rng.usize(..3)];
                self.strike(fault, longest);
            }
            Strike::BlindOthers => {
                for other in (0..self.scenario.members).filter(|other| *other != host) {
                    self.strike(Fault::LoseZooKeeper(other), 0);
                }
            }
        }
    }

    /// A fault that was not planned, within `longest` milliseconds.
    fn strike(&mut self, fault: Fault, longest: u64) {
        let at = self.now + self.between(0, longest);
        let lasts = self.between(500, 25_000);
        self.scenario.faults.push(Planned { at, lasts, fault });
        let index = self.scenario.faults.len() - 1;
        self.queue.push(at + lasts, Event::FaultEnd(index));
        if longest == 0 {
            self.fault(index);
        } else {
            self.queue.push(at, Event::Fault(index));
        }
    }

    /// The links that a fault cuts.
    fn links(&self, fault: Fault) -> Vec<(usize, usize)> {
        let others = |host: usize| (0..self.hosts.len()).filter(move |other| *other != host).chain([CLIENTS]);
        match fault {
            Fault::Isolate(host) => others(host).flat_map(|other| [(host, other), (other, host)]).collect(),
            Fault::OneWay(host, hears) => {
                others(host).map(|other| if hears { (host, other) } else { (other, host) }).collect()
            }
            Fault::Part(one, other) if one != other => vec![(one, other), (other, one)],
            Fault::OneWayLink(from, to) if from != to => vec![(from, to)],
            _ => Vec::new(),
        }
    }

    /// An operator asks a member for something.
    pub(crate) fn request(&mut self, host: usize, request: Request) {
        if self.hosts[host].agent.as_deref_mut().is_some_and(|agent| agent.member.ask(request).is_ok()) {
            *self.pooler.requests.entry(host).or_default() += 1;
            self.nudge(host);
        }
    }

    /// Says whether it could be done.
    fn set_paused(&mut self, paused: bool) -> bool {
        let cluster = &self.zk.committed.cluster;
        let settings = ClusterSettings { pause: paused, ..cluster.settings().clone() };
        cluster.config.is_none() || self.set(settings)
    }

    /// An operator asks for a change of the leader. Says whether it could be done.
    pub(crate) fn ask_for_leader(
        &mut self,
        leader: Option<NodeName>,
        member: Option<NodeName>,
        scheduled_at: Option<IsoTime>,
    ) -> bool {
        self.write_failover(&FailoverRequest { leader, member, scheduled_at, force: false })
    }

    fn write_failover(&mut self, request: &FailoverRequest) -> bool {
        let seen = self.zk.committed.version(&Znode::Failover);
        self.operate(&Transaction::of([Step::put(Znode::Failover, request.render(), seen)]))
    }

    /// An operator changes the settings of the cluster. Says whether it could be done.
    fn set(&mut self, settings: ClusterSettings) -> bool {
        let seen = self.zk.committed.version(&Znode::Config);
        self.operate(&Transaction::of([Step::put(Znode::Config, ClusterConfig::from(settings).render(), seen)]))
    }

    /// People write to ZooKeeper. Says whether it could be done.
    pub(crate) fn operate(&mut self, write: &Transaction) -> bool {
        let next = self.zk.committed.after(0, SessionId::MAX, write, false).filter(|_| self.commits());
        next.map(|next| self.commit_tree(next)).is_some()
    }

    /// systemd kills a service that does not ping.
    pub(crate) fn hung(&mut self, who: Who) {
        if self.hosts[who.host].agent_starts == who.start {
            self.reached.mark("hung agent killed");
            self.agent_dies(who.host, Span(0));
        }
    }
}
