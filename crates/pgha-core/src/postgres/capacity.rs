//! How many connections, WAL senders and replication slots the members need, and which members lack one.

use std::collections::BTreeSet;

use crate::decide::streaming_from;
use crate::observation::{Capacity, Cluster, Member, Primary, Slot, Slots};
use crate::types::name::{NodeName, SlotName};

/// The minimum of `max_wal_senders` and `max_replication_slots`, so that a small cluster can grow without a restart.
pub const LEAST: u32 = 10;

/// The connections reserved for superusers: the agent's session, and those of two jobs.
pub const RESERVED: u32 = 3;

/// `pg_basebackup` streams WAL in addition to the data.
const SENDERS_PER_CLONE: u32 = 2;

/// The agent connects as a WAL sender if clients have used all other connections.
const SENDERS_FOR_AGENT: u32 = 1;

fn count(of: usize) -> u32 {
    u32::try_from(of).unwrap_or(u32::MAX)
}

/// The slots of present and absent members, and the permanent slots.
fn known_slots(cluster: &Cluster) -> BTreeSet<SlotName> {
    let members = cluster.members.keys().map(NodeName::slot).chain(cluster.status.retain_slots.iter().cloned());
    members.chain(cluster.permanent_slots().into_keys().cloned()).collect()
}

/// The number of slots for the members, one additional member, and the permanent slots.
pub fn slots_of_members(cluster: &Cluster) -> u32 {
    count(known_slots(cluster).len()).saturating_add(1)
}

/// How many WAL senders and slots the members need, including one additional member and its clone.
pub fn needed(cluster: &Cluster) -> u32 {
    slots_of_members(cluster).saturating_add(SENDERS_PER_CLONE + SENDERS_FOR_AGENT)
}

/// The members that should stream from a primary, but for which it has no slot or WAL sender.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OutOfCapacity {
    /// They have no slot, and none is free.
    pub slot: BTreeSet<NodeName>,
    /// They are running without a WAL sender, and none is free.
    pub sender: BTreeSet<NodeName>,
}

impl OutOfCapacity {
    /// Whether that member is one of them.
    pub fn contains(&self, name: &NodeName) -> bool {
        self.slot.contains(name) || self.sender.contains(name)
    }

    /// Determines them for the primary `me`.
    pub fn of(me: &NodeName, cluster: &Cluster, primary: &Primary, places: &Capacity) -> Self {
        let members = || streaming_from(cluster, me, me);
        let served = |member: &Member| {
            let stream = member.stream.as_ref();
            stream.is_some_and(|stream| primary.senders.iter().any(|sender| sender.name == stream.as_str()))
        };
        let named = |(name, _): (&NodeName, &Member)| name.clone();
        let slots_are_taken = places.free_slots() == 0;
        let senders_are_taken = count(primary.senders.len()) >= places.senders;
        Self {
            slot: (members().filter(|(name, _)| slots_are_taken && !primary.slots.has(&name.slot())))
                .map(named)
                .collect(),
            sender: (members().filter(|(_, member)| senders_are_taken && member.is_running && !served(member)))
                .map(named)
                .collect(),
        }
    }
}

/// The slots that neither belong to a member nor are permanent.
pub fn undeclared<'a>(cluster: &Cluster, slots: &'a Slots) -> impl Iterator<Item = &'a SlotName> {
    let known = known_slots(cluster);
    slots.physical.keys().chain(slots.logical.keys()).filter(move |slot| !known.contains(*slot))
}

/// Inactive slots that no present member needs, which an operator may drop.
pub fn unused<'a>(cluster: &'a Cluster, slots: &'a Slots) -> impl Iterator<Item = &'a SlotName> {
    let members: BTreeSet<SlotName> = cluster.members.keys().map(NodeName::slot).collect();
    let idle = |(name, slot): (&'a SlotName, &Slot)| (!slot.active).then_some(name);
    slots.physical.iter().chain(&slots.logical).filter_map(idle).filter(move |slot| !members.contains(*slot))
}
