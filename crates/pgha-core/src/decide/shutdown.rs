//! Stops PostgreSQL and releases the leader lock when the agent's service is stopped.

use std::ops::ControlFlow::{self, Break, Continue};

use super::view::{Verdict, View};
use super::{drain, leader};
use crate::decide::action::Action;
use crate::diagnostics::reason::Reason;
use crate::observation::{Dcs, JobKind, Postgres, Request};

/// A primary hands over; a standby just stops.
pub(super) fn shutdown(view: View<'_>) -> ControlFlow<Verdict, View<'_>> {
    if view.obs.request != Some(Request::Shutdown) {
        return Continue(view);
    }
    let view = leader::before_shutdown(view)?;
    let view = leader::failed_standby(view)?;
    let renewal = leader::renewal(&view);
    // A job that hangs on the disk ends with the process.
    let job = view.obs.job.filter(|job| !job.is_spent());
    Break(match (&view.obs.postgres, job) {
        (Postgres::NoData | Postgres::Unusable(_) | Postgres::Stopped(_), None) => {
            let mut actions = vec![Action::DisarmWatchdog, Action::ForgetLease];
            if let Dcs::Seen(cluster) = &view.obs.dcs
                && let (Some(leader), Some(version)) = (&cluster.leader, cluster.epoch.version)
                && leader.name == view.settings.me
                // The lock may belong to another host with this name.
                && (leader.is_my_session || view.obs.namesake.is_none())
            {
                actions = leader::leaving(&view, version);
            }
            actions.push(Action::Exit);
            view.verdict(Reason::ShutDown, actions)
        }
        (_, Some(job)) if job.kind == JobKind::Stop => view.verdict(Reason::ShuttingDown, renewal),
        (_, Some(_)) => view.verdict(Reason::ShuttingDown, vec![Action::CancelJob]),
        // No other job can start while that one hangs, not even a clean shutdown.
        (_, None) if view.obs.job.is_some() => view.verdict(Reason::ShuttingDown, vec![Action::Fence]),
        (_, None) => {
            let actions = renewal.into_iter().chain([drain::best_effort_stop(&view, true)]).collect();
            view.verdict(Reason::ShuttingDown, actions)
        }
    })
}
