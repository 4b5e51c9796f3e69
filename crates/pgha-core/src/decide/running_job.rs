//! Rules while a background job, such as a start, promotion, rewind or clone, is running.

use std::ops::ControlFlow::{self, Break, Continue};

use super::leader;
use super::view::{Verdict, View};
use crate::decide::action::Action;
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, JobKind};

/// Nothing else starts while a job is running, but a leader continues to renew its lease.
pub(super) fn busy<'a>(view: View<'a>, cluster: &Cluster) -> ControlFlow<Verdict, View<'a>> {
    let Some(job) = view.obs.job else { return Continue(view) };
    let mine = cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session);
    if job.writes && !mine {
        return Break(view.verdict(Reason::Busy { job: job.kind }, vec![Action::CancelJob, Action::Fence]));
    }
    if job.abandoned {
        return Break(stuck(view, cluster, job.kind, mine));
    }
    if may_release_early(&view, cluster, job.kind)
        && let Some(version) = leader::stale_lock(&view, cluster)
    {
        let actions = leader::leaving(&view, version);
        return Break(view.verdict(Reason::DroppingStaleLock, actions));
    }
    let renewal = leader::renewal(&view);
    let wake = leader::next_wakeup(&view);
    if mine && let Some(reason) = leader::overdue(&view, cluster, job) {
        let actions = renewal.into_iter().chain([Action::CancelJob, Action::Fence]).collect();
        return Break(view.verdict(reason, actions));
    }
    let view = leader::failed_standby(view)?;
    Break(view.verdict(Reason::Busy { job: job.kind }, renewal).within(wake))
}

/// After a blackout synchronous standbys need not wait for the crash recovery of the former primary. Other standbys wait, because they may
/// lack commits.
fn may_release_early(view: &View<'_>, cluster: &Cluster, job: JobKind) -> bool {
    let is_harmless = job == JobKind::Start && view.obs.lease.is_none() && !view.obs.may_accept_writes();
    is_harmless && cluster.settings().is_synchronous() && !cluster.sync.standbys.is_empty()
}

/// A cancelled job hangs on the disk, and no other job can start. A leader releases the lock.
pub(super) fn stuck(view: View<'_>, cluster: &Cluster, job: JobKind, mine: bool) -> Verdict {
    let actions = match cluster.epoch.version {
        Some(_) if mine && view.obs.may_accept_writes() => vec![Action::Fence],
        Some(version) if mine => leader::leaving(&view, version),
        _ => Vec::new(),
    };
    view.verdict(Reason::JobStuck { job }, actions)
}
