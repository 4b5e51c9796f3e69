//! Sets an adoption up, and simulates the operator of one in place.

use std::rc::Rc;

use pgha_core::{
    config::DataOrigin,
    decide::Adoption,
    diagnostics::reason::Reason,
    observation::{ControlState, Request},
    types::lsn::Timeline,
};

use super::state::World;
use crate::{
    event::Event,
    model::{postgres::Data, zookeeper::Znodes},
    mutant::Mutant,
    scenario::AdoptionPath,
    time::Span,
};

impl World {
    pub(crate) fn adoption_settings(&self) -> Adoption {
        let in_place = self.scenario.adoption == Some(AdoptionPath::InPlace);
        Adoption {
            in_place: in_place && !self.is(Mutant::BootstrapEmptyMember),
            system_id: self.installer.system.filter(|_| !self.is(Mutant::AdoptAnyData)),
            keeps_data: in_place && !self.is(Mutant::RecloneAdoptedData),
            source_follows: self.scenario.adoption == Some(AdoptionPath::NewHosts),
        }
    }

    pub(super) fn begin_adoption(&mut self) {
        let Some(path) = self.scenario.adoption else { return };
        let mut at = self.wal.initdb(0);
        for _ in 0..self.rng.u8(..3) {
            at = self.wal.promote(at, Timeline(0), 0);
            at.lsn += 2;
        }
        let data = Data { checkpoint_timeline: self.wal.timeline(at.branch), ..Data::initdb(at, &self.wal) };
        self.installer.system = Some(data.system);
        self.later(Span::secs(1), Event::Adoption);
        match path {
            AdoptionPath::InPlace => self.place_data(data),
            AdoptionPath::NewHosts => self.add_source(data),
        }
    }

    /// The first member has the primary's data. Each other one has a standby's, another cluster's, or none.
    fn place_data(&mut self, primary: Data) {
        let mut standby = Data { state: ControlState::ShutDownInRecovery, standby_signal: true, ..primary.clone() };
        standby.catch_up(&self.wal);
        self.hosts[0].pg.data = Some(primary);
        for member in 1..self.scenario.members {
            self.hosts[member].pg.data = match self.rng.u8(..4) {
                0 => None,
                1 => Some(Data::initdb(self.wal.initdb(member), &self.wal)),
                _ => Some(standby.clone()),
            };
        }
    }

    /// The source is the first host of another site whose events never run, so it has no agent.
    fn add_source(&mut self, data: Data) {
        let mut other = Self::new(self.scenario.clone(), None, false);
        other.hosts[0].pg.data = Some(data);
        (self.other, self.site.is_second) = (Some(Box::new(other)), true);
        self.zk.decoder.remember_site(DataOrigin::Source, None);
        self.zk.committed = Rc::new(Znodes::default().read(&mut self.zk.decoder));
        self.later(Span::secs(1), Event::SiteLink);
        self.start_source(true);
    }

    pub(super) fn advance_adoption(&mut self) {
        let again = self.between(50, 250);
        self.later(again, Event::Adoption);
        if self.other.is_some() {
            return self.operate_source();
        }
        let member = self.rng.usize(..self.scenario.members);
        let reason = self.hosts[member].agent.as_deref().and_then(|agent| agent.member.turn()).map(|turn| &turn.reason);
        let waits = matches!(reason, Some(Reason::DataKept | Reason::SystemIdMismatch { .. }));
        if waits && self.offered_primary().is_some() && self.rng.u8(..8) == 0 {
            self.installer.reinitialized.insert(member);
            self.request(member, Request::Reinitialize);
        }
    }
}
