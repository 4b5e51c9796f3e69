//! Simulates a source without agents, and an installer that cuts over and goes back until the faults are over.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::{
    types::lsn::{Lsn, Timeline},
    wire::{
        Initialize, Mode, SiteAction, SiteRecord, Token,
        rest::{SitePrimary, SiteReport, StandbyLeader},
        site,
    },
};

use super::state::World;
use crate::{
    invariant,
    model::{
        adoption::SourceState,
        postgres::{Data, Life, Sender, Server},
        site::{REMOTE, address},
        slots::{Kind, Slot, Slots},
    },
    mutant::Mutant,
    time::Span,
};

impl World {
    /// What the agent on `host` gets from a query of the source.
    pub(crate) fn source_report(&self, host: usize) -> Option<SiteReport> {
        self.scenario.adoption?;
        let data = self.other.as_ref()?.hosts[0].pg.data.as_ref().filter(|_| self.reaches(host, REMOTE))?;
        let (timeline, position) = (self.wal.timeline(data.at.branch), Lsn(data.at.lsn));
        let mut report = SiteReport { system_id: Some(data.system), ..SiteReport::default() };
        match self.installer.source {
            SourceState::Primary => {
                report.primary = Some(SitePrimary {
                    address: address(0)?,
                    timeline,
                    history: self.wal.history(data.at.branch),
                    position,
                    checkpoint_pending: false,
                    restored: None,
                    logical_slots: BTreeMap::new(),
                });
            }
            SourceState::Following => {
                report.standby_leader = Some(StandbyLeader {
                    name: site::follower(),
                    timeline,
                    replayed: position,
                    obstacle: None,
                    is_cut_off: false,
                    logical_slots: BTreeSet::new(),
                });
            }
            SourceState::Stopping | SourceState::Stopped => return None,
        }
        Some(report)
    }

    pub(super) fn operate_source(&mut self) {
        while let Some(index) = self.installer.requests.iter().position(|(at, _)| *at <= self.now) {
            let (_, request) = self.installer.requests.remove(index);
            self.send_site_request(request);
        }
        invariant::adoption::check_one_primary(self);
        let Some(record) = Option::clone(&self.zk.committed.cluster.site) else { return };
        let is_due = self.now >= self.installer.waits_until;
        match (self.installer.source, record.mode) {
            (SourceState::Primary, _) if is_due && record.token.is_none() && self.follows_source() => {
                self.stop_source();
            }
            (SourceState::Primary, _) => {
                let bytes = self.rng.u64(..40);
                if let Some(data) = self.source_data() {
                    data.at.lsn += bytes;
                }
            }
            (SourceState::Stopping, _) if is_due => self.request_promotion(&record),
            (SourceState::Stopped, Mode::Primary) => self.start_source(false),
            (SourceState::Stopped, _) if is_due => self.cancel_cutover(&record),
            (SourceState::Stopping | SourceState::Stopped, _) => {}
            (SourceState::Following, Mode::Standby) => self.promote_source(),
            (SourceState::Following, Mode::Primary) if is_due && !self.faults_over => {
                self.ask_site(SiteAction::Demote, record.generation);
                self.set_source(SourceState::Following, 60_000);
            }
            (SourceState::Following, _) => self.stream_to_source(),
        }
    }

    fn source_data(&mut self) -> Option<&mut Data> {
        self.other.as_mut()?.hosts[0].pg.data.as_mut()
    }

    /// While there are faults, the installer may take its next step at any time before `wait_ms`.
    fn set_source(&mut self, state: SourceState, wait_ms: u64) {
        let wait = if self.faults_over { Span::millis(wait_ms) } else { self.between(0, wait_ms) };
        (self.installer.source, self.installer.waits_until) = (state, self.now + wait);
        self.say(|_| format!("the source is {state:?}"));
    }

    fn follows_source(&self) -> bool {
        let tree = &self.zk.committed;
        let receiver = tree.leader.and_then(|(leader, _)| self.hosts[leader].pg.server.as_ref()?.receiver);
        matches!(tree.cluster.initialize, Initialize::Done(_)) && receiver.is_some_and(|(from, _)| from == REMOTE)
    }

    pub(super) fn start_source(&mut self, as_primary: bool) {
        let Some(other) = &mut self.other else { return };
        let pg = &mut other.hosts[0].pg;
        let Some(data) = &mut pg.data else { return };
        (data.slots, data.checkpoint_timeline) = (Slots::default(), self.wal.timeline(data.at.branch));
        if as_primary {
            data.slots.create(site::slot(), Slot::new(Kind::Physical, data.at.lsn));
        }
        pg.starts += 1;
        let server = Server::new(pg.starts, self.now, as_primary, None, self.scenario.members);
        pg.server = Some(Server { life: Life::Running, ..server });
        self.set_source(if as_primary { SourceState::Primary } else { SourceState::Following }, 30_000);
    }

    fn stop_source(&mut self) {
        let Some(other) = self.other.as_deref_mut() else { return };
        let pg = &mut other.hosts[0].pg;
        let (Some(server), Some(data)) = (&mut pg.server, &mut pg.data) else { return };
        (server.life, data.checkpoint) = (Life::Stopping, data.at.lsn);
        data.at.lsn += 1;
        other.site.demoted_at = Some(data.at);
        self.set_source(SourceState::Stopping, 600);
    }

    /// The request arrives three times, and the last copy much too late.
    fn request_promotion(&mut self, record: &SiteRecord) {
        let Some(pg) = self.other.as_mut().map(|other| &mut other.hosts[0].pg) else { return };
        pg.server = None;
        let Some(data) = &pg.data else { return };
        let timeline = data.checkpoint_timeline;
        let request = record.promotion(Token { timeline, checkpoint: Lsn(data.checkpoint), reserved: timeline });
        for delay in [3000, 20_000, 120_000] {
            let delay = self.between(0, delay);
            self.installer.requests.push((self.now + delay, request));
        }
        self.set_source(SourceState::Stopped, 15_000);
    }

    fn cancel_cutover(&mut self, record: &SiteRecord) {
        if self.is(Mutant::SkipWithdrawal) || self.send_site_request(record.withdrawal()) {
            self.reached.mark("cutover withdrawn");
            self.start_source(true);
        }
    }

    /// It sometimes lags. If a failover has left it diverged, it is rewound at once.
    fn stream_to_source(&mut self) {
        let Some((leader, _)) = self.zk.committed.leader else { return };
        if !self.reaches(leader, REMOTE) || !self.moves(leader) || self.rng.u8(..3) == 0 {
            return;
        }
        let pg = &mut self.hosts[leader].pg;
        let sends = |it: &&mut Server| it.writable() || it.life == Life::Stopping && it.site_sender.is_some();
        let (Some(server), Some(data)) = (pg.server.as_mut().filter(sends), &mut pg.data) else { return };
        if data.slots.usable(&site::slot()).is_none() {
            return;
        }
        let (at, name) = (data.at, site::stream_name(&site::follower()));
        server.site_sender =
            Some((Sender { name, flushed: at.lsn, replayed: at.lsn, streaming: true, ..Sender::default() }, self.now));
        data.slots.advance(&site::slot(), at.lsn, server);
        if let Some(data) = self.source_data() {
            data.at = at;
        }
    }

    /// PostgreSQL takes the next timeline ID, and knows of no reservation.
    fn promote_source(&mut self) {
        let Some(end) = self.source_data().map(|data| data.at) else { return };
        let mut at = self.wal.promote(end, Timeline(0), 0);
        at.lsn += 1;
        if let Some(data) = self.source_data() {
            (data.at, data.checkpoint) = (at, at.lsn);
        }
        invariant::adoption::check_way_back(self, at);
        self.reached.mark("back to the source");
        self.start_source(true);
    }
}
