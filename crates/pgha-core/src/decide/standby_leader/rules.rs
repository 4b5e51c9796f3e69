//! Chooses the standby leader's next step.

use super::{handover, promotion, records};
use crate::{
    decide::{
        action::{Action, Write},
        leader,
        site::{record::is_switching, source},
        slots, standby,
        view::{Verdict, View},
    },
    diagnostics::reason::Reason,
    observation::Cluster,
    types::time::Millis,
    wire::Mode,
};

/// The loop interval during a site switchover, in which clients wait for this member's report.
const SWITCHING: Millis = Millis(30);

pub(in crate::decide) fn decide(mut view: View<'_>, cluster: &Cluster, is_my_session: bool) -> Verdict {
    let is_recorded = cluster.epoch.leader.as_ref() == Some(view.me());
    let version = match cluster.epoch.version {
        Some(version) if is_my_session && is_recorded => version,
        _ if is_my_session || is_recorded => return reown(view, cluster),
        _ => return view.verdict(Reason::WaitingForCluster, vec![]),
    };
    if view.memory.leading.release_ordered == Some(version) {
        let actions = leader::leaving(&view, version);
        return view.verdict(Reason::ReleasingAgain, actions);
    }
    let wake = if is_switching(&view, cluster) { SWITCHING } else { leader::next_wakeup(&view) };
    let mut actions = leader::renewal(&view);
    let verdict = promotion::decide(&mut view, cluster, version)
        .or_else(|| records::update(&view, cluster, version))
        .or_else(|| handover::decide(&mut view, cluster, version));
    let mut verdict = verdict.unwrap_or_else(|| follow(view, cluster));
    actions.append(&mut verdict.actions);
    Verdict { actions, ..verdict }.within(wake)
}

/// The agent has restarted, or `pgha/epoch` was lost.
fn reown(view: View<'_>, cluster: &Cluster) -> Verdict {
    let known = view.memory.known.as_ref().map(|known| known.epoch).unwrap_or_default();
    let (version, epoch) = (cluster.epoch.version, cluster.epoch.epoch.max(known).next());
    let above = view.memory.epoch_version.filter(|_| version.is_none());
    view.verdict(Reason::TakingStandbyLead, vec![Action::Write(Write::ReownLeadership { version, epoch, above })])
}

fn follow(view: View<'_>, cluster: &Cluster) -> Verdict {
    let without_source = match (cluster.mode(), source::offered(&view, cluster)) {
        (Mode::Fenced, _) => Some(Reason::SiteFenced),
        (Mode::Promoting, _) => Some(Reason::PromotingSite),
        (_, Err(why)) => Some(Reason::AwaitingSource { why }),
        (_, Ok(primary)) => source::divergence(&view, cluster, primary).map(|why| Reason::SourceDiverged { why }),
    };
    let slots = view.obs.postgres.standby().and_then(|standby| slots::of_members(&view, cluster, standby));
    let me = &view.settings.me;
    let mut verdict = standby::decide(view, cluster, me);
    if verdict.actions.is_empty() {
        // The other members stream from this one even if it has no source.
        verdict.actions.extend(slots);
    }
    let is_idle = matches!(
        verdict.reason,
        Reason::Following { .. }
            | Reason::Replaying
            | Reason::Redirecting { .. }
            | Reason::NotStreaming { .. }
            | Reason::WaitingForLeader { .. }
    );
    let reason = match verdict.reason {
        Reason::Following { leader } => Reason::StandbyLeading { source: leader },
        reason => reason,
    };
    Verdict { reason: without_source.filter(|_| is_idle).unwrap_or(reason), ..verdict }
}
