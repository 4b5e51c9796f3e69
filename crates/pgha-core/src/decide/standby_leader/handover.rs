//! When a standby leader releases the leader lock: on request, or because another member can do what it cannot.

use crate::{
    decide::{
        action::{Action, Write},
        candidacy::why_ineligible,
        leader,
        site::source,
        view::{SOON, Verdict, View},
    },
    diagnostics::reason::Reason,
    observation::{Cluster, Postgres},
    types::name::NodeName,
};

pub(super) fn decide(view: &mut View<'_>, cluster: &Cluster, version: i32) -> Option<Verdict> {
    if let Some(verdict) = requested(view, cluster, version) {
        return Some(verdict);
    }
    let may_leave = !cluster.is_election_paused() && successors(view, cluster).next().is_some();
    let (now, why) = (view.now(), why_unfit(view, cluster).filter(|_| may_leave));
    let since = &mut view.memory.site.unfit_since;
    *since = why.as_ref().map(|_| since.unwrap_or(now));
    let is_due = now.since((*since)?) >= view.timing().ttl;
    why.filter(|_| is_due).map(|why| leave(view, version, why))
}

/// The other members that would take the lock.
pub(super) fn successors<'a>(view: &View<'a>, cluster: &'a Cluster) -> impl Iterator<Item = &'a NodeName> + use<'a> {
    let me = &view.settings.me;
    cluster.members.iter().filter(move |(name, it)| *name != me && it.is_running && it.can_lead).map(|(name, _)| name)
}

/// It also disconnects from the source, so that the others catch up and the slot there is free.
pub(super) fn leave(view: &View<'_>, version: i32, why: String) -> Verdict {
    let detach = view.obs.postgres.standby().map(|_| Action::Follow(None));
    Verdict { reason: Reason::LeavingStandbyLead { why }, actions: leader::leaving(view, version), wake: SOON }
        .and(detach)
}

fn why_unfit(view: &View<'_>, cluster: &Cluster) -> Option<String> {
    if let Some(reason) = why_ineligible(view.settings, view.memory, view.obs) {
        return Some(reason.to_string());
    }
    match (&view.obs.postgres, &view.memory.backoff) {
        (Postgres::Running(_), _) => view.obs.postgres.closed().map(|why| Reason::StandbyClosed { why }.to_string()),
        (_, Some(failed)) => Some(failed.reason().to_string()),
        // With a source it is being rewound or cloned, and the others keep their data until that is done.
        _ => source::accepted(view, cluster).is_none().then(|| "PostgreSQL is not running".to_owned()),
    }
}

fn requested(view: &View<'_>, cluster: &Cluster, version: i32) -> Option<Verdict> {
    let (request, failover) = cluster.request(view.obs.wall_clock)?;
    let clear = |reason, refused| Verdict {
        reason,
        actions: vec![Action::Write(Write::ClearFailover { version, failover, refused })],
        wake: SOON,
    };
    let why = match &request.member {
        _ if leader::due_request(view, cluster).is_none() => return Some(clear(Reason::SwitchoverDone, None)),
        _ if view.memory.candidate.taken_with == Some(failover) => "no standby took over in time".to_owned(),
        Some(name) if successors(view, cluster).all(|it| it != name) => {
            format!("{name} cannot be the standby leader; `pghactl why {name}` shows why")
        }
        None if cluster.settings().pause => "the cluster is paused, so a candidate must be named".to_owned(),
        None if successors(view, cluster).next().is_none() => "no other member can be the standby leader".to_owned(),
        _ => return Some(leave(view, version, "an operator has requested it".to_owned())),
    };
    Some(clear(Reason::SwitchoverRefused { why: why.clone() }, Some(why)))
}
