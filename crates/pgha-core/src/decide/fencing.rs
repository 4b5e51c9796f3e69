//! Fencing: freezes or kills a PostgreSQL that could accept writes without a valid lease.

use std::ops::ControlFlow::{self, Break, Continue};

use super::frozen;
use super::view::{Verdict, View};
use crate::decide::action::Action;
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Dcs, Freezer, Postgres, Watchdog};

/// A Postgres that may accept writes without a valid lease is frozen or killed at once. This precedes every other rule.
pub(super) fn lease_over(view: View<'_>) -> ControlFlow<Verdict, View<'_>> {
    let obs = view.obs;
    let is_frozen = obs.freezer == Freezer::Frozen;
    // The guard may also have frozen a standby that was about to be promoted. Nothing would ever thaw that.
    if !is_frozen && (!obs.may_accept_writes() || view.lease().is_some()) {
        return Continue(view);
    }
    if let Some(lease) = frozen::resumable(&view) {
        return Break(frozen::decide(view, lease));
    }
    let view = match &obs.dcs {
        Dcs::Seen(cluster) if is_frozen => deposed(view, cluster)?,
        _ => view,
    };
    let actions = fence(&view);
    Break(view.verdict(Reason::LeaseOver, actions))
}

/// Kills Postgres and disarms the watchdog. The next observation may have to wait for ZooKeeper, and until then the
/// watchdog could reset a host that is already fenced. It stays armed if a running job may still start Postgres.
pub(super) fn fence(view: &View<'_>) -> Vec<Action> {
    if view.obs.job.is_some_and(|job| !job.is_spent()) {
        vec![Action::CancelJob, Action::Fence]
    } else {
        vec![Action::Fence, Action::DisarmWatchdog, Action::ForgetLease]
    }
}

/// Another member is the leader, or has been since: the lease is void before it expires.
pub(super) fn deposed<'a>(view: View<'a>, cluster: &Cluster) -> ControlFlow<Verdict, View<'a>> {
    let other = cluster.leader.as_ref().map(|leader| &leader.name).filter(|name| *name != view.me());
    let led_since = cluster.epoch.leader.as_ref().filter(|name| *name != view.me());
    if view.obs.may_accept_writes() {
        let Some(by) = other.or(led_since).cloned() else {
            return Continue(view);
        };
        let actions = fence(&view);
        return Break(view.verdict(Reason::Deposed { by }, actions));
    }
    Continue(view)
}

/// Disarms watchdog and guard if nothing accepts writes and the leader lock or the lease is gone; otherwise the
/// watchdog would reset a healthy host. It can be armed without a lease because the guard has ended the lease, a
/// previous agent left it armed, or renewals fail.
pub(super) fn stand_down(view: View<'_>) -> ControlFlow<Verdict, View<'_>> {
    let leads = match &view.obs.dcs {
        Dcs::Seen(cluster) => cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session),
        Dcs::Silent { .. } => view.lease().is_some(),
    };
    let settled = !matches!(view.obs.postgres, Postgres::Starting { .. } | Postgres::Unresponsive { .. });
    let idle = view.obs.job.is_none_or(|job| job.is_spent()) && settled && !view.obs.may_accept_writes();
    let armed = view.obs.watchdog == Watchdog::Armed;
    let guarded = view.obs.lease.is_some() || armed;
    let over = armed && view.lease().is_none();
    if idle && (over || !leads && guarded) {
        return Break(view.verdict(Reason::StandingDown, vec![Action::DisarmWatchdog, Action::ForgetLease]));
    }
    Continue(view)
}
