//! Tests of which of two standbys with the same WAL is promoted.

use super::*;

/// The primary has handed over. `third` is another standby with this priority; both are eligible.
fn vacant(mode: SynchronousMode, priority: u32) -> Cluster {
    let mut all = cluster(None);
    all.config = configured(ClusterSettings { synchronous_mode: mode, ..ClusterSettings::default() });
    let third = all.members.remove(&name("peer")).unwrap();
    all.members.insert(name("third"), Member { failover_priority: priority, ..third });
    all.sync.standbys.insert(name("third"));
    all
}

/// `third` has answered with the position that it saw so long before the vacancy.
fn answered(cluster: Cluster, position: u64, ago: u64) -> Observation {
    let answer = PeerPosition { looked: NOW - Millis(ago), ..peer_at(position) };
    let peers = PeerAnswers { asked: NOW, positions: [(name("third"), answer)].into(), ..PeerAnswers::default() };
    Observation { peers: Some(peers), ..observe(cluster, standby()) }
}

#[test]
fn an_outdated_answer_of_a_preferred_standby_is_requested_again() {
    for mode in [SynchronousMode::Off, SynchronousMode::On, SynchronousMode::Quorum] {
        let obs = answered(vacant(mode, 2), 900, 300);
        let first = decided(&obs);
        assert_eq!((first.reason.code(), &first.actions[..]), ("asking_peers", &[][..]));
        let again = decide(&settings(), &first.memory, &Observation { now: NOW + first.wake, ..obs });
        assert_eq!(again.actions, [Action::AskPeers([name("third")].into())]);
        assert_eq!(said(&answered(vacant(mode, 2), 1000, 0))[0], "peer_preferred");
        assert_eq!(said(&answered(vacant(mode, 2), 900, 0))[0], "taking_leadership", "it is behind");
        assert_eq!(said(&answered(vacant(mode, 2), 900, 3000))[0], "taking_leadership", "its agent hangs");
        assert_eq!(said(&answered(vacant(mode, 1), 900, 300))[0], "taking_leadership", "equal priorities");
    }
}

#[test]
fn the_candidate_of_a_switchover_yields_to_no_priority() {
    let all = Cluster { failover: asks(Some("peer"), Some("me"), 4), ..vacant(SynchronousMode::Off, 2) };
    assert_eq!(said(&answered(all, 1000, 0))[0], "taking_leadership");
}

#[test]
fn in_a_handover_a_replay_backlog_counts_before_the_priority() {
    for (behind, priority, code) in [("third", 2, "taking_leadership"), ("me", 1, "peer_preferred")] {
        let mut all = vacant(SynchronousMode::Off, priority);
        all.members.get_mut(&name(behind)).unwrap().replay_behind = true;
        assert_eq!(said(&answered(all, 1000, 0))[0], code);
    }
}

#[test]
fn slot_copies_count_only_if_both_agents_publish_them() {
    let cdc = SlotName::parse("cdc").unwrap();
    let kind = PermanentSlot::Logical { database: "app".to_owned(), plugin: "pgoutput".to_owned() };
    for (theirs, code) in [(Some([cdc.clone()].into()), "peer_preferred"), (None, "taking_leadership")] {
        let mut all = vacant(SynchronousMode::Off, 1);
        all.config =
            configured(ClusterSettings { slots: [(cdc.clone(), kind.clone())].into(), ..all.settings().clone() });
        all.status.slots.insert(cdc.clone(), Lsn(900));
        all.members.get_mut(&name("me")).unwrap().logical_slots = Some([].into());
        all.members.get_mut(&name("third")).unwrap().logical_slots = theirs;
        assert_eq!(said(&answered(all, 1000, 0))[0], code);
    }
}
