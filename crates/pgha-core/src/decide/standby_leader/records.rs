//! The znodes that a standby leader keeps up to date.

use std::collections::BTreeSet;

use super::handover;
use crate::{
    decide::{
        action::{Action, Write},
        site::{record, source},
        view::{SOON, Verdict, View},
    },
    diagnostics::reason::Reason,
    observation::{Cluster, Postgres},
    wire::{Initialize, Mode, SyncRecord},
};

/// The next write, if one is due. The mode comes first: a cluster that is initialized without it has a primary.
pub(super) fn update(view: &View<'_>, cluster: &Cluster, version: i32) -> Option<Verdict> {
    let alone = SyncRecord::claimed_by(view.me());
    let (reason, write) = if let Some(record) = record::outdated(view, cluster) {
        (Reason::RecordingSite, Write::WriteSite { record })
    } else if adopts_history(view, cluster) {
        (Reason::RecordingHistory, Write::AdoptHistory { version })
    } else if cluster.settings().is_synchronous() && *cluster.sync != alone {
        // A member that does not know the mode must not be eligible for promotion.
        (Reason::ClaimingSync, Write::WriteSync { version, sync: cluster.sync.version, record: alone })
    } else if !cluster.failsafe.members.is_empty() || cluster.failsafe.unreadable {
        (
            Reason::RecordingFailsafe,
            Write::WriteFailsafe { version, failsafe: cluster.failsafe.version, members: BTreeSet::new() },
        )
    } else {
        let Postgres::Running(running) = &view.obs.postgres else { return None };
        let is_recorded = matches!(cluster.initialize, Initialize::Done(_))
            && cluster.config.is_some()
            && cluster.config.version.is_some();
        // A data directory that was here before may belong to any cluster.
        if is_recorded || view.memory.known.is_none() && record::other_site(view, cluster).is_err() {
            return None;
        }
        (Reason::RecordingCluster, Write::RecordCluster { version, system_id: running.system_id })
    };
    Some(Verdict { reason, actions: vec![Action::Write(write)], wake: SOON })
}

fn adopts_history(view: &View<'_>, cluster: &Cluster) -> bool {
    let (Ok(primary), Some(site)) = (source::offered(view, cluster), cluster.site.as_ref()) else { return false };
    let knows_end = match view.obs.postgres.standby() {
        Some(standby) => standby.complete,
        None => cluster.status.timeline.is_some() || has_no_end(view, cluster),
    };
    let is_harmless = || knows_end && source::divergence(view, cluster, primary).is_none();
    site.mode == Mode::Standby && (site.rejoin || source::accepted(view, cluster).is_none() && is_harmless())
}

/// Whether this member's data cannot start without the source, and no other member can tell where this site's WAL ends.
fn has_no_end(view: &View<'_>, cluster: &Cluster) -> bool {
    let needs_source = matches!(view.obs.postgres, Postgres::NoData | Postgres::Unusable(_))
        || view.obs.data_dir_history.rewind_unfinished;
    needs_source && handover::successors(view, cluster).next().is_none()
}
