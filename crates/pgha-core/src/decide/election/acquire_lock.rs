//! Builds the ZooKeeper write that takes the leader lock.

use super::memory::is_free;
use crate::decide::action::{Action, ExpiredLease, Write};
use crate::decide::view::View;
use crate::observation::Cluster;
use crate::types::name::Epoch;
use crate::wire::Initialize;

/// The most epochs that are assumed to have begun unseen by the members that are present.
const MAX_UNSEEN_EPOCHS: u64 = 8;

/// With `initialize`, the write also starts a bootstrap.
pub(in crate::decide) fn acquire_lock(view: &View<'_>, cluster: &Cluster, initialize: bool) -> Action {
    // Epochs keep increasing even if `pgha/epoch` was deleted.
    let served = view.obs.data_dir_history.last_leader_epoch;
    let known = view.memory.known.as_ref().map(|known| known.epoch);
    let others = cluster.members.values().map(|member| member.epoch).max().flatten();
    let newest = served.max(known).max(others).unwrap_or_default().max(cluster.epoch.epoch);
    // An absent member may have seen a later epoch than any present one.
    let unseen =
        if known.is_some() && !matches!(cluster.initialize, Initialize::Done(_)) { MAX_UNSEEN_EPOCHS } else { 0 };
    // This applies only if the previous leader did not release the lock.
    let last_renewal = view.obs.last_renewal.filter(|_| !is_free(view.me(), cluster));
    let lapsed = last_renewal.map(|last_renewal| ExpiredLease {
        held: cluster.leader.is_some(),
        renewal: last_renewal.version,
        record: cluster.sync.version,
    });
    let version = cluster.epoch.version;
    let above = view.memory.epoch_version.filter(|_| version.is_none());
    Action::Write(Write::TakeLeadership { version, epoch: Epoch(newest.0 + unseen).next(), initialize, lapsed, above })
}
