//! A simulated agent's work on a restored copy: its promotion in the background, and the steps that move it into place.

use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::observation::{ControlState, CopyPromotion, Outcome};
use pgha_core::types::lsn::Timeline;

use crate::event::{Event, Who};
use crate::invariant;
use crate::scenario::Moment;
use crate::world::World;

impl World {
    pub(super) fn begin_copy_promotion(&mut self, who: Who, timeline: Timeline) {
        let takes = self.between(100, 3000);
        if let Some(agent) = self.agent(who) {
            agent.copy_promotion = Some(CopyPromotion { timeline, outcome: None });
        }
        self.later(takes, Event::CopyPromoted(who));
    }

    pub(crate) fn copy_promoted(&mut self, who: Who) {
        let Some(promotion) = self.agent(who).and_then(|agent| agent.copy_promotion.as_mut()) else { return };
        promotion.outcome = Some(Outcome::Done);
        let timeline = promotion.timeline;
        self.nudge(who.host);
        let Some(copy) = &mut self.hosts[who.host].pg.copy else { return };
        if self.wal.timeline(copy.at.branch) < timeline {
            copy.at = self.wal.promote(copy.at, Timeline(timeline.0 - 1), who.host);
            copy.checkpoint = copy.at.lsn + 1;
            copy.at.lsn += 2;
            (copy.state, copy.checkpoint_timeline) = (ControlState::ShutDown, timeline);
            let branch = copy.at.branch;
            self.oracle.unrecorded_copies.push(branch);
            invariant::restore::check_timeline(self, who.host, branch);
        }
    }

    /// One step of the job, each of which survives a crash. Returns the outcome after the last one.
    pub(super) fn install_copy(&mut self, host: usize, step: u8, timeline: Timeline) -> Option<Outcome> {
        let pg = &mut self.hosts[host].pg;
        if pg.server.is_some() || pg.copy.as_ref().is_none_or(|copy| copy.checkpoint_timeline != timeline) {
            return Some(Outcome::Failed(Failure::new(Class::Other, "there is no such copy, or Postgres is running")));
        }
        match step {
            0 => {
                pg.data_dir_history.restores(timeline);
                self.spring(Moment::InstallCopy, host);
            }
            1 => pg.old = pg.data.take(),
            _ => {
                pg.data = pg.copy.take();
                pg.data_dir_history.restored(timeline);
                return Some(Outcome::Done);
            }
        }
        None
    }
}
