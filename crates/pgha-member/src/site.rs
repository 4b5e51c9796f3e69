//! The ZooKeeper transactions of a standby cluster, and those that change a cluster's mode.

use std::collections::BTreeSet;

use pgha_core::{
    observation::{Cluster, Observation, Postgres},
    types::{
        lsn::{Lsn, Timeline},
        name::{Epoch, NodeName, SlotName},
    },
    wire::{SiteRecord, SiteRequest, Status, SyncRecord, Znode},
};

use crate::{
    decode::Documents,
    leadership,
    records::{self, Begun},
    transaction::{Step, Transaction},
};

/// The new record and its transaction for an operator's request, or why it is refused.
pub fn request(request: SiteRequest, epoch: Epoch, documents: &Documents) -> Result<(SiteRecord, Transaction), String> {
    let current = documents.site.as_ref().ok_or("this cluster has no other site")?;
    let record = current.apply(request, epoch)?;
    // A new version would make a repeated request count as another one.
    let step = match documents.site.version {
        Some(version) if record == *current && !documents.site.unreadable => {
            Step::Check { znode: Znode::Site, version }
        }
        _ => put(&record, documents),
    };
    Ok((record, Transaction::of([step])))
}

pub(crate) fn put(record: &SiteRecord, documents: &Documents) -> Step {
    Step::put(Znode::Site, record.render(), documents.site.version)
}

/// The release changes the epoch's version, so no member that has read the old mode can get a lease.
pub(crate) fn demotion(
    me: &NodeName,
    version: i32,
    record: &SiteRecord,
    cluster: &Cluster,
    documents: &Documents,
) -> Transaction {
    let mut transaction = leadership::release(me, version, cluster.epoch.epoch);
    transaction.steps.push(put(record, documents));
    transaction
}

/// It is a renewal, so a member that has read the old mode cannot evict this leader by the rules of a standby cluster.
pub(crate) fn promotion(
    me: &NodeName,
    version: i32,
    record: &SiteRecord,
    reserved: Timeline,
    cluster: &Cluster,
    documents: &Documents,
) -> Transaction {
    let mut transaction = leadership::renewal(version, &documents.status, cluster, documents);
    // If the reservations are lost, this includes their margin.
    let reserved = Timeline(cluster.history.next_timeline(reserved).0.saturating_sub(1));
    transaction.steps.extend([put(record, documents), records::reserve(reserved, cluster, documents)]);
    if cluster.settings().is_synchronous() {
        let sync = SyncRecord::claimed_by(me);
        transaction.steps.push(Step::put(Znode::Sync, sync.render(), documents.sync.version));
    }
    transaction
}

/// Records the history of the source's primary, and clears the operator's consent to a rewind.
pub(crate) fn adoption(
    version: i32,
    reserved: Option<Timeline>,
    observation: &Observation,
    cluster: &Cluster,
    documents: &Documents,
) -> Option<Transaction> {
    let source = observation.other_site.as_ref()?.report.primary.as_ref()?;
    let begun = Begun {
        timeline: source.timeline,
        history: source.history.clone(),
        reserved: reserved.max(Some(source.timeline)),
        by: None,
        now: observation.wall_clock,
    };
    let mut transaction = records::history(version, begun, cluster, documents);
    transaction.steps.push(put(&SiteRecord { rejoin: false, ..documents.site.as_ref()?.clone() }, documents));
    Some(transaction)
}

/// `status` as a standby leader renews it: its own position and physical slots, and the source's logical slots.
pub(crate) fn status(retain: &BTreeSet<SlotName>, observation: &Observation, cluster: &Cluster) -> Status {
    let mut status = Status {
        retain_slots: retain.clone(),
        failover_slots: BTreeSet::new(),
        unarchived: None,
        ..Status::clone(&cluster.status)
    };
    let (Postgres::Running(running), Some(standby)) = (&observation.postgres, observation.postgres.standby()) else {
        return status;
    };
    let report =
        observation.other_site.as_ref().map(|it| &it.report).filter(|it| it.system_id == Some(running.system_id));
    let source = report.and_then(|it| it.primary.as_ref()).filter(|it| it.timeline == running.timeline);
    let is_declared = |slot: &SlotName| cluster.settings().logical_slots().any(|it| it == slot);
    let logical = source.into_iter().flat_map(|it| &it.logical_slots).filter(|(name, _)| cluster.may_keep(name));
    let physical = standby.slots.physical.iter().map(|(name, slot)| (name, &slot.position));
    status.slots = physical
        .chain(logical.clone())
        .filter(|(_, at)| **at != Lsn::INVALID)
        .map(|(name, at)| (name.clone(), standby.position().min(*at)))
        .collect();
    // A promotion must not create a slot again that has existed at the source.
    status.logical_slots.retain(|name, _| cluster.config.is_none() || is_declared(name));
    if source.is_some() {
        status.undeclared_slots.clear();
    }
    for (name, _) in logical {
        let recorded = if is_declared(name) { &mut status.logical_slots } else { &mut status.undeclared_slots };
        recorded.insert(name.clone(), None);
    }
    // A former standby leader may have more WAL, which a rewind would discard too.
    let known = if status.timeline == Some(running.timeline) { status.optime } else { Lsn::INVALID };
    (status.optime, status.timeline) = (standby.position().max(known), Some(running.timeline));
    status
}
