//! Tests of the choice of synchronous standbys across zones.

use super::*;
use crate::types::name::ZoneName;

const MODES: [SynchronousMode; 2] = [SynchronousMode::On, SynchronousMode::Quorum];
const TICK: Millis = Millis(250);

/// A primary in zone `a` whose decisions take effect. The first letter of a standby's name is its zone.
struct Zoned {
    settings: Settings,
    memory: Memory,
    cluster: Cluster,
    obs: Observation,
    /// This standby confirms nothing.
    stalled: Option<&'static str>,
    /// This standby makes progress, far behind the others.
    lagging: Option<&'static str>,
}

impl Zoned {
    fn new(synchronous_mode: SynchronousMode, synchronous_node_count: usize, standbys: &[&str]) -> Self {
        let mut all = cluster(Some("me"));
        all.config = configured(ClusterSettings { synchronous_mode, synchronous_node_count, ..all.settings().clone() });
        all.members.remove(&name("peer"));
        all.sync.standbys.clear();
        let mut zoned = Self {
            settings: Settings { zone: ZoneName::try_from("a").ok(), ..settings() },
            memory: Memory::default(),
            obs: observe(all.clone(), primary()),
            cluster: all,
            stalled: None,
            lagging: None,
        };
        for standby in standbys {
            zoned.member(standby);
        }
        zoned.run(5);
        zoned
    }

    /// Adds the standby if it is absent.
    fn member(&mut self, standby: &str) -> &mut Member {
        let (zone, stream) = (ZoneName::try_from(&standby[..1]).ok(), Some(stream(standby)));
        self.cluster.members.entry(name(standby)).or_insert(Member {
            is_running: true,
            zone,
            stream,
            ..Member::default()
        })
    }

    fn tick(&mut self) -> Reason {
        self.obs.now = self.obs.now + TICK;
        self.obs.lease = Some(lease().renewed(self.obs.now, &self.settings.timing));
        self.obs.dcs = observe(self.cluster.clone(), primary()).dcs;
        let server = server_of(&mut self.obs);
        server.flushed = Lsn(server.flushed.0.max(1 << 30) + 1);
        let (flushed, names) = (server.flushed.0, StandbyNames::parse(&server.sync_names));
        let sender = |standby: &str| {
            let at = if self.lagging == Some(standby) { flushed - (1 << 29) } else { flushed };
            let at = Lsn(if self.stalled == Some(standby) { 1 << 30 } else { at });
            let named = match &names {
                StandbyNames::Of(method, _, streams) if streams.contains(&stream(standby)) => Some(*method),
                _ => None,
            };
            Sender { name: stream(standby).to_string(), streaming: true, named, flushed: at, ..Sender::default() }
        };
        server.senders =
            self.cluster.members.keys().map(NodeName::as_str).filter(|it| *it != "me").map(sender).collect();
        let decision = decide(&self.settings, &self.memory, &self.obs);
        for action in decision.actions {
            match action {
                Action::SetSyncNames(names) => server_of(&mut self.obs).sync_names = names,
                Action::Write(Write::WriteSync { record, .. }) => {
                    *self.cluster.sync = record;
                    self.cluster.sync.version = self.cluster.sync.version.map(|version| version + 1);
                }
                _ => {}
            }
        }
        self.memory = decision.memory;
        decision.reason
    }

    /// The standbys in `sync` after this time. While those listed are present, one can always take over.
    fn run(&mut self, seconds: u64) -> String {
        for _ in 0..seconds * 1000 / TICK.0 {
            let had_candidate = self.cluster.sync.standbys.iter().any(|it| self.cluster.members.contains_key(it));
            let reason = self.tick();
            assert!(!had_candidate || self.cluster.sync.standbys.len() > self.cluster.sync.quorum, "{reason}");
        }
        self.cluster.sync.standbys.iter().map(NodeName::as_str).collect::<Vec<_>>().join(" ")
    }

    fn warns(&self) -> bool {
        let found = crate::diagnostics::finding::findings(&self.settings, &self.memory, &self.obs);
        found.iter().any(|it| it.code() == "commits_in_one_zone")
    }
}

fn server_of(obs: &mut Observation) -> &mut Primary {
    let Postgres::Running(running) = &mut obs.postgres else { panic!("it runs") };
    let Role::Primary(primary) = &mut running.role else { panic!("a primary") };
    primary
}

#[test]
fn the_other_zones_have_every_commit_and_enough_votes() {
    let all = ["a1", "a2", "a3", "b1", "b2", "c1"];
    for mode in MODES {
        for count in 1..=4 {
            for standbys in [&all[..], &all[..4], &all[2..4], &all[2..], &all[3..]] {
                let mut zoned = Zoned::new(mode, count, standbys);
                let (listed, sync) = (zoned.run(1), &zoned.cluster.sync);
                let case = format!("{mode:?}, {count} of {standbys:?}: {listed}");
                assert!(listed.matches(['b', 'c']).count() > sync.quorum, "{case}");
                assert_eq!(sync.standbys.len() - sync.quorum, count.min(standbys.len()), "{case}");
            }
        }
    }
}

#[test]
fn priorities_choose_among_the_other_zones_and_fill_the_remaining_places() {
    for (count, expected) in [(1, "c1"), (2, "a1 c1")] {
        let mut zoned = Zoned::new(SynchronousMode::On, count, &["a1", "b1", "c1"]);
        zoned.member("a1").failover_priority = 3;
        zoned.member("c1").failover_priority = 2;
        assert_eq!(zoned.run(8), expected);
    }
}

#[test]
fn the_primarys_zone_stands_in_with_a_finding_until_another_has_caught_up() {
    for mode in MODES {
        let mut zoned = Zoned::new(mode, 1, &["a1", "b1"]);
        zoned.cluster.members.remove(&name("b1"));
        assert_eq!(zoned.run(5), "a1");
        assert!(!zoned.warns());
        zoned.member("b1");
        zoned.lagging = Some("b1");
        assert!(zoned.run(35).contains("a1") && zoned.warns(), "{mode:?}");
        zoned.lagging = None;
        assert_eq!(zoned.run(25), "b1");
        assert!(!zoned.warns());
        zoned.lagging = Some("b1");
        assert_eq!(zoned.run(5), "b1", "a burst of WAL is no reason to leave the other zone");
    }
}

#[test]
fn a_fault_that_comes_and_goes_moves_the_role_once() {
    let faults: [fn(&mut Zoned, bool); 2] =
        [|zoned, on| zoned.stalled = on.then_some("b1"), |zoned, on| zoned.member("b1").can_lead = !on];
    for mode in MODES {
        for fault in faults {
            let mut zoned = Zoned::new(mode, 1, &["a1", "b1"]);
            for on in [true, false, true, false] {
                fault(&mut zoned, on);
                assert!(zoned.run(8).contains("a1"), "{mode:?}, {on}");
            }
            assert_eq!(zoned.run(15), "b1");
        }
    }
}

#[test]
fn a_refused_switchover_within_the_zone_names_the_zone() {
    let mut zoned = Zoned::new(SynchronousMode::On, 1, &["a1", "b1"]);
    zoned.cluster.failover = asks(Some("me"), Some("a1"), 1);
    let reason = zoned.tick().to_string();
    assert!(reason.contains("a1 is not a synchronous standby: it shares zone a with the primary"), "{reason}");
}
