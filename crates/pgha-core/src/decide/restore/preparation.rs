//! The steps of a restore that run beside a member's usual work: reserve a timeline, promote the copy, cancel, and clean up.

use super::pending::Pending;
use crate::decide::action::Action;
use crate::decide::view::View;
use crate::diagnostics::failure::Failure;
use crate::observation::{Cluster, Outcome};
use crate::wire::RestorePhase;

/// An action to append to the usual decision.
pub(in crate::decide) fn next_step(view: &View<'_>, cluster: &Cluster) -> Option<Action> {
    let has_copy = cluster.restore.as_ref()?.member == *view.me();
    let Some(restore) = Pending::of(cluster) else {
        // A standby removes the replaced data directory by its own rules.
        let is_obsolete = has_copy && view.obs.postgres.primary().is_some() && view.obs.data_dir_history.old_data_kept;
        return is_obsolete.then_some(Action::RemoveOldData);
    };
    let leads = cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session);
    match obstacle(view, cluster, restore) {
        Some(why) => (has_copy || leads).then(|| restore.cancel(&why)),
        None if has_copy => promote_copy(view, cluster, restore),
        None => None,
    }
}

/// Why the restore must be canceled.
pub(super) fn obstacle(view: &View<'_>, cluster: &Cluster, restore: Pending<'_>) -> Option<String> {
    let (record, member) = (restore.record, &restore.record.member);
    if cluster.mode().is_standby() {
        return Some("this is not the primary site".to_owned());
    }
    if matches!(record.phase, RestorePhase::HandingOver | RestorePhase::Installing) {
        let leader = cluster.leader.as_ref().filter(|_| Some(cluster.epoch.epoch) >= record.epoch);
        let installs = record.phase == RestorePhase::Installing && record.epoch == Some(cluster.epoch.epoch);
        let is_overtaken = leader.is_some_and(|leader| leader.name != *member || !installs);
        return (is_overtaken || restore.timeline.is_none())
            .then(|| format!("the handover to {member} was interrupted, and the cluster continues with its old data"));
    }
    if cluster.settings().pause {
        Some("the cluster was paused".to_owned())
    } else if view.is_away_for(&member.slot(), view.settings.stall_timeout) {
        // It must not take over unexpectedly when it returns days later.
        Some(format!("{member} has been absent for too long"))
    } else if record.phase == RestorePhase::Ready && cluster.members.get(member).is_some_and(|it| !it.is_fit()) {
        Some(format!("{member} cannot be the primary; `pghactl why {member}` shows why"))
    } else {
        None
    }
}

/// The promotion and its checkpoint take time, so they happen while the old primary still serves.
fn promote_copy(view: &View<'_>, cluster: &Cluster, restore: Pending<'_>) -> Option<Action> {
    let promotion = view.obs.copy_promotion.as_ref();
    if promotion.is_some_and(|promotion| promotion.outcome.is_none()) {
        return None;
    }
    let Some(timeline) = restore.timeline else {
        let taken = view.memory.reserved.max(view.obs.archived_timeline).max(restore.record.timeline);
        return Some(restore.reserve(cluster.next_timeline(taken.unwrap_or(cluster.history.timeline()))));
    };
    if restore.record.phase != RestorePhase::Promoting {
        return None;
    }
    Some(match promotion.filter(|it| it.timeline == timeline).and_then(|it| it.outcome.as_ref()) {
        None => Action::PromoteCopy(restore.record.copy.clone(), timeline),
        Some(Outcome::Done) => restore.update(restore.record.in_phase(RestorePhase::Ready)),
        Some(Outcome::Failed(Failure { why, .. }) | Outcome::Canceled(why)) => {
            restore.cancel(&format!("{} cannot promote the copy: {why}", view.me()))
        }
    })
}
