//! The state of one simulated history: hosts, network, ZooKeeper, WAL, and the queue of events.

use std::collections::BTreeMap;

use pgha_core::lease::timing::Timing;
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Instant;

use super::host::Host;
use crate::event::{Event, Queue, Who};
use crate::journal::Journals;
use crate::mistake::Aside;
use crate::model::adoption::Installer;
use crate::model::archive::Archive;
use crate::model::consumer::Consumer;
use crate::model::delay::DelayedStandby;
use crate::model::network::Network;
use crate::model::pooler::Pooler;
use crate::model::postgres::Sender;
use crate::model::upgrade::Upgrades;
use crate::model::wal::Wal;
use crate::model::zookeeper::{Ensemble, SessionId, place_of};
use crate::mutant::Mutant;
use crate::oracle::Oracle;
use crate::reach::Reached;
use crate::scenario::{self, Fault, Moment, Replay, Scenario, Strike};
use crate::time::{Clock, Span, Time};
use crate::violation::Violation;
use crate::{
    driver::agent::Agent,
    model::{
        network::CLIENTS,
        site::{REMOTE, Site},
    },
};

/// Everything.
pub struct World {
    /// True time.
    pub now: Time,
    /// What will happen.
    pub queue: Queue,
    /// Chance.
    pub rng: fastrand::Rng,
    /// The chance that what an agent does comes late, where anything does.
    pub delays: Option<fastrand::Rng>,
    /// What this history is made of.
    pub scenario: Scenario,
    /// Its timings.
    pub timing: Timing,
    /// Names of the hosts.
    pub names: Vec<NodeName>,
    /// The machines; the first are members.
    pub hosts: Vec<Host>,
    /// The links between them.
    pub network: Network,
    /// ZooKeeper.
    pub zk: Ensemble,
    /// All WAL.
    pub wal: Wal,
    /// The archive of WAL.
    pub archive: Archive,
    /// The pooler, which is idle unless the scenario has one.
    pub pooler: Pooler,
    /// The agent and the version of the request, if the last interrupted stop has lost its candidate during the shutdown.
    pub lost_candidate: Option<(Who, i32)>,
    /// What clients were told.
    pub oracle: Oracle,
    /// Members whose znodes are gone, and since when they are.
    pub away_since: Vec<Option<Time>>,
    /// Members that have come back: when, and since when they had been away.
    pub back_since: Vec<Option<(Time, Time)>>,
    /// Consumers of permanent slots.
    pub consumers: Vec<Consumer>,
    /// What was reached.
    pub reached: Reached,
    /// Since when there has been no leader.
    pub vacant_since: Option<Time>,
    /// When a leadership was last taken or renewed.
    pub renewed: Time,
    /// There has been a leader.
    pub led_once: bool,
    /// When a link was last cut every other member streamed.
    pub whole_when_cut: bool,
    /// From then on no host, agent or PostgreSQL hangs.
    pub frozen_until: Time,
    /// ZooKeeper commits nothing until then.
    pub commits_stall_until: Time,
    /// Events that wait for a frozen PostgreSQL.
    pub parked: Vec<Event>,
    /// Promotions have WAL to replay until then.
    pub slow_promotion: Option<(Replay, Time)>,
    /// Faults are over.
    pub faults_over: bool,
    /// What waits in sockets for a link that is cut: from, to, what.
    pub held: Vec<(usize, usize, Event)>,
    /// Faults that have begun, with the host that they hit.
    pub begun: BTreeMap<usize, Fault>,
    /// The host that runs under the name of a member, while it does.
    pub namesake: Option<usize>,
    /// The name under which a foreign WAL receiver streams from every primary.
    pub impostor: Option<String>,
    /// What people have put aside by mistake.
    pub(crate) aside: Aside,
    /// What ambushes wait for, and what they do then.
    pub ambushes: Vec<(Moment, Strike)>,
    /// What is wrong with the code on purpose.
    pub mutant: Option<Mutant>,
    /// What went wrong.
    pub violation: Option<Violation>,
    /// The story so far, where it is wanted.
    pub story: Option<Vec<String>>,
    /// The agents' journals, where they are wanted.
    pub journals: Option<Journals>,
    /// Its state as one of two sites.
    pub site: Site,
    /// The adoption, if the scenario has one.
    pub installer: Installer,
    /// The transaction with more than 64 subtransactions, and when it ends.
    pub subtransactions: Option<(scenario::Transaction, Time)>,
    /// The delayed standby, if there is one.
    pub delayed: DelayedStandby,
    /// The major upgrades.
    pub upgrades: Upgrades,
    /// The other site, while this one has its turn.
    pub other: Option<Box<World>>,
    /// It is over.
    pub(crate) ended: bool,
}

impl World {
    /// The beginning of a history.
    pub fn new(scenario: Scenario, mutant: Option<Mutant>, trace: bool) -> Self {
        let mut rng = fastrand::Rng::with_seed(scenario.seed.wrapping_mul(0x9E37_79B9_7F4A_7C15));
        let count = scenario.hosts();
        let names: Vec<NodeName> = (0..count).filter_map(scenario::host_name).collect();
        // Clocks are good to a part in a thousand; the guard interval of the lease is for that.
        let mut clock = || Clock { offset: rng.u64(1000..9_000_000).cast_signed(), drift: rng.i64(-1000..=1000) };
        let hosts = (0..count).map(|host| Host::new(scenario.spare != Some(host), clock())).collect();
        let timing = scenario.timing;
        let zk = Ensemble::new(scenario.servers, Span::millis(timing.session().0), Span::millis(timing.tick.0));
        let of_clients = scenario.settings.slots.iter().filter(|(slot, _)| !names.iter().any(|name| name.owns(slot)));
        let own =
            scenario.undeclared.iter().map(|(name, kind)| Consumer { creates_slot: true, ..Consumer::new(name, kind) });
        let consumers = of_clients.map(|(name, kind)| Consumer::new(name, kind)).chain(own).collect();
        let mut world = Self {
            now: Time(0),
            queue: Queue::default(),
            rng,
            delays: scenario.late_effects.then(|| fastrand::Rng::with_seed(scenario.seed ^ 0x1A7E)),
            timing,
            names,
            hosts,
            network: Network::default(),
            zk,
            wal: Wal::default(),
            archive: Archive::default(),
            pooler: Pooler::default(),
            lost_candidate: None,
            oracle: Oracle::default(),
            away_since: vec![None; scenario.members],
            back_since: vec![None; scenario.members],
            consumers,
            reached: Reached::default(),
            frozen_until: Time(0),
            commits_stall_until: Time(0),
            parked: Vec::new(),
            slow_promotion: None,
            faults_over: false,
            vacant_since: None,
            renewed: Time(0),
            led_once: false,
            whole_when_cut: false,
            held: Vec::new(),
            begun: BTreeMap::new(),
            namesake: None,
            impostor: None,
            aside: Aside::default(),
            ambushes: Vec::new(),
            mutant,
            violation: None,
            story: trace.then(Vec::new),
            journals: None,
            ended: false,
            site: Site::default(),
            installer: Installer::default(),
            subtransactions: None,
            delayed: DelayedStandby::default(),
            upgrades: Upgrades::default(),
            other: None,
            scenario,
        };
        world.begin();
        world
    }

    fn begin(&mut self) {
        self.later(Span::millis(200), Event::Elect);
        for host in 0..self.scenario.members {
            let delay = Span::millis(self.rng.u64(500..3000));
            self.later(delay, Event::AgentStart { host, boot: 1 });
            self.later(Span::secs(3), Event::Stream { member: host });
        }
        for client in 0..2 {
            self.later(Span::secs(5), Event::Client(client));
        }
        for consumer in 0..self.consumers.len() {
            self.later(Span::secs(8), Event::Consume(consumer));
        }
        for (index, planned) in self.scenario.faults.iter().enumerate() {
            self.queue.push(planned.at, Event::Fault(index));
            self.queue.push(planned.at + planned.lasts, Event::FaultEnd(index));
        }
        let over = self.scenario.faults_over();
        self.queue.push(over, Event::FaultsOver);
        self.queue.push(over + scenario::QUIET, Event::End);
    }

    /// Something happens after a while.
    #[inline]
    pub fn later(&mut self, after: Span, event: Event) {
        self.queue.push(self.now + after, event);
    }

    /// For the story.
    pub fn say(&mut self, text: impl FnOnce(&Self) -> String) {
        if self.story.is_some() {
            let line = format!("{}  {}", self.now, text(self));
            if let Some(story) = &mut self.story {
                story.push(line);
            }
        }
    }

    /// Something that must never be has been seen.
    pub fn violate(&mut self, violation: Violation) {
        self.say(|_| format!("VIOLATION  {violation}"));
        self.violation.get_or_insert(violation);
    }

    /// Whether the mutation is wanted in this run.
    pub fn is(&self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }

    /// The member whose name a host has.
    pub fn member(&self, host: usize) -> usize {
        if host < self.scenario.members { host } else { place_of(&self.names, host) }
    }

    /// The host whose agent has announced itself as this member.
    pub fn announced_by(&self, member: usize) -> Option<usize> {
        self.host_of(self.zk.committed.owner(&self.names[member])?)
    }

    /// The host that a session belongs to.
    pub fn host_of(&self, session: SessionId) -> Option<usize> {
        Some(self.zk.sessions.get(session as usize)?.owner)
    }

    /// The host of an upstream at either site.
    pub fn host_at(&self, place: usize) -> &Host {
        match &self.other {
            Some(other) if place >= REMOTE => &other.hosts[place - REMOTE],
            _ => &self.hosts[place],
        }
    }

    /// Whether a host can talk to an upstream at either site. An isolated host is cut off from the other site as from the clients.
    pub fn reaches(&self, host: usize, place: usize) -> bool {
        match &self.other {
            Some(other) if place >= REMOTE => {
                self.is_linked() && self.network.talks(host, CLIENTS) && other.network.talks(place - REMOTE, CLIENTS)
            }
            _ => self.network.talks(host, place),
        }
    }

    /// Whether the link to the other site is up.
    pub fn is_linked(&self) -> bool {
        self.other.as_ref().is_some_and(|other| self.site.cut_until.max(other.site.cut_until) <= self.now)
    }

    /// Whether this is a standby cluster.
    pub fn is_standby_site(&self) -> bool {
        self.zk.committed.cluster.mode().is_standby()
    }

    /// What a host's clock shows.
    pub fn clock(&self, host: usize) -> Instant {
        self.hosts[host].clock.show(self.now)
    }

    /// Whether a member's Postgres can take a write now.
    ///
    /// When a host that stood still goes on, so does its Postgres, until the guard has looked at its clock: that takes no
    /// longer than fencing may. In synchronous mode nothing is acknowledged meanwhile, which is looked at by itself.
    pub fn accepts_writes(&self, host: usize) -> bool {
        let at = &self.hosts[host];
        let settled = at.thawed == Time(0) || self.now.since(at.thawed) > Span::millis(self.timing.stop_budget.0);
        at.on
            && settled
            && at.frozen_until <= self.now
            && at.pg.server.as_ref().is_some_and(|server| server.writable() && server.stuck_until <= self.now)
    }

    /// Whether a member's agent would accept a connection.
    pub fn has_live_agent(&self, host: usize) -> bool {
        let at = &self.hosts[host];
        at.on && at.agent.is_some() && at.frozen_until.max(at.agent_frozen_until) <= self.now
    }

    /// Whether a member's Postgres would accept a connection.
    pub fn has_live_postgres(&self, host: usize) -> bool {
        let at = &self.hosts[host];
        let moves = at.on && at.frozen_until <= self.now;
        moves && at.pg.server.as_ref().is_some_and(|server| server.stuck_until <= self.now)
    }

    /// Whether a member's Postgres can take a write now, and promise a client that it is done: standbys that it waits for are there.
    pub fn acknowledges(&self, host: usize) -> bool {
        let Some(server) = self.hosts[host].pg.server.as_ref().filter(|_| self.accepts_writes(host)) else {
            return false;
        };
        if !self.scenario.settings.early_failover {
            // No other member may lead before this one is dead, whichever standbys it waits for.
            return true;
        }
        if server.altered && !self.is_alone_on_record(host) {
            return false;
        }
        if !server.defined {
            return true;
        }
        let receives = |member: &usize| {
            let receiver = self.hosts[*member].pg.server.as_ref().and_then(|standby| standby.receiver);
            receiver == Some((host, server.number))
        };
        let there = (0..self.scenario.members).filter(receives).filter_map(|member| server.senders[member].as_ref());
        let there: Vec<&Sender> = there.chain(&server.foreign).collect();
        there.iter().any(|sender| {
            let names = &sender.names;
            let counts = |other: &&&Sender| names.names.contains(&other.name);
            counts(&sender) && there.iter().filter(counts).count() >= names.count
        })
    }

    /// Until `sync` records that a primary is alone, commits whose wait was bypassed are not guaranteed.
    pub fn is_alone_on_record(&self, host: usize) -> bool {
        let record = &self.zk.committed.cluster.sync;
        record.standbys.is_empty() && record.leader.as_ref() == Some(&self.names[host])
    }

    /// A random length.
    pub fn between(&mut self, least_ms: u64, most_ms: u64) -> Span {
        Span(self.rng.u64(least_ms * 1000..=most_ms * 1000))
    }

    /// The agent that an event is for, if it still is.
    pub fn agent(&mut self, who: Who) -> Option<&mut Agent> {
        let host = &mut self.hosts[who.host];
        if host.agent_starts != who.start {
            return None;
        }
        host.agent.as_deref_mut()
    }
}
