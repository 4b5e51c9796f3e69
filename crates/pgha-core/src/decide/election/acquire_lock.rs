//! The write that reaches for the leadership.

use super::memory::is_free;
use crate::decide::action::{Action, Lapsed, Write};
use crate::decide::view::View;
use crate::observation::Cluster;
use crate::types::name::Epoch;
use crate::wire::Initialize;

/// More leaderships than these do not begin without a member that is away.
const MAX_UNSEEN_EPOCHS: u64 = 8;

/// See the module. `initialize`: to make a cluster.
pub(super) fn acquire_lock(view: &View<'_>, cluster: &Cluster, initialize: bool) -> Action {
    // Should the record have been deleted, epochs still do not begin anew.
    let served = view.obs.data_dir_history.last_leader_epoch;
    let known = view.memory.known.as_ref().map(|known| known.epoch);
    let others = cluster.members.values().map(|member| member.epoch).max().flatten();
    let newest = served.max(known).max(others).unwrap_or_default().max(cluster.epoch.epoch);
    // A member that is away may have seen more of them than anybody who is there.
    let unseen =
        if known.is_some() && !matches!(cluster.initialize, Initialize::Done(_)) { MAX_UNSEEN_EPOCHS } else { 0 };
    // Only a leadership that has lapsed is decided about here.
    let last_renewal = view.obs.last_renewal.filter(|_| !is_free(view.me(), cluster));
    let lapsed = last_renewal.map(|last_renewal| Lapsed {
        held: cluster.leader.is_some(),
        renewal: last_renewal.version,
        record: cluster.sync.version,
    });
    let version = cluster.epoch.version;
    let above = view.memory.epoch_version.filter(|_| version.is_none());
    Action::Write(Write::TakeLeadership { version, epoch: Epoch(newest.0 + unseen).next(), initialize, lapsed, above })
}
