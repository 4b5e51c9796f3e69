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

/// More changes than this do not fit into one request; nobody has seen as many leaderships.
const MANY: i32 = 5000;

/// The seat is free, or its holder has not renewed its lease in time: takes it.
///
/// `version` is that of `pgha/epoch`, as seen; see [`Action::Write(Write::TakeLeadership)`].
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

/// Puts this session in the place of an earlier one of the same member.
pub fn reown(me: &NodeName, version: Option<i32>, epoch: Epoch, above: Option<i32>) -> Transaction {
    let mut steps = raise(me, epoch, version, above);
    steps.extend([Step::Delete { znode: Znode::Leader }, lead(me)]);
    Transaction { steps, proves: Proof::Began(epoch) }
}

/// Renews the lease, with how far the leader is, and its slots are; while it is no primary, with what was said before.
///
/// The znode `leader` needs no check: its owner is compared at every look.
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
        let declared = cluster.permanent_slots().into_keys();
        let permanent = declared.filter_map(|name| {
            let slot = slots.physical.get(name).or_else(|| slots.logical.get(name))?;
            // A logical slot that is being made has none yet.
            (slot.position != Lsn::INVALID && !slot.invalidated).then(|| (name.clone(), slot.position))
        });
        status.optime = primary.flushed;
        status.slots = cluster.positions_from(*timeline, senders.chain([own]).chain(permanent));
        status.logical_slots = cluster.established_slots(*timeline, slots);
        status.failover_slots = slots.failover().cloned().collect();
        status.timeline = Some(*timeline);
    }
    status.retain_slots.clone_from(retain);
    renewal(version, &status, cluster, documents)
}

/// The write of `status` that renews the lease.
pub(crate) fn renewal(version: i32, status: &Status, cluster: &Cluster, documents: &Documents) -> Transaction {
    let data = status.render();
    let write = if documents.status.version.is_some() {
        // It does not matter who has changed it: the epoch is checked.
        Step::Set { znode: Znode::Status, data: data.into(), version: None }
    } else {
        Step::create(Znode::Status, data)
    };
    let steps = vec![Step::Check { znode: Znode::Epoch, version }, write];
    Transaction { steps, proves: Proof::Renewed(cluster.epoch.epoch) }
}

/// What `status` says from the promotion on of a member that has less than it had confirmed: an operator made it the leader, and has
/// given the rest up. It would keep the member from leading again, were that lost before it renews as a primary.
pub fn given_up(me: &NodeName, cluster: &Cluster, documents: &Documents, postgres: Option<&Running>) -> Option<Step> {
    let Some(Running { role: Role::Standby(standby), .. }) = postgres else { return None };
    let position = standby.position();
    cluster.confirmed_by(me).filter(|confirmed| *confirmed > position)?;
    let mut status = Status::clone(&documents.status);
    status.slots.insert(me.slot(), position);
    Some(Step::Set { znode: Znode::Status, data: status.render().into(), version: None })
}

/// Gives the leadership back: nobody need wait for the end of its lease.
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

/// Sets the record of the epoch, or creates it, with a version that is greater than `above`.
fn raise(me: &NodeName, epoch: Epoch, seen: Option<i32>, above: Option<i32>) -> Vec<Step> {
    let data = record(me, epoch, false);
    let mut steps = vec![Step::put(Znode::Epoch, &*data, seen)];
    if let (None, Some(above)) = (seen, above) {
        // It is created with version 0, and each change counts one.
        let again = Step::Set { znode: Znode::Epoch, data: data.into(), version: None };
        steps.extend((0..=above.min(MANY)).map(|_| again.clone()));
    }
    steps
}
