//! Before its promotion in strict mode, an elected standby fetches the WAL that another standby has beyond its own.
//!
//! A lost primary has often sent its last WAL to only one of them. That one would have to be rewound, and commits would wait for
//! it meanwhile. No acknowledged commit is in that WAL, so every wait here is bounded, and safety does not depend on it.

use std::collections::BTreeSet;

use crate::decide::action::Action;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Standby};
use crate::types::lsn::Timeline;
use crate::types::name::NodeName;
use crate::types::time::Millis;

/// The loop interval. Writers are waiting.
const POLL: Millis = Millis(15);

/// How long the other agents get to report a position from after the vacancy. The new leader lock wakes them.
const REPORT_TIMEOUT: Millis = Millis(300);

/// The fetch is abandoned after this many heartbeats, which a rewind would exceed.
const FETCH_HEARTBEATS: u64 = 2;

/// The next step; `None` if the promotion can begin.
pub(super) fn step(view: &mut View<'_>, cluster: &Cluster, timeline: Timeline, standby: &Standby) -> Option<Verdict> {
    let mut fetch = view.memory.candidate.wal_fetch.take()?;
    let waited = view.now().since(*fetch.begun.get_or_insert(view.now()));
    if waited.0 >= view.timing().heartbeat.0 * FETCH_HEARTBEATS || timeline != cluster.history.timeline() {
        return None;
    }
    let action = if let Some(target) = fetch.target {
        if standby.position() >= target {
            return None;
        }
        None
    } else {
        let names = sources(view, cluster);
        if names.is_empty() {
            return None;
        }
        let answers = view.obs.peers.as_ref().filter(|it| Some(it.asked) >= fetch.begun);
        let positions = answers.into_iter().flat_map(|it| &it.positions).filter(|(name, _)| names.contains(*name));
        let has_asked_all = answers.is_some_and(|it| names.iter().all(|name| it.covers(name)));
        let is_outdated = !has_asked_all || positions.clone().any(|(_, peer)| peer.looked < fetch.vacant_since);
        if is_outdated && waited < REPORT_TIMEOUT {
            Some(Action::AskPeers(names.clone()))
        } else {
            let ahead = positions.filter(|(_, peer)| peer.timeline == timeline && peer.position > standby.position());
            let (source, peer) = ahead.max_by_key(|(_, peer)| peer.position)?;
            fetch.target = Some(peer.position);
            Some(Action::FetchWal(source.clone()))
        }
    };
    view.memory.candidate.wal_fetch = Some(fetch);
    Some(Verdict { reason: Reason::FetchingWal, actions: action.into_iter().collect(), wake: POLL })
}

/// The other standbys that accept connections.
fn sources(view: &View<'_>, cluster: &Cluster) -> BTreeSet<NodeName> {
    let others = cluster.members.iter().filter(|(name, _)| *name != view.me());
    others.filter(|(_, it)| it.is_running && !it.is_primary && !it.delayed).map(|(name, _)| name.clone()).collect()
}
