//! The ZooKeeper transactions that acquire, renew and release the leader lock.
//!
//! Every change of `leader` increments `pgha/epoch` in the same transaction, and every write of a leader checks that
//! znode's version. A leader that has lost the lock therefore cannot change anything.

use std::collections::BTreeSet;

use pgha_core::decide::action::ExpiredLease;
use pgha_core::observation::{Cluster, Role, Running};
use pgha_core::types::lsn::Lsn;
use pgha_core::types::name::{Epoch, NodeName, SlotName};
use pgha_core::wire::{EpochRecord, Status, Znode};

use crate::decode::Documents;
use crate::transaction::{Proof, Step, Transaction};

/// A limit on the steps that raise the epoch's version, so that they fit into one request. It is far above any
/// realistic number of leader changes.
const MANY: i32 = 5000;

/// Acquires the leader lock, which is free or whose holder's lease has expired.
///
/// `version` is the observed version of `pgha/epoch`; see
/// [`Write::TakeLeadership`](pgha_core::decide::action::Write::TakeLeadership).
pub fn take(
    me: &NodeName,
    version: Option<i32>,
    epoch: Epoch,
    initialize: bool,
    lapsed: Option<ExpiredLease>,
    above: Option<i32>,
) -> Transaction {
    let mut steps = raise(me, epoch, version, above);
    if let Some(ExpiredLease { held, renewal, record }) = lapsed {
        steps.extend(record.map(|version| Step::Check { znode: Znode::Sync, version }));
        steps.push(match renewal {
            Some(version) => Step::Check { znode: Znode::Status, version },
            None => Step::create(Znode::Status, Status::default().render()),
        });
        if held {
            steps.push(Step::Delete { znode: Znode::Leader });
        }
    }
    steps.push(lead(me));
    if initialize {
        steps.push(Step::create(Znode::Initialize, *b""));
    }
    Transaction { steps, proves: Proof::Began(epoch) }
}

/// Moves the leader lock from an earlier session of the same member to this one.
pub fn reown(me: &NodeName, version: Option<i32>, epoch: Epoch, above: Option<i32>) -> Transaction {
    let mut steps = raise(me, epoch, version, above);
    steps.extend([Step::Delete { znode: Znode::Leader }, lead(me)]);
    Transaction { steps, proves: Proof::Began(epoch) }
}

/// Renews the lease, and publishes the primary's WAL and slot positions. A leader that is not a primary repeats the previous ones.
///
/// The znode `leader` needs no check, because every observation compares its owner.
pub fn renew(
    me: &NodeName,
    version: i32,
    retain: &BTreeSet<SlotName>,
    cluster: &Cluster,
    documents: &Documents,
    postgres: Option<&Running>,
) -> Transaction {
    let mut status = Status::clone(&documents.status);
    if let Some(Running { timeline, role: Role::Primary(primary), .. }) = postgres {
        let own = (me.slot(), primary.flushed);
        let senders =
            primary.senders.iter().filter_map(|sender| Some((cluster.standby_at(sender)?.slot(), sender.flushed)));
        let slots = &primary.slots;
        status.undeclared_slots = cluster.undeclared_slots(*timeline, slots);
        let kept = cluster.permanent_slots().into_keys().chain(status.undeclared_slots.keys());
        let kept = kept.filter_map(|name| {
            let slot = slots.physical.get(name).or_else(|| slots.logical.get(name))?;
            // A logical slot that is being created has no position yet.
            (slot.position != Lsn::INVALID && !slot.invalidated).then(|| (name.clone(), slot.position))
        });
        status.optime = primary.flushed;
        status.slots = cluster.positions_from(*timeline, senders.chain([own]).chain(kept));
        status.logical_slots = cluster.established_slots(*timeline, slots);
        status.failover_slots = slots.failover().cloned().collect();
        status.unarchived = primary.unarchived;
        status.timeline = Some(*timeline);
    }
    status.retain_slots.clone_from(retain);
    renewal(version, &status, cluster, documents)
}

/// The write of `status` that renews the lease.
pub(crate) fn renewal(version: i32, status: &Status, cluster: &Cluster, documents: &Documents) -> Transaction {
    let data = status.render();
    let write = if documents.status.version.is_some() {
        // No version is needed, because the transaction checks the epoch.
        Step::Set { znode: Znode::Status, data: data.into(), version: None }
    } else {
        Step::create(Znode::Status, data)
    };
    let steps = vec![Step::Check { znode: Znode::Epoch, version }, write];
    Transaction { steps, proves: Proof::Renewed(cluster.epoch.epoch) }
}

/// Lowers this member's confirmed position in `status` to its actual one, after an operator has forced its promotion
/// and so discarded the rest. Otherwise the higher position would make it ineligible if it lost the lock before its
/// first renewal as a primary.
pub fn given_up(me: &NodeName, cluster: &Cluster, documents: &Documents, postgres: Option<&Running>) -> Option<Step> {
    let Some(Running { role: Role::Standby(standby), .. }) = postgres else { return None };
    let position = standby.position();
    cluster.confirmed_by(me).filter(|confirmed| *confirmed > position)?;
    let mut status = Status::clone(&documents.status);
    status.slots.insert(me.slot(), position);
    Some(Step::Set { znode: Znode::Status, data: status.render().into(), version: None })
}

/// Releases the leader lock, so that no candidate has to wait for the lease to expire.
pub fn release(me: &NodeName, version: i32, epoch: Epoch) -> Transaction {
    Transaction::of([
        Step::put(Znode::Epoch, record(me, epoch, true), Some(version)),
        Step::Delete { znode: Znode::Leader },
    ])
}

fn lead(me: &NodeName) -> Step {
    Step::create_ephemeral(Znode::Leader, me.as_str().as_bytes())
}

fn record(me: &NodeName, epoch: Epoch, released: bool) -> Vec<u8> {
    EpochRecord { epoch, leader: Some(me.clone()), released }.render()
}

/// Updates `pgha/epoch`, or creates it with a version greater than `above`.
fn raise(me: &NodeName, epoch: Epoch, seen: Option<i32>, above: Option<i32>) -> Vec<Step> {
    let data = record(me, epoch, false);
    let mut steps = vec![Step::put(Znode::Epoch, &*data, seen)];
    if let (None, Some(above)) = (seen, above) {
        // A new znode has version 0, and each write increments it.
        let again = Step::Set { znode: Znode::Epoch, data: data.into(), version: None };
        steps.extend((0..=above.min(MANY)).map(|_| again.clone()));
    }
    steps
}
