//! The way back after the new version has started: the reserve standby takes the leader lock and records the old identity.

use super::pending::{Pending, has_primary, held_lock, update};
use crate::decide::action::{Action, StartAs, Write};
use crate::decide::candidacy::why_unfit;
use crate::decide::election::acquire_lock::acquire_lock;
use crate::decide::view::{Verdict, View};
use crate::decide::{drain, leader};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, JobKind, Postgres};
use crate::types::time::Millis;
use crate::wire::UpgradePhase;

/// How long the new version may be without a leader before its first client.
const LEADERLESS: Millis = Millis::from_secs(20);

/// Only the reserve standby begins a revert, so the new primary never stops for one that could not take over.
pub(super) fn of_reserve(mut view: View<'_>, upgrade: Pending<'_>) -> Verdict {
    let Pending { cluster, record, elapsed, .. } = upgrade;
    let (postgres, is_reverting) = (&view.obs.postgres, record.phase == UpgradePhase::Reverting);
    let is_reached = upgrade.is_reached(postgres);
    let is_fit = is_reached && why_unfit(view.settings, view.memory, view.obs).is_none() && view.can_start();
    if let Some(version) = held_lock(cluster) {
        let may_lead = is_reverting && is_fit && view.memory.leading.release_ordered != Some(version);
        if let Some(known) = view.memory.known.as_mut().filter(|_| may_lead) {
            // If the znodes are lost before this member sees the result, the others may have given up the new version.
            known.system_id = Some(record.plan.from.system_id);
        }
        let revert = vec![Action::Write(Write::RevertUpgrade { version })];
        let actions = if may_lead { revert } else { leader::leaving(&view, version) };
        return upgrade.step(view, actions);
    }
    let is_vacant = view.memory.candidate.is_vacant(view.settings, view.obs, cluster);
    let has_failed = is_vacant && elapsed >= LEADERLESS || !has_primary(cluster) && elapsed >= record.plan.time_limit;
    let action = match postgres {
        // After a crash, the control file does not show how far its WAL reaches.
        Postgres::Stopped(_) if !is_reached && view.backing_off(JobKind::Start).is_none() => {
            Some(Action::Start(StartAs::Standby(None)))
        }
        // After a restart, it shows the timeline of its last restartpoint.
        Postgres::Running(running) if !is_reached => record
            .checkpoint
            .filter(|end| running.timeline < end.timeline)
            .and_then(|end| view.checkpoint(end.timeline)),
        _ if is_reverting => (is_fit && is_lease_over(&view, cluster)).then(|| acquire_lock(&view, cluster, false)),
        _ if is_fit && record.revert => Some(update(record.in_phase(UpgradePhase::Reverting))),
        _ if is_fit && has_failed && !record.released => {
            let why = format!("PostgreSQL {} has no running primary", record.plan.to.version);
            Some(update(record.in_phase(UpgradePhase::Reverting).because(why)))
        }
        // Its data is stale from now on.
        Postgres::Running(_) if record.released && view.backing_off(JobKind::Stop).is_none() => {
            Some(drain::best_effort_stop(&view, false))
        }
        _ => None,
    };
    if record.phase == UpgradePhase::Released && !record.revert {
        return view.verdict(Reason::UpgradeReserve { version: record.plan.from.version }, vec![]).and(action);
    }
    upgrade.step(view, action.into_iter().collect())
}

/// As in an election, but never early: this member confirms none of the new primary's commits.
fn is_lease_over(view: &View<'_>, cluster: &Cluster) -> bool {
    let (candidate, failsafe) = (&view.memory.candidate, &cluster.failsafe);
    let knows_promises = failsafe.members.is_empty() && !failsafe.unreadable
        || failsafe.members.contains_key(view.me()) && view.now() >= view.obs.up_since + view.timing().ttl;
    cluster.leader.is_none() && cluster.epoch.released
        || candidate.is_vacant(view.settings, view.obs, cluster)
            && candidate.has_lapsed(view.settings, view.obs, cluster)
            && knows_promises
            && view.obs.promise.as_ref().is_none_or(|promise| !promise.holds(view.now()))
}

/// The new primary stops and releases the lock. If the reserve standby does not take it, the new version serves again.
pub(super) fn of_new_version(view: View<'_>, upgrade: Pending<'_>) -> Verdict {
    let Pending { cluster, record, .. } = upgrade;
    let ttl = view.timing().ttl;
    let is_overdue = view.memory.candidate.vacant_since.is_some_and(|since| view.now().since(since) >= ttl + ttl)
        && upgrade.elapsed >= ttl + ttl;
    let actions = match held_lock(cluster) {
        _ if is_overdue || record.plan.reserve.as_ref().is_none_or(|it| !cluster.members.contains_key(it)) => {
            let phase = if record.released { UpgradePhase::Released } else { UpgradePhase::Starting };
            vec![update(record.in_phase(phase).because("the reserve standby did not take over"))]
        }
        _ if view.obs.postgres.primary().is_some() && view.backing_off(JobKind::Stop).is_none() => {
            vec![drain::best_effort_stop(&view, true)]
        }
        Some(version) => leader::leaving(&view, version),
        None => vec![],
    };
    upgrade.step(view, actions)
}
