//! From whom this member streams.

use std::borrow::Cow;

use crate::decide::action::Action;
use crate::decide::topology;
use crate::decide::view::{SOON, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Member};
use crate::types::name::NodeName;

/// Where this member streams from: by its own tags, which its znode may not show yet.
pub(super) fn upstream(view: &View<'_>, cluster: &Cluster, leader: &NodeName) -> Option<NodeName> {
    let mut cluster = Cow::Borrowed(cluster);
    let relay = view.memory.following.relay(view.settings);
    let told = |it: &Member| it.nostream == view.settings.nostream && it.replicatefrom.as_ref() == relay;
    if !cluster.members.get(view.me()).is_some_and(told) {
        let me = cluster.to_mut().members.entry(view.me().clone()).or_default();
        me.nostream = view.settings.nostream;
        me.replicatefrom = relay.cloned();
    }
    topology::upstream(&cluster, leader, view.me()).cloned()
}

/// Whether it is time to tell a Postgres that is starting once more from whom to stream. A disk may have held the order up, or have
/// carried out the one before it since; and until Postgres answers nobody sees what it goes by.
pub(super) fn is_unsure_of_upstream(view: &View<'_>) -> bool {
    view.memory.following.follow_ordered.is_some_and(|at| view.now().since(at) >= view.timing().ttl)
}

pub(super) fn redirected(view: View<'_>, leader: &NodeName, upstream: Option<NodeName>) -> Verdict {
    let now = view.now();
    let reason = Reason::Redirecting { leader: upstream.clone().unwrap_or_else(|| leader.clone()) };
    // What the command line says a reload does not change, and what somebody sets again and again is not worth more.
    let again = view.memory.following.followed == upstream
        && view.memory.following.follow_ordered.is_some_and(|at| now.since(at) < view.timing().heartbeat);
    if again {
        return view.verdict(reason, vec![]).within(SOON);
    }
    view.memory.following.followed.clone_from(&upstream);
    view.memory.following.follow_ordered = Some(now);
    if upstream.is_some() {
        // It may have taken that before anybody sees it.
        view.memory.candidate.detachment = None;
    }
    view.verdict(reason, vec![Action::Follow(upstream)])
}
