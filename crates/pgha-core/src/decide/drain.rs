//! Draining the pooler before a planned stop of PostgreSQL: which stops wait for its transactions, and what happens to
//! the operator's request if a long transaction cancels the stop.

use super::action::{Action, Drain};
use super::switchover_stop::SwitchoverStop;
use super::view::{SETTLING, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Outcome, Request};
use crate::types::name::NodeName;
use crate::wire::FailoverRequest;
use crate::wire::rest::drain_refusal;

/// A stop that lets transactions finish, but that none of them can prevent.
pub(super) fn best_effort_stop(view: &View<'_>, checkpoint: bool) -> Action {
    Action::Stop { checkpoint, drain: mode(view, true) }
}

/// The stop for the switchover or failover request in this version of `failover`.
pub(super) fn handover_stop(view: &mut View<'_>, request: &FailoverRequest, failover: i32, to: &NodeName) -> Action {
    // A failover request names no leader, and overrides the checks of a switchover.
    let drain = mode(view, request.force || request.leader.is_none());
    view.memory.switchover_stop =
        Some(SwitchoverStop { failover, candidate: Some(to.clone()), canceled: None, lost: None });
    Action::Stop { checkpoint: true, drain }
}

/// Why the request in this version of `failover` is refused, if its stop was called off.
pub(super) fn canceled_switchover(view: &View<'_>, failover: i32) -> Option<String> {
    view.memory.switchover_stop.as_ref().filter(|stop| stop.failover == failover)?.refusal()
}

/// Stops Postgres for a requested restart, or reports that the last one was canceled.
pub(super) fn requested_restart(view: &mut View<'_>, checkpoint: bool) -> Option<Verdict> {
    if let Some(request) = view.obs.request.filter(|request| request.is_restart()) {
        if let Some(why) = &view.obs.obstacles.start {
            let reason = Reason::RestartRefused { why: format!("PostgreSQL could not be started again: {why}") };
            return Some(Verdict { reason, actions: vec![], wake: SETTLING });
        }
        view.memory.switchover_stop = None;
        let stop = Action::Stop { checkpoint, drain: mode(view, request == Request::ForcedRestart) };
        return Some(Verdict { reason: Reason::Restarting, actions: vec![stop], wake: view.timing().heartbeat });
    }
    let Outcome::Canceled(why) = &view.obs.ended.as_ref()?.outcome else { return None };
    let reason = Reason::RestartRefused { why: drain_refusal(why) };
    (view.memory.switchover_stop.is_none() && view.memory.site.demotion.is_none()).then_some(Verdict {
        reason,
        actions: vec![],
        wake: SETTLING,
    })
}

pub(super) fn mode(view: &View<'_>, forced: bool) -> Drain {
    match view.settings.drain_timeout {
        None => Drain::Skip,
        Some(_) if forced => Drain::BestEffort,
        Some(_) => Drain::Required,
    }
}
