//! The ZooKeeper transactions of a restore: its progress, and the one that makes the restored timeline the cluster's.

use std::collections::BTreeMap;

use pgha_core::observation::Cluster;
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::wire::{RestorePhase, RestoreRecord, Status, SyncRecord, Znode};

use crate::decode::Documents;
use crate::records::{self, Begun};
use crate::transaction::{Step, Transaction};

/// Replaces version `seen` of the record. The member with the copy need not be the leader, so the epoch is not checked.
pub(crate) fn update(
    seen: i32,
    record: &RestoreRecord,
    reserve: Option<Timeline>,
    cluster: &Cluster,
    documents: &Documents,
) -> Transaction {
    let mut steps = vec![Step::put(Znode::Restore, record.render(), Some(seen))];
    steps.extend(reserve.map(|timeline| records::reserve(timeline, cluster, documents)));
    Transaction::of(steps)
}

/// The point of no return. Everything that elections depend on changes at once: the history, the synchronous standbys, and the WAL
/// positions, of which `end` is the copy's.
pub(crate) fn completion(
    version: i32,
    begun: Begun<'_>,
    end: Lsn,
    cluster: &Cluster,
    documents: &Documents,
) -> Option<Transaction> {
    let record = documents.restore.as_ref()?;
    let record = RestoreRecord { restored: Some(begun.timeline), ..record.in_phase(RestorePhase::Done) };
    let sync = SyncRecord { leader: begun.by.cloned(), ..SyncRecord::default() };
    let mut transaction = records::history(version, begun, cluster, documents);
    transaction.steps.push(Step::put(Znode::Restore, record.render(), documents.restore.version));
    if cluster.settings().is_synchronous() {
        transaction.steps.push(Step::put(Znode::Sync, sync.render(), documents.sync.version));
    }
    if documents.status.version.is_some() {
        // Logical slots stay listed, so that they are not created again: their consumers are ahead of the restored data.
        let status = Status {
            optime: end,
            slots: BTreeMap::new(),
            timeline: None,
            unarchived: None,
            ..Status::clone(&documents.status)
        };
        transaction.steps.push(Step::Set { znode: Znode::Status, data: status.render().into(), version: None });
    }
    Some(transaction)
}
