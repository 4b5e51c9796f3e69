//! Places that members need on a server: connections, walsenders and slots. How many there are, how many are needed, and which
//! member has none.

use std::collections::BTreeSet;

use crate::decide::streaming_from;
use crate::observation::{Cluster, Member, Places, Primary, Slot, Slots};
use crate::types::name::{NodeName, SlotName};

/// Places for walsenders and slots, however small a cluster is: more members can come without a restart.
pub const LEAST: u32 = 10;

/// Of these only a superuser takes the last: the agent's session, and those of two jobs.
pub const RESERVED: u32 = 3;

/// `pg_basebackup` streams its WAL beside the data.
const OF_A_COPY: u32 = 2;

/// The agent's session is a walsender where clients have taken all other places.
const OF_THE_AGENT: u32 = 1;

fn count(of: usize) -> u32 {
    u32::try_from(of).unwrap_or(u32::MAX)
}

/// Slots of members, here or away, and those that are there whoever leads.
fn known_slots(cluster: &Cluster) -> BTreeSet<SlotName> {
    let members = cluster.members.keys().map(NodeName::slot).chain(cluster.status.retain_slots.iter().cloned());
    members.chain(cluster.permanent_slots().into_keys().cloned()).collect()
}

/// Slots for the members and one more, and those that are there whoever leads.
pub fn slots_of_members(cluster: &Cluster) -> u32 {
    count(known_slots(cluster).len()).saturating_add(1)
}

/// How many walsenders and slots the members need, with one member more, and a copy of it.
pub fn needed(cluster: &Cluster) -> u32 {
    slots_of_members(cluster).saturating_add(OF_A_COPY + OF_THE_AGENT)
}

/// Members that stream from the primary `me` and have no place there.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WithoutPlace {
    /// They have no slot, and all are taken.
    pub slot: BTreeSet<NodeName>,
    /// They run and no walsender serves them, and all are taken.
    pub sender: BTreeSet<NodeName>,
}

impl WithoutPlace {
    /// Whether that member is one of them.
    pub fn contains(&self, name: &NodeName) -> bool {
        self.slot.contains(name) || self.sender.contains(name)
    }

    /// Those of the primary `me`.
    pub fn of(me: &NodeName, cluster: &Cluster, primary: &Primary, places: &Places) -> Self {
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

/// Slots of a server that are no member's and not permanent.
pub fn strangers<'a>(cluster: &Cluster, slots: &'a Slots) -> impl Iterator<Item = &'a SlotName> {
    let known = known_slots(cluster);
    slots.physical.keys().chain(slots.logical.keys()).filter(move |slot| !known.contains(*slot))
}

/// Slots that no session uses, and that no member waits for: what an operator may drop.
pub fn unused<'a>(cluster: &'a Cluster, slots: &'a Slots) -> impl Iterator<Item = &'a SlotName> {
    let members: BTreeSet<SlotName> = cluster.members.keys().map(NodeName::slot).collect();
    let idle = |(name, slot): (&'a SlotName, &Slot)| (!slot.active).then_some(name);
    slots.physical.iter().chain(&slots.logical).filter_map(idle).filter(move |slot| !members.contains(*slot))
}
