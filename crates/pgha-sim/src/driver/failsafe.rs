//! Requests between simulated agents: for WAL positions, and for failsafe promises.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::observation::{Contact, PeerAnswers, PeerPosition};
use pgha_core::types::name::{Epoch, NodeName};
use pgha_member::deadlines::peers_within;
use pgha_member::member::EffectResult;

use super::agent::Asking;
use crate::event::{Event, Who};
use crate::invariant;
use crate::mutant::Mutant;
use crate::time::{Span, Time};
use crate::world::World;

impl World {
    /// Asks members how far they are.
    pub(super) fn ask_peers(&mut self, who: Who, names: &BTreeSet<NodeName>) -> Option<EffectResult> {
        let asked: Vec<usize> = names.iter().filter_map(|name| self.number(name)).collect();
        let leader = self.agent(who)?.member.memory().candidate.evidence.leader();
        let leader = asked.first().filter(|_| names.iter().eq(leader));
        let contact = leader.map(|leader| self.contact(who.host, *leader));
        self.agent(who)?.contact = contact;
        let hangs = |peer: usize| self.hosts[peer].frozen_until.max(self.hosts[peer].agent_frozen_until) > self.now;
        let all = asked.iter().all(|peer| self.network.talks(who.host, *peer))
            && leader.is_none_or(|leader| !hangs(*leader) && !self.only_accepts(*leader));
        let takes = if all { self.between(1, 20) } else { Span::millis(peers_within(&self.timing).0) };
        let since = self.now;
        let id = self.agent(who)?.wait();
        self.later(takes, Event::PeersAsked { who, id, asked, since });
        None
    }

    /// Asked members have answered, or their time is over.
    pub(crate) fn peers_asked(&mut self, who: Who, id: u32, asked: &[usize], since: Time) {
        let mut positions = BTreeMap::new();
        let mut silent: BTreeSet<_> = asked.iter().map(|peer| self.names[*peer].clone()).collect();
        for peer in asked {
            let reachable = self.network.talks(who.host, *peer);
            let host = &self.hosts[*peer];
            let moves = host.on && host.frozen_until <= self.now && host.agent_frozen_until <= self.now;
            if let Some((position, looked)) = host.agent.as_deref().and_then(super::agent::Agent::position)
                && reachable
                && moves
            {
                // It says how long ago it looked; whoever asked counts from when he asked.
                let age = self.now.since(looked);
                let looked = self.hosts[who.host].clock.show(Time(since.0.saturating_sub(age.0)));
                positions.insert(self.names[*peer].clone(), PeerPosition { looked, ..position });
            }
        }
        let since = self.hosts[who.host].clock.show(since);
        let deaf = self.is(Mutant::IgnorePeers);
        if deaf {
            positions.clear();
        }
        silent.retain(|name| !positions.contains_key(name));
        let mute = asked.iter().filter(|peer| self.is_mute(who.host, **peer)).map(|peer| self.names[*peer].clone());
        let mute = mute.collect();
        // The leader is judged at the end of the probe, so a control counts only if it succeeds then too.
        let last = asked.first().map(|leader| self.contact(who.host, *leader));
        if let Some(agent) = self.agent(who).filter(|agent| agent.waits == Some(id)) {
            let contact = agent.contact.take().zip(last).map(|(first, last)| Contact {
                witness: first.witness.map(|responds| responds && last.witness != Some(false)),
                zookeeper: first.zookeeper && last.zookeeper,
            });
            self.go_on(who, EffectResult::Answered(PeerAnswers { asked: since, positions, silent, mute, contact }));
        }
    }

    /// Whether only the kernel answers on a member's ports.
    fn only_accepts(&self, host: usize) -> bool {
        self.hosts[host].pg.server.is_some() && !self.has_live_agent(host) && !self.has_live_postgres(host)
    }

    /// What a member reaches beside the leader.
    fn contact(&self, host: usize, leader: usize) -> Contact {
        let registered = |other: &usize| ![host, leader].contains(other) && self.announced_by(*other).is_some();
        let witnesses = (0..self.scenario.members).filter(registered);
        let witness = witnesses.map(|other| self.network.talks(host, other) && self.has_live_agent(other)).max();
        let server = self.hosts[host].agent.as_deref().and_then(|agent| agent.connection.server);
        let reaches = |(server, leader)| {
            self.serves(server) && self.network.talks(host, server) && self.reaches_quorum(server, leader)
        };
        let zookeeper =
            self.commits() && self.network.has_zookeeper(host) && server.zip(self.zk.leader).is_some_and(reaches);
        Contact { witness, zookeeper }
    }

    /// Whether a member hears nothing of another one, and nobody else does.
    fn is_mute(&self, who: usize, peer: usize) -> bool {
        let hears =
            |from| self.network.talks(from, peer) && (self.has_live_agent(peer) || self.has_live_postgres(peer));
        let testifies = |witness: &usize| {
            ![who, peer].contains(witness) && self.network.talks(who, *witness) && self.has_live_agent(*witness)
        };
        let mut witnesses = (0..self.scenario.members).filter(testifies);
        !hears(who) && (self.is(Mutant::AskNoWitness) || !witnesses.any(hears))
    }

    /// Asks members for their word not to lead.
    pub(super) fn ask_for_promises(
        &mut self,
        who: Who,
        epoch: Epoch,
        members: &BTreeSet<NodeName>,
    ) -> Option<EffectResult> {
        let asked = self.clock(who.host);
        let left: BTreeSet<usize> = members.iter().filter_map(|name| self.number(name)).collect();
        let agent = self.agent(who)?;
        let frozen = agent.member.lease().is_none_or(|lease| !lease.holds(asked, &agent.member.settings().timing));
        let patience = Span::millis(agent.member.acting().peers(asked).0);
        let id = agent.wait();
        agent.asking = Some(Asking { id, asked, epoch, left: left.clone() });
        if left.is_empty() {
            self.renewed_by_promise(who);
            return Some(EffectResult::Done);
        }
        for peer in left {
            if self.network.talks(who.host, peer) {
                let delay = self.network.delay(who.host, peer, self.now, &mut self.rng);
                let peer = Who { host: peer, start: self.hosts[peer].agent_starts };
                self.later(delay, Event::AskPromise { who, id, peer, epoch, frozen });
            }
        }
        self.later(patience, Event::Waited { who, id });
        None
    }

    /// A member is asked for its word not to lead.
    pub(crate) fn asked_to_promise(&mut self, who: Who, id: u32, peer: Who, epoch: Epoch, frozen: bool) {
        if self.agent(peer).is_none() {
            // The question has ended with the process that was asked.
            return;
        }
        let peer = peer.host;
        let (now, forgets) = (self.clock(peer), self.is(Mutant::ForgetPromise));
        let length = if self.is(Mutant::PromiseBriefly) { self.timing.heartbeat } else { self.timing.ttl };
        let asker = self.names[who.host].clone();
        let at = &mut self.hosts[peer];
        let Some(agent) = at.agent.as_deref_mut().filter(|_| at.on) else { return };
        let allowed = if frozen { agent.promises.may_thaw() } else { Ok(()) };
        let Ok(promise) = allowed.and_then(|()| agent.promises.offer(asker, epoch, now, length)) else {
            self.reached.mark("promise refused");
            return;
        };
        at.promise = Some(promise.clone());
        if !forgets {
            agent.promises.give(promise);
        }
        invariant::failsafe_promise::check_given(self, peer);
        if self.network.is_up(peer, who.host) {
            let delay = self.network.delay(peer, who.host, self.now, &mut self.rng);
            self.later(delay, Event::Promised { who, id, peer });
        }
    }

    /// A member has given its word.
    pub(crate) fn promised(&mut self, who: Who, id: u32, peer: usize) {
        let enough = if self.is(Mutant::PromiseOfOne) { usize::MAX } else { 0 };
        let Some(agent) = self.agent(who) else { return };
        let Some(asking) = agent.asking.as_mut().filter(|asking| asking.id == id) else { return };
        asking.left.remove(&peer);
        if asking.left.len() <= enough {
            self.renewed_by_promise(who);
            self.waited(who, id);
        }
    }

    /// Everybody has given his word.
    fn renewed_by_promise(&mut self, who: Who) {
        let Some(agent) = self.agent(who) else { return };
        let Some(asking) = agent.asking.take() else { return };
        let Some(lease) = agent.member.promised(asking.epoch, asking.asked) else { return };
        self.reached.mark("renewed by promise");
        self.hosts[who.host].promised_until = lease.end(&self.timing);
        self.extend(who, lease);
    }
}
