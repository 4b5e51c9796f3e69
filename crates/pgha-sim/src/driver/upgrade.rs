//! A simulated agent's work in a major upgrade. The jobs verify nothing, so that the invariants judge the rules alone.

use pgha_core::diagnostics::failure::Class;
use pgha_core::observation::{ControlState, LocalUpgrade, Outcome, Postgres, UpgradeStage, WarmUp};

use super::agent::{Step, UpgradeWork, failed};
use crate::event::Who;
use crate::invariant;
use crate::model::postgres::Data;
use crate::model::wal::Position;
use crate::scenario::UpgradeFault;
use crate::time::Span;
use crate::world::World;

/// The new cluster's WAL begins some segments after the old one's end.
const WAL_GAP: u64 = 2000;

impl World {
    /// One step of a job, each of which survives a crash.
    pub(super) fn upgrade_step(&mut self, host: usize, step: u8, work: UpgradeWork) -> Step {
        let next = match work {
            _ if self.hosts[host].pg.server.is_some() => None,
            UpgradeWork::Convert => self.convert(host, step),
            UpgradeWork::Link { primary } => self.link(host, step, primary),
            _ if step == 0 => Some(Step::Again(self.between(5, 300), 1)),
            _ if self.upgrade_suffers(UpgradeFault::ChangeFails(host)) => None,
            _ => self.change_version(host, work),
        };
        next.unwrap_or_else(|| failed(Class::Other, "a step of the upgrade failed"))
    }

    fn upgrade_time(&mut self, host: usize, longest: u64) -> Span {
        self.between(50, if self.upgrade_suffers(UpgradeFault::Slow(host)) { 25_000 } else { longest })
    }

    fn convert(&mut self, host: usize, step: u8) -> Option<Step> {
        let fails = self.upgrade_suffers(UpgradeFault::ConversionFails(host)) && self.rng.bool();
        let pg = &mut self.hosts[host].pg;
        let (staging, old) = (pg.upgrade.as_mut()?, pg.data.as_mut()?);
        let attempt = self.upgrades.attempts.get_mut(&staging.to)?;
        match step {
            _ if fails => return None,
            0 => (staging.stage, attempt.origin) = (UpgradeStage::Converting, Some(old.at)),
            // `pg_upgrade` starts and stops the old server, out of reach of the standbys.
            1 => (old.state, old.at.lsn) = (ControlState::InProduction, old.at.lsn + 3),
            2 => (old.state, old.checkpoint, old.at.lsn) = (ControlState::ShutDown, old.at.lsn, old.at.lsn + 1),
            _ => {
                let at = Position { branch: attempt.branch, lsn: old.at.lsn + WAL_GAP };
                staging.linked = Some(Data { kept: at.lsn, ..Data::initdb(at, &self.wal) });
                staging.stage = UpgradeStage::Converted;
                return Some(Step::End(Outcome::Done));
            }
        }
        Some(Step::Again(self.upgrade_time(host, 1500), step + 1))
    }

    /// The primary's stage is checked when the transfer begins, and its files are read until that ends.
    fn link(&mut self, host: usize, step: u8, primary: usize) -> Option<Step> {
        let works = self.has_live_agent(primary)
            && self.reaches(host, primary)
            && !self.upgrade_suffers(UpgradeFault::ConversionFails(host));
        let theirs = self.hosts[primary].pg.upgrade.as_ref()?;
        let has_started = theirs.is_void;
        let converted = theirs.linked.clone().filter(|_| theirs.stage == UpgradeStage::Converted);
        let pg = &mut self.hosts[host].pg;
        let (staging, old) = (pg.upgrade.as_mut()?, pg.data.as_ref()?);
        staging.stage = UpgradeStage::Converting;
        if !works {
            return None;
        }
        if step == 0 {
            staging.linked = Some(Data { standby_signal: true, ..converted? });
            return Some(Step::Again(self.upgrade_time(host, 800), 1));
        }
        staging.differs = has_started || self.upgrades.attempts.get(&staging.to)?.origin != Some(old.at);
        staging.stage = UpgradeStage::Converted;
        Some(Step::End(Outcome::Done))
    }

    fn change_version(&mut self, host: usize, work: UpgradeWork) -> Option<Step> {
        let pg = &mut self.hosts[host].pg;
        let staging = pg.upgrade.as_mut()?;
        let stage = match work {
            UpgradeWork::Switch => UpgradeStage::Closed,
            UpgradeWork::Abandon if !pg.has_new_version => UpgradeStage::Open,
            _ => UpgradeStage::Staged,
        };
        staging.differs = work == UpgradeWork::Switch && (staging.differs || staging.stage != UpgradeStage::Converted);
        staging.stage = stage;
        if work == UpgradeWork::Abandon {
            (pg.data, staging.linked, staging.is_void) = (None, None, false);
        }
        if stage.runs_new() == pg.has_new_version {
            staging.linked = None;
            return Some(Step::End(Outcome::Done));
        }
        std::mem::swap(&mut pg.data, &mut staging.linked);
        pg.has_new_version = stage.runs_new();
        pg.data_dir_history.rebased();
        pg.data_dir_history.cluster = Some(if stage.runs_new() { staging.to } else { staging.from });
        pg.configured.clear();
        if self.rng.u8(..8) == 0 {
            self.agent_dies(host, Span(0));
        } else {
            self.agent_exits(host);
        }
        Some(Step::End(Outcome::Done))
    }

    /// A postmaster is about to start. Even one that fails may write to the shared files.
    pub(super) fn touch_linked_files(&mut self, host: usize) {
        invariant::upgrade::check_start(self, host);
        if let Some(staging) = &mut self.hosts[host].pg.upgrade {
            staging.is_void |= staging.stage.runs_new() && staging.linked.is_some();
        }
    }

    pub(super) fn begin_warm_up(&mut self, who: Who) {
        let end = self.now + self.upgrade_time(who.host, 1000);
        let fails = self.upgrade_suffers(UpgradeFault::WarmUpFails);
        if let Some(agent) = self.agent(who) {
            agent.warm_up = Some((end, if fails { WarmUp::Failed("ANALYZE failed".to_owned()) } else { WarmUp::Done }));
        }
    }

    pub(super) fn admit_clients(&mut self, host: usize) {
        if let Some(staging) = &mut self.hosts[host].pg.upgrade {
            staging.stage = UpgradeStage::Open;
        }
    }

    pub(super) fn local_upgrade(&mut self, host: usize, postgres: &Postgres) -> Option<LocalUpgrade> {
        let (now, at) = (self.now, &mut self.hosts[host]);
        let (staging, agent) = (at.pg.upgrade.as_ref()?, at.agent.as_deref_mut()?);
        agent.warm_up.take_if(|_| postgres.primary().is_none());
        let warm_up = agent.warm_up.clone().map(|(end, result)| if now < end { WarmUp::Running } else { result });
        Some(LocalUpgrade { from: staging.from, to: staging.to, stage: staging.stage, warm_up })
    }
}
