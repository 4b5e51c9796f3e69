//! The rule of a service that shall stop.

use std::ops::ControlFlow::{self, Break, Continue};

use super::leader;
use super::view::{Verdict, View};
use crate::decide::action::Action;
use crate::diagnostics::reason::Reason;
use crate::observation::{Dcs, JobKind, Postgres, Request};

/// The service shall stop: a primary hands over, a standby just stops.
pub(super) fn shutdown(view: View<'_>) -> ControlFlow<Verdict, View<'_>> {
    if view.obs.request != Some(Request::Shutdown) {
        return Continue(view);
    }
    let view = leader::before_shutdown(view)?;
    let renewal = leader::renewal(&view);
    // A job that waits for a disk for ever ends with the process.
    let job = view.obs.job.filter(|job| !job.is_spent());
    Break(match (&view.obs.postgres, job) {
        (Postgres::NoData | Postgres::Unusable(_) | Postgres::Stopped(_), None) => {
            let mut actions = vec![Action::DisarmWatchdog, Action::ForgetLease];
            if let Dcs::Seen(cluster) = &view.obs.dcs
                && let (Some(leader), Some(version)) = (&cluster.leader, cluster.epoch.version)
                && leader.name == view.settings.me
                // It may be another host's.
                && (leader.is_my_session || view.obs.namesake.is_none())
            {
                actions = leader::leaving(&view, version);
            }
            actions.push(Action::Exit);
            view.verdict(Reason::ShutDown, actions)
        }
        (_, Some(job)) if job.kind == JobKind::Stop => view.verdict(Reason::ShuttingDown, renewal),
        (_, Some(_)) => view.verdict(Reason::ShuttingDown, vec![Action::CancelJob]),
        // No other can be begun beside it, a clean stop either.
        (_, None) if view.obs.job.is_some() => view.verdict(Reason::ShuttingDown, vec![Action::Fence]),
        (_, None) => {
            let actions = renewal.into_iter().chain([Action::Stop { checkpoint: true }]).collect();
            view.verdict(Reason::ShuttingDown, actions)
        }
    })
}
