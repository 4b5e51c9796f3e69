//! A standby fails while the primary prepares its stop. Clients are served for all of the checkpoint and the drain, so their commits
//! must not wait for it.

use std::ops::ControlFlow::{self, Break, Continue};

use super::housekeeping::housekeeping;
use super::lease::{next_wakeup, renewal};
use crate::decide::action::Action;
use crate::decide::view::{SETTLING, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Dcs, JobKind, Postgres, Primary, Request, Role};
use crate::types::name::NodeName;

/// A switchover is called off before `sync` changes, so its candidate never lacks a commit. Any other stop continues, and the standby
/// is replaced meanwhile.
pub(in crate::decide) fn failed_standby(view: View<'_>) -> ControlFlow<Verdict, View<'_>> {
    let obs = view.obs;
    let (Dcs::Seen(cluster), Postgres::Running(running)) = (&obs.dcs, &obs.postgres) else { return Continue(view) };
    let (Role::Primary(primary), Some(version)) = (&running.role, cluster.epoch.version) else { return Continue(view) };
    let leads = cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session && leader.name == *view.me())
        && cluster.epoch.leader.as_ref() == Some(view.me());
    if !leads || !obs.job.is_some_and(|job| job.kind == JobKind::Stop && !job.abandoned) {
        return Continue(view);
    }
    let (mut actions, wake) = (renewal(&view), next_wakeup(&view));
    let stalled = view.stalled();
    let failure = cluster.sync.standbys.iter().find_map(|name| {
        let stall = || stalled.contains(name).then(|| format!("{name} has stopped confirming WAL"));
        disconnection(cluster, primary, name).or_else(stall)
    });
    let is_pending = |failover| cluster.failover.version == Some(failover) && obs.request != Some(Request::Shutdown);
    if let Some(stop) = view.memory.switchover_stop.as_mut().filter(|stop| is_pending(stop.failover)) {
        let Some(why) = failure.or_else(|| disconnection(cluster, primary, stop.candidate.as_ref()?)) else {
            return Continue(view);
        };
        // First, because ZooKeeper may have failed with the standby.
        actions.insert(0, Action::CallOffStop(stop.lost.get_or_insert(why).clone()));
        return Break(view.verdict(Reason::Busy { job: JobKind::Stop }, actions).within(SETTLING));
    }
    view.memory.leading.replaces_standby |= failure.is_some();
    if !view.memory.leading.replaces_standby {
        return Continue(view);
    }
    let mut verdict = housekeeping(view, cluster, version, running, primary);
    actions.append(&mut verdict.actions);
    Break(Verdict { actions, ..verdict }.within(wake))
}

fn disconnection(cluster: &Cluster, primary: &Primary, name: &NodeName) -> Option<String> {
    match cluster.members.get(name) {
        None => Some(format!("{name} is not alive")),
        Some(member) => member.sender_in(primary).is_none().then(|| format!("{name} has stopped streaming")),
    }
}
