//! The event loop of the simulator: takes the next event, advances virtual time, and calls its handler.

use super::freezer::INDEFINITELY;
use super::state::World;
use crate::event::Event;
use crate::time::Time;

impl World {
    /// Lets everything happen, or everything up to the first violation.
    pub fn run(&mut self) {
        self.begin_adoption();
        while !self.ended && self.violation.is_none() {
            self.next_event();
        }
    }

    pub(super) fn next_event(&mut self) {
        let Some(due) = self.queue.pop() else {
            self.ended = true;
            return;
        };
        debug_assert!(due.at() >= self.now, "time went backwards");
        self.now = self.now.max(due.at());
        let event = self.queue.take(due);
        self.happen(event);
    }

    /// Until when the process stands still that has to act for this to happen.
    fn put_off_until(&self, event: &Event) -> Time {
        let host = |host: usize| self.hosts[host].frozen_until;
        match event {
            Event::Wake(who)
            | Event::Rested { who, .. }
            | Event::ReadDone { who, .. }
            | Event::Looked { who, .. }
            | Event::WriteDone { who, .. }
            | Event::WriteLate { who, .. }
            | Event::PeersAsked { who, .. }
            | Event::RenewalSeen { who, .. }
            | Event::Promised { who, .. }
            | Event::Waited { who, .. }
            | Event::Order { who, .. }
            | Event::Job { who, .. }
            | Event::Search(who)
            | Event::CopyPromoted(who)
            | Event::Offer { who, .. }
            | Event::Doubt { who, .. }
            | Event::LinkOver { who, .. } => host(who.host).max(self.hosts[who.host].agent_frozen_until),
            Event::SlotWork { who, .. } => {
                host(who.host).max(self.hosts[who.host].agent_frozen_until).max(self.stuck_until(who.host))
            }
            Event::AskPromise { peer, .. } => host(peer.host).max(self.hosts[peer.host].agent_frozen_until),
            Event::Read { server, .. }
            | Event::Write { server, .. }
            | Event::Answer { server, .. }
            | Event::Apply { server, .. }
            | Event::Report { server, .. } => host(*server),
            Event::Started(who)
            | Event::Promoted(who)
            | Event::Setting { who, .. }
            | Event::Follow(who)
            | Event::Checkpointed(who) => host(who.host).max(self.stuck_until(who.host)),
            Event::Ship { to, .. } | Event::Confirm { to, .. } | Event::ForeignConfirm { to, .. } => {
                host(to.host).max(self.stuck_until(to.host))
            }
            Event::Commit { host: at, .. } => host(*at).max(self.stuck_until(*at)),
            Event::Died(who) | Event::Misses(who) | Event::Hung(who) => host(who.host),
            Event::Guard { host: at, .. }
            | Event::AgentStart { host: at, .. }
            | Event::GuardStart { host: at, .. }
            | Event::Watchdog { host: at, .. } => host(*at),
            Event::Expire | Event::LeaderLost { .. } | Event::Elect => self
                .zk
                .leader
                .map_or(Time(0), |leader| if matches!(event, Event::Expire) { host(leader) } else { Time(0) }),
            Event::Stream { .. }
            | Event::PowerOn(_)
            | Event::Thaw(_)
            | Event::ServerUp(_)
            | Event::Client(_)
            | Event::Consume(_)
            | Event::Fault(_)
            | Event::FaultEnd(_)
            | Event::FaultsOver
            | Event::SiteLink
            | Event::Adoption
            | Event::UpgradeInstaller
            | Event::End => Time(0),
        }
    }

    fn stuck_until(&self, host: usize) -> Time {
        self.hosts[host].pg.server.as_ref().map_or(Time(0), |server| server.stuck_until)
    }

    fn happen(&mut self, event: Event) {
        debug_assert!(
            self.put_off_until(&event) <= self.now.max(self.frozen_until),
            "something stands still unnoticed"
        );
        if self.now < self.frozen_until {
            let until = self.put_off_until(&event);
            if until == INDEFINITELY {
                return self.parked.push(event);
            }
            if until > self.now {
                self.queue.push(until, event);
                return;
            }
        }
        match event {
            Event::Wake(who) => self.wake(who),
            Event::Rested { who, turn } => self.rested(who, turn),
            Event::ReadDone { who, turn, tree } => self.read_done(who, turn, tree),
            Event::Looked { who, turn, mute } => self.looked(who, turn, mute),
            Event::RenewalSeen { who, renewal } => self.renewal_seen(who, renewal),
            Event::WriteDone { who, id, answer } => self.write_done(who, id, Some(answer)),
            Event::WriteLate { who, id } => self.write_done(who, id, None),
            Event::PeersAsked { who, id, asked, since } => self.peers_asked(who, id, &asked, since),
            Event::AskPromise { who, id, peer, epoch, frozen } => self.asked_to_promise(who, id, peer, epoch, frozen),
            Event::Promised { who, id, peer } => self.promised(who, id, peer),
            Event::Waited { who, id } => self.waited(who, id),
            Event::Order { who, id } => self.order_comes(who, id),
            Event::Job { who, id, step } => self.job_step(who, id, step),
            Event::Search(who) => self.search_again(who),
            Event::Offer { who, number, servers } => self.offer(who, number, servers),
            Event::Doubt { who, since } => self.doubt(who, since),
            Event::LinkOver { who, id } => self.link_over(who, id),
            Event::Read { server, who, turn, session } => self.serve_read(server, who, turn, session),
            Event::Write { server, forwarded, who, id, session, write } => {
                self.serve_write(server, forwarded, who, id, session, write);
            }
            Event::Answer { server, who, id, answer } => self.answer(server, who, id, answer),
            Event::Apply { server, term, tree } => self.apply(server, term, &tree),
            Event::Report { server, term } => self.report(server, term),
            Event::Expire => self.expire(),
            Event::LeaderLost { term } => self.leader_lost(term),
            Event::Elect => self.elect(),
            Event::Started(who) => self.started(who),
            Event::Died(who) => self.died(who),
            Event::Misses(who) => self.misses(who),
            Event::Promoted(who) => self.promoted(who),
            Event::CopyPromoted(who) => self.copy_promoted(who),
            Event::Setting { who, setting, taker } => self.take_setting(who, setting, taker),
            Event::Follow(who) => self.follows(who),
            Event::Ship { from, to, lsn } => self.shipped(from, to, lsn),
            Event::Confirm { from, to, lsn } => self.confirmed(from, to, lsn),
            Event::ForeignConfirm { to, lsn } => self.foreign_confirmed(to, lsn),
            Event::Stream { member } => self.stream(member),
            Event::Checkpointed(who) => self.checkpointed(who),
            Event::Guard { host, boot } => self.guard_looks(host, boot),
            Event::Watchdog { host, boot } => self.watchdog(host, boot),
            Event::GuardStart { host, boot } => self.guard_start(host, boot),
            Event::AgentStart { host, boot } => self.agent_start(host, boot),
            Event::Hung(who) => self.hung(who),
            Event::PowerOn(host) => self.power_on(host),
            Event::Thaw(host) => self.thaw(host),
            Event::ServerUp(server) => self.server_up(server),
            Event::Client(client) => self.client(client),
            Event::Consume(consumer) => self.consume(consumer),
            Event::SlotWork { who, work } => self.slot_work(who, *work),
            Event::Commit { host, write } => self.commit(host, write),
            Event::Fault(index) => self.fault(index),
            Event::FaultEnd(index) => self.fault_end(index),
            Event::FaultsOver => {
                self.say(|_| "the faults are over".to_owned());
                self.faults_over = true;
            }
            Event::SiteLink => self.cross_link(),
            Event::Adoption => self.advance_adoption(),
            Event::UpgradeInstaller => self.run_upgrade_installer(),
            Event::End if self.other.is_some() && self.scenario.adoption.is_none() => self.check_sites_healed(),
            Event::End => self.check_healed(),
        }
    }
}
