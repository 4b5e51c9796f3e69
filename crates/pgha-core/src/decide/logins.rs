//! Rules for a PostgreSQL that serves its existing sessions while new clients cannot log in.

use std::ops::ControlFlow::{self, Break, Continue};

use super::login_repair::Remedy;
use super::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, JobKind, LoginCause, LoginFailure};

/// A primary hands over if another member is healthy. Otherwise it restarts Postgres, but only if that is known to help: it would end
/// the sessions that still work.
pub(super) fn of_primary<'a>(view: View<'a>, cluster: &Cluster, has_candidate: bool) -> ControlFlow<Verdict, View<'a>> {
    let candidate_for = view.memory.logins.candidate_for(has_candidate, view.obs.now);
    let Some(failure) = due(&view) else { return Continue(view) };
    let (synchronous, restart_helps) =
        (cluster.settings().is_synchronous(), failure.cause.restart_helps() && view.can_start());
    // If every member has the fault, a standby looks healthy for a moment after its start, or if the repair reaches it first.
    let has_candidate = candidate_for.is_some_and(|length| restart_helps || length >= view.timing().base_ttl());
    // The faults that a restart repairs can cut a clean stop short, and an asynchronous standby would then lack commits.
    if has_candidate && (synchronous || !restart_helps) {
        return Break(stop(view, failure, Remedy::Handover, synchronous));
    }
    if restart_helps { Break(stop(view, failure, Remedy::Restart, false)) } else { Continue(view) }
}

/// A standby is restarted. If a restart is not known to help, the primary must be healthy: the fault may have been replicated from it.
pub(super) fn of_standby(view: View<'_>, primary_is_healthy: bool) -> ControlFlow<Verdict, View<'_>> {
    if view.memory.candidate.vacant_since.is_none() && view.memory.logins.may_resume(view.now()) {
        // Its readers' sessions still work, and no failover is waiting for it.
        return Continue(view);
    }
    let may_help = |cause| primary_is_healthy && matches!(cause, LoginCause::Resources | LoginCause::Files);
    match due(&view).filter(|failure| view.can_start() && (failure.cause.restart_helps() || may_help(failure.cause))) {
        Some(failure) => Break(stop(view, failure, Remedy::Restart, false)),
        None => Continue(view),
    }
}

fn due<'a>(view: &View<'a>) -> Option<&'a LoginFailure> {
    view.memory.logins.due(view.settings, view.obs).filter(|_| !view.memory.held)
}

fn stop(view: View<'_>, failure: &LoginFailure, remedy: Remedy, kill: bool) -> Verdict {
    let kill = kill || view.backing_off(JobKind::Stop).is_some();
    let action = view.memory.logins.stop(failure.cause, remedy, kill);
    let why = failure.why.clone();
    let reason = match remedy {
        Remedy::Restart => Reason::RestartingForLogins { why },
        Remedy::Handover => Reason::FailingOverForLogins { why },
    };
    view.verdict(reason, vec![action])
}
