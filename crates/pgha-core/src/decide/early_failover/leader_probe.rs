//! Decides when to probe a leader whose lease renewal is late.

use super::wait_time;
use crate::decide::action::Action;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;

/// The probe, if one is due: when the renewal is late, and then at intervals.
pub(in crate::decide) fn due_probe(view: &View<'_>) -> Option<Action> {
    let leader = view.memory.candidate.bound_to.as_ref()?;
    let at = view.memory.candidate.asks_at(view.settings, view.obs).filter(|at| view.now() >= *at)?;
    let again = wait_time::between_probes(view.timing(), view.obs);
    let lately = view.obs.peers.as_ref().filter(|peers| peers.asked >= at && view.now().since(peers.asked) < again);
    let is_answered = lately.is_some_and(|peers| peers.covers(leader));
    (!is_answered).then(|| Action::AskPeers([leader.clone()].into()))
}

/// The leader is probed during a ZooKeeper outage too, because both may have the same cause. Probing stops after `ttl`.
pub(in crate::decide) fn without_zookeeper(view: View<'_>) -> Verdict {
    let over = view.memory.candidate.asks_at(view.settings, view.obs).map(|at| at + view.timing().ttl);
    let probe = due_probe(&view).filter(|_| over.is_some_and(|over| view.now() < over));
    view.verdict(Reason::SilentWaiting, vec![]).and(probe)
}
