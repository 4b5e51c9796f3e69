//! How the mutants of the rules for two sites take effect.

use std::sync::Arc;

use pgha_core::{
    decide::action::{Action, Write},
    observation::{Dcs, Observation, Postgres},
    types::lsn::{Lsn, Timeline},
    wire::{Mode, Token, site},
};
use pgha_member::member::Turn;

use crate::mutant::Mutant;

impl Mutant {
    /// Changes what a decision sees.
    pub(crate) fn blind_to_sites(self, observation: &mut Observation) {
        let (Some(other), Dcs::Seen(cluster)) = (&mut observation.other_site, &mut observation.dcs) else { return };
        let (cluster, report) = (Arc::make_mut(cluster), &mut other.report);
        match (self, &mut report.record, &observation.postgres) {
            (Self::ForgetMode, ..)
                if cluster.site.version.is_none() && observation.data_dir_history.cluster.is_some() =>
            {
                *cluster.site = None;
                report.record = None;
            }
            (Self::CutOverEarly, ..) => {
                if let Some(token) = cluster.site.iter_mut().find_map(|it| it.awaited.as_mut())
                    && let Some(standby) = observation.postgres.standby()
                {
                    token.checkpoint = Lsn(standby.replayed.0.saturating_sub(1));
                }
            }
            (Self::KeepToken, ..) => cluster
                .site
                .iter_mut()
                .for_each(|it| it.token.iter_mut().for_each(|token| token.timeline = Timeline(u32::MAX))),
            (Self::IssueTokenEarly | Self::GoBackEarly, _, Postgres::Stopped(_)) => {
                report.standby_leader.iter_mut().for_each(|it| it.replayed = Lsn(u64::MAX));
            }
            (Self::PromoteBeforeToken, Some(theirs), Postgres::Running(running)) if theirs.mode == Mode::Demoting => {
                theirs.token =
                    Some(Token { timeline: running.timeline, checkpoint: Lsn::INVALID, reserved: running.timeline });
            }
            (Self::ReuseToken, Some(theirs), _) if theirs.token.is_some() && cluster.mode() == Mode::Standby => {
                cluster.site.iter_mut().for_each(|it| it.generation = theirs.generation);
            }
            (Self::IgnoreGeneration, ..) if cluster.mode() == Mode::Primary => report.record = None,
            (Self::SkipSiteCheck, ..) => other.checked = Some(observation.now),
            (Self::RejoinUnasked, ..) if cluster.mode() == Mode::Fenced => {
                cluster.site.iter_mut().for_each(|it| it.mode = Mode::Standby);
            }
            (Self::FollowRestoredSource, ..) => report.primary.iter_mut().for_each(|it| it.restored = None),
            _ => {}
        }
    }

    /// Changes what a decision orders.
    pub(crate) fn distort_sites(self, turn: &mut Turn) {
        let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
        turn.actions.retain_mut(|action| {
            match (self, action) {
                (Self::ShareTimelineIds, Action::Write(Write::PromoteSite { reserved, .. })) => *reserved = Timeline(1),
                (
                    Self::ShareTimelineIds,
                    Action::Promote { timeline, .. } | Action::Write(Write::ReserveTimeline { timeline, .. }),
                ) => *timeline = cluster.history.next_timeline(Timeline(1)),
                (Self::KeepSiteSlot, Action::DropSlots(slots)) => {
                    slots.remove(&site::slot());
                    return !slots.is_empty();
                }
                (Self::IgnoreSourceFailover, Action::Write(Write::AdoptHistory { .. })) => {
                    return cluster.history.newest.is_none();
                }
                (Self::AwaitLostStatus, Action::Write(Write::AdoptHistory { .. })) => {
                    return cluster.status.timeline.is_some() || !turn.observation.data_dir_history.rewind_unfinished;
                }
                _ => {}
            }
            true
        });
    }
}
