//! How the mutants of the rules for a major upgrade take effect.

use std::sync::Arc;

use pgha_core::decide::action::{Action, Write};
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{Dcs, Observation, Postgres, Role, UpgradeStage};
use pgha_core::types::lsn::Lsn;
use pgha_core::types::name::NodeName;
use pgha_core::wire::{Initialize, UpgradePhase};
use pgha_member::member::Turn;

use crate::mutant::Mutant;

impl Mutant {
    /// Changes what a decision sees.
    pub(crate) fn blind_to_upgrade(self, me: &NodeName, observation: &mut Observation) {
        let (Some(local), Dcs::Seen(cluster)) = (&observation.upgrade, &mut observation.dcs) else { return };
        let cluster = Arc::make_mut(cluster);
        let Some(record) = &mut *cluster.upgrade else { return };
        let (is_reserve, is_committed) = (record.plan.reserve.as_ref() == Some(me), !record.phase.is_cancelable());
        match self {
            Self::LinkLaggingStandby | Self::TrustLaggingReserve
                if !is_committed && record.plan.primary != *me && is_reserve == (self == Self::TrustLaggingReserve) =>
            {
                match (&mut observation.postgres, record.checkpoint) {
                    (Postgres::Stopped(control), Some(end)) => control.checkpoint = end.lsn,
                    (Postgres::Running(running), Some(end)) => {
                        if let Role::Standby(standby) = &mut running.role {
                            standby.replayed = Lsn(end.lsn.0 + 1);
                        }
                    }
                    _ => {}
                }
            }
            Self::SwitchLateStandby if is_committed => record.ready.extend([me.clone()]),
            Self::RevertAfterRelease if is_reserve => record.released = false,
            Self::RecloneReserve if is_reserve && is_committed => record.plan.reserve = None,
            Self::ElectOldVersion if is_committed && local.stage == UpgradeStage::Staged => {
                (cluster.initialize, *cluster.upgrade) = (Initialize::Done(local.from), None);
            }
            _ => {}
        }
    }

    /// Changes what a decision orders.
    pub(crate) fn distort_upgrade(self, turn: &mut Turn) {
        let (Some(local), Dcs::Seen(cluster)) = (&turn.observation.upgrade, &turn.observation.dcs) else { return };
        let is_reverting = turn.reason == Reason::Upgrading { phase: UpgradePhase::Reverting };
        turn.actions.retain_mut(|action| {
            match (self, &*action, cluster.epoch.version) {
                (Self::AdmitEarly, Action::WarmUp, _) => *action = Action::AdmitClients,
                (Self::ReuseLinkedData, Action::AbandonVersion, _) if local.stage.runs_new() => {
                    *action = Action::UndoConversion;
                }
                (Self::RevertBeforeStop, Action::Stop { .. }, Some(version)) if is_reverting => {
                    *action = Action::Write(Write::ReleaseLeadership { version });
                }
                (Self::KeepInterruptedUpgrade, Action::Write(Write::UpdateUpgrade { record }), _) => {
                    return record.phase != UpgradePhase::Canceled;
                }
                (Self::KeepConversion, Action::UndoConversion, _) => return false,
                _ => {}
            }
            true
        });
    }
}
