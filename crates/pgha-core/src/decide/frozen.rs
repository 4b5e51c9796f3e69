//! Fences a primary whose lease has expired by freezing it, and thaws it if it gets a lease again before any other member has been
//! the leader (docs/internals/safety.md, L11).

use super::election::acquire_lock::acquire_lock;
use super::view::{SETTLING, SOON, Verdict, View};
use super::{failsafe, leader};
use crate::decide::action::{Action, Write};
use crate::diagnostics::reason::Reason;
use crate::lease::Lease;
use crate::observation::{Cluster, Dcs, Freezer, Postgres, Request, Watchdog};
use crate::wire::Initialize;

/// The latest lease, if this primary may still resume. A start, promotion or stop has no sessions to save.
pub(super) fn resumable(view: &View<'_>) -> Option<Lease> {
    let obs = view.obs;
    let lease = obs.lease.filter(|lease| view.now() < lease.fence_at(view.timing()) + view.settings.freeze_limit)?;
    let serves = obs.postgres.primary().is_some()
        || matches!(
            obs.postgres,
            Postgres::Unresponsive { was_primary: true, .. } | Postgres::Refusing { as_primary: true, .. }
        );
    let is_last_leader = match &obs.dcs {
        Dcs::Seen(cluster) => is_last_leader(view, cluster, lease),
        Dcs::Silent { .. } => true,
    };
    let is_idle = obs.job.is_none() && obs.request != Some(Request::Shutdown);
    let can_freeze = obs.freezer != Freezer::Unavailable && !view.lacks_watchdog();
    (can_freeze && serves && is_idle && is_last_leader).then_some(lease)
}

/// Whether the epoch proves that there has been no other leader since this lease. It is one ahead if this session has retaken the
/// lock and missed the acknowledgement.
fn is_last_leader(view: &View<'_>, cluster: &Cluster, lease: Lease) -> bool {
    let (record, lock) = (&cluster.epoch, cluster.leader.as_ref());
    let has_retaken = lock.is_some_and(|lock| lock.is_my_session) && record.epoch == lease.epoch.next();
    // It is one behind if the acknowledgement has come after the read.
    let is_outdated = view.lease().is_some() && record.epoch.next() == lease.epoch;
    record.leader.as_ref() == Some(view.me())
        && !record.released
        && (record.epoch == lease.epoch || has_retaken || is_outdated)
        && lock.is_none_or(|lock| lock.name == *view.me())
        && matches!(cluster.initialize, Initialize::Done(_))
}

/// The next step of a [`resumable`] primary that is frozen or must be.
pub(super) fn decide(mut view: View<'_>, lease: Lease) -> Verdict {
    if view.lease().is_some() {
        let actions = leader::arming(&view).into_iter().chain([Action::Thaw]).collect();
        return view.verdict(Reason::Thawing, actions).within(SETTLING);
    }
    let obs = view.obs;
    let mut actions = Vec::new();
    if obs.freezer != Freezer::Frozen || obs.watchdog == Watchdog::Armed {
        actions.extend([Action::Freeze, Action::DisarmWatchdog]);
    }
    match &obs.dcs {
        // Only the guard thaws. Without it, a renewal would just keep the standbys from taking over.
        _ if !obs.guard_alive => {}
        Dcs::Seen(cluster) => actions.extend(new_lease(&view, cluster)),
        Dcs::Silent { .. } => actions.extend(failsafe::request(&mut view, lease)),
    }
    view.verdict(Reason::Frozen, actions).within(SOON)
}

/// Each of these writes fails if the epoch has changed since it was read.
fn new_lease(view: &View<'_>, cluster: &Cluster) -> Vec<Action> {
    let (version, epoch) = (cluster.epoch.version, cluster.epoch.epoch.next());
    match &cluster.leader {
        Some(lock) if lock.is_my_session => leader::renewal(view),
        Some(_) => vec![Action::Write(Write::ReownLeadership { version, epoch, above: None })],
        None => vec![acquire_lock(view, cluster, false)],
    }
}
