//! Simulates the faults of a whole site, and the operator's commands for two sites.

use pgha_core::{
    diagnostics::reason::Reason,
    wire::{Generation, Mode, SiteAction, SiteRecord, SiteRequest, Znode},
};
use pgha_member::{
    site,
    transaction::{Step, Transaction},
};

use super::state::World;
use crate::{event::Event, scenario::SiteFault, time::Time};

impl World {
    pub(crate) fn site_fault(&mut self, fault: SiteFault, until: Time) {
        let record = Option::clone(&self.zk.committed.cluster.site);
        match (fault, record) {
            (SiteFault::CutLink, _) => self.site.cut_until = self.site.cut_until.max(until),
            (SiteFault::PowerLoss, _) => {
                for host in 0..self.hosts.len() {
                    self.power_off(host);
                    self.queue.push(until, Event::PowerOn(host));
                }
            }
            (SiteFault::DeleteRecord, _) => _ = self.operate(&Transaction::of([Step::Delete { znode: Znode::Site }])),
            (SiteFault::Switchover, Some(record)) => self.ask_site(SiteAction::Demote, record.generation),
            (SiteFault::Promote, Some(record)) => self.promote_site(&record),
            (SiteFault::AbortedPromotion, Some(record)) => {
                if let Some(other) = self.other.as_mut().filter(|other| record.token.is_some() && other.commits()) {
                    other.ask_site(SiteAction::Yield, record.parity.generation_after(record.generation));
                }
            }
            (SiteFault::Rejoin, Some(record)) => {
                let mut turns = self.hosts.iter().filter_map(|host| host.agent.as_deref()?.member.turn());
                let waits = turns.any(|turn| matches!(turn.reason, Reason::SourceDiverged { .. }))
                    || record.mode == Mode::Fenced;
                if waits && self.other_primary_answers() {
                    self.ask_site(SiteAction::Rejoin, record.generation);
                }
            }
            (_, None) => {}
        }
    }

    fn other_primary_answers(&self) -> bool {
        self.is_linked() && self.other.as_ref().is_some_and(|other| other.offered_primary().is_some())
    }

    /// `pgha-install site promote`, which also needs a running standby leader.
    fn promote_site(&mut self, record: &SiteRecord) {
        let leader = self.zk.committed.leader.and_then(|(leader, _)| self.hosts[leader].agent.as_deref());
        let is_ready = self.commits()
            && leader.is_some_and(|agent| agent.report.standby_leader.is_some() && agent.report.record.is_some());
        if !is_ready || !matches!(record.mode, Mode::Standby | Mode::Fenced) || self.other_primary_answers() {
            return;
        }
        let is_linked = self.is_linked();
        let other = self.other.as_mut().filter(|other| is_linked && other.commits());
        let theirs = other.as_ref().and_then(|other| other.zk.committed.cluster.site.as_ref()).map(|it| it.generation);
        let generation = record.parity.generation_after(theirs.unwrap_or_default().max(record.generation));
        if let Some(other) = other {
            other.ask_site(SiteAction::Yield, generation);
        }
        self.ask_site(SiteAction::Promote, generation);
    }

    pub(super) fn ask_site(&mut self, action: SiteAction, generation: Generation) {
        self.send_site_request(SiteRequest { action, generation, force: action == SiteAction::Yield, token: None });
    }

    /// Returns whether it was accepted.
    pub(super) fn send_site_request(&mut self, request: SiteRequest) -> bool {
        let (SiteRequest { action, generation, .. }, tree) = (request, &self.zk.committed);
        let applied = site::request(request, tree.cluster.epoch.epoch, &tree.documents);
        let is_accepted = applied.is_ok_and(|(_, transaction)| self.operate(&transaction));
        if is_accepted {
            self.say(|world| {
                format!("an operator requests {action:?} of the site of {} in generation {generation}", world.names[0])
            });
        }
        is_accepted
    }
}
