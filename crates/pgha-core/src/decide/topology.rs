//! The replication topology: each member's upstream in cascading replication, and the source for a clone.

use std::collections::BTreeSet;

use crate::observation::{Cluster, Member};
use crate::types::name::{NodeName, SlotName};

/// A member's upstream under `leader`; `None` if it replays only from the archive.
///
/// `replicatefrom` is ignored if that member is not running, or if the tags form a cycle.
pub(super) fn upstream<'a>(cluster: &'a Cluster, leader: &'a NodeName, member: &NodeName) -> Option<&'a NodeName> {
    cluster.members.get(member).map_or(Some(leader), |tags| source(cluster, leader, member, tags))
}

/// The upstream of a member with these tags.
fn source<'a>(cluster: &Cluster, leader: &'a NodeName, member: &NodeName, tags: &'a Member) -> Option<&'a NodeName> {
    let relay = tags.replicatefrom.as_ref().filter(|relay| relays(cluster, leader, member, relay));
    (!tags.nostream).then(|| relay.unwrap_or(leader))
}

/// Whether `relay` can forward the WAL of `leader` to `member`.
fn relays(cluster: &Cluster, leader: &NodeName, member: &NodeName, relay: &NodeName) -> bool {
    let mut seen = BTreeSet::from([member]);
    let mut at = relay;
    while at != leader {
        let Some(it) = cluster.members.get(at).filter(|it| it.is_running && !it.is_primary && !it.nostream) else {
            return false;
        };
        if !seen.insert(at) {
            return false;
        }
        at = it.replicatefrom.as_ref().unwrap_or(leader);
    }
    true
}

/// The members that stream from `from`.
pub(crate) fn streaming_from<'a>(
    cluster: &'a Cluster,
    leader: &NodeName,
    from: &NodeName,
) -> impl Iterator<Item = (&'a NodeName, &'a Member)> {
    let streams = move |(member, tags): &(&NodeName, &Member)| source(cluster, leader, member, tags) == Some(from);
    cluster.members.iter().filter(move |(member, _)| *member != from).filter(streams)
}

/// The slots of the members that stream from `from`.
pub(super) fn slots_of(cluster: &Cluster, leader: &NodeName, from: &NodeName) -> impl Iterator<Item = SlotName> {
    streaming_from(cluster, leader, from).map(|(member, _)| member.slot())
}

/// The source for a clone: a running standby tagged `clonefrom` on the leader's timeline, or else the leader.
pub(super) fn copy_source(cluster: &Cluster, leader: &NodeName, me: &NodeName) -> NodeName {
    let timeline = cluster.members.get(leader).and_then(|it| it.timeline);
    let offered = cluster.members.iter().find(|(name, member)| {
        *name != me && *name != leader && member.clonefrom && member.is_running && member.timeline == timeline
    });
    offered.map_or(leader, |(name, _)| name).clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::lsn::Timeline;

    fn name(text: &str) -> NodeName {
        NodeName::try_from(text).unwrap()
    }

    /// `a` leads; `b` and `c` stream from it, `d` from `c`, `e` and `f` from each other.
    fn cluster() -> Cluster {
        let member = |from: Option<&str>| Member {
            is_running: true,
            timeline: Some(Timeline(1)),
            replicatefrom: from.map(name),
            ..Member::default()
        };
        let mut members: std::collections::BTreeMap<_, _> =
            [("a", None), ("b", None), ("c", None), ("d", Some("c")), ("e", Some("f")), ("f", Some("e"))]
                .map(|(it, from)| (name(it), member(from)))
                .into();
        members.get_mut(&name("a")).unwrap().is_primary = true;
        Cluster { members, ..Cluster::default() }
    }

    fn slots(cluster: &Cluster, from: &str) -> Vec<String> {
        slots_of(cluster, &name("a"), &name(from)).map(|slot| slot.to_string()).collect()
    }

    #[test]
    fn members_stream_through_others_that_run() {
        let mut cluster = cluster();
        assert_eq!(upstream(&cluster, &name("a"), &name("d")), Some(&name("c")));
        assert_eq!(slots(&cluster, "a"), ["b", "c", "e", "f"]);
        assert_eq!(slots(&cluster, "c"), ["d"]);
        cluster.members.get_mut(&name("c")).unwrap().is_running = false;
        assert_eq!(upstream(&cluster, &name("a"), &name("d")), Some(&name("a")));
    }

    #[test]
    fn a_ring_falls_back_to_the_leader() {
        assert_eq!(upstream(&cluster(), &name("a"), &name("e")), Some(&name("a")));
        assert_eq!(upstream(&cluster(), &name("e"), &name("f")), Some(&name("e")));
    }

    #[test]
    fn who_lives_on_the_archive_needs_no_slot() {
        let mut cluster = cluster();
        cluster.members.get_mut(&name("c")).unwrap().nostream = true;
        assert_eq!(upstream(&cluster, &name("a"), &name("c")), None);
        assert_eq!(upstream(&cluster, &name("a"), &name("d")), Some(&name("a")));
    }

    #[test]
    fn copies_come_from_who_is_offered_for_it() {
        let mut cluster = cluster();
        assert_eq!(copy_source(&cluster, &name("a"), &name("b")), name("a"));
        cluster.members.get_mut(&name("c")).unwrap().clonefrom = true;
        assert_eq!(copy_source(&cluster, &name("a"), &name("b")), name("c"));
        assert_eq!(copy_source(&cluster, &name("a"), &name("c")), name("a"));
    }
}
