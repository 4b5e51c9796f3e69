//! Findings about too few connections, WAL senders or replication slots.

use std::collections::BTreeSet;

use super::join::join_names;
use super::table::Finding;
use crate::observation::{Capacity, Cluster, Observation, Primary, Standby};
use crate::postgres::capacity::{self, OutOfCapacity};
use crate::types::name::{NodeName, SlotName};

/// Replication slots and WAL senders that a primary has run out of, or soon will.
pub(super) fn exhausted(me: &NodeName, cluster: &Cluster, primary: &Primary, has: &Capacity) -> Vec<Finding> {
    let without = OutOfCapacity::of(me, cluster, primary, has);
    let mut found = Vec::new();
    if !without.slot.is_empty() {
        let (members, unused) = (join_names(&without.slot), join_names(capacity::unused(cluster, &primary.slots)));
        found.push(Finding::SlotsTaken { places: has.slots, members, unused });
    }
    if !without.sender.is_empty() {
        found.push(Finding::WalsendersTaken { places: has.senders, members: join_names(&without.sender) });
    }
    let undeclared: BTreeSet<&SlotName> = capacity::undeclared(cluster, &primary.slots).collect();
    let left = has.slots.saturating_sub(u32::try_from(undeclared.len()).unwrap_or(u32::MAX));
    let needed = capacity::slots_of_members(cluster);
    if left < needed && !undeclared.is_empty() {
        found.push(Finding::SlotsCrowded { slots: join_names(undeclared), left, needed });
    }
    found
}

/// The leader has reported that it has no free WAL sender, slot or connection for this standby.
pub(super) fn upstream_exhausted(cluster: &Cluster, observation: &Observation, standby: &Standby) -> Option<Finding> {
    let leader = cluster.leader.as_ref().map(|leader| &leader.name).filter(|_| !standby.streaming)?;
    let answer = observation.peers.as_ref()?.positions.get(leader)?;
    answer.no_place.then(|| Finding::NoPlace { leader: leader.clone().into() })
}

/// Limits that are too low for the members, even without other clients.
pub(super) fn too_low(cluster: &Cluster, has: &Capacity) -> impl Iterator<Item = Finding> {
    let needed = capacity::needed(cluster);
    let places = [
        ("max_wal_senders", has.senders, needed),
        ("max_replication_slots", has.slots, needed),
        ("superuser_reserved_connections", has.reserved, capacity::RESERVED),
    ];
    let short = places.into_iter().filter(|(_, value, needed)| value < needed);
    short.map(|(setting, value, needed)| Finding::PlacesShort { setting, value, needed })
}
