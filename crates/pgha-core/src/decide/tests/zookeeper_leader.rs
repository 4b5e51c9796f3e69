//! When the primary restarts its host's ZooKeeper server to move ZooKeeper's leader.

use super::*;
use crate::decide::zookeeper_leader::{Attempts, MIN_INTERVAL, Placement, STABLE_FOR, Separation, Server, ServerRole};
use crate::lease::timing::Profile;
use crate::wire::UpgradePhase;

/// A primary whose loop runs once a second.
struct Run {
    settings: Settings,
    obs: Observation,
    reason: Reason,
    placement: Placement,
    /// The age of the latest renewal at the end of each iteration.
    renewal_age: Millis,
    rule: Separation,
}

impl Run {
    fn healthy() -> Self {
        Self {
            settings: settings(),
            obs: observe(cluster(Some("me")), primary()),
            reason: Reason::Leading,
            placement: Placement::Here,
            renewal_age: Millis(10),
            rule: Separation::default(),
        }
    }

    fn cluster(&mut self) -> &mut Cluster {
        let Dcs::Seen(cluster) = &mut self.obs.dcs else { panic!("ZooKeeper is reachable") };
        Arc::make_mut(cluster)
    }

    fn configure(&mut self, change: fn(&mut ClusterSettings)) {
        let mut settings = self.cluster().settings().clone();
        change(&mut settings);
        self.cluster().config = configured(settings);
    }

    /// The seconds at which it restarts the server.
    fn restarts(&mut self, seconds: u64) -> Vec<u64> {
        let restarts = |_: &u64| {
            let now = self.obs.now;
            let lease = Lease::taken(Epoch(1), now - self.renewal_age, &self.settings.timing);
            let step =
                self.rule.step_down(&self.settings, (&self.obs, &self.reason), (now, Some(lease)), self.placement);
            if let Some(step) = step {
                self.rule.attempted(step.attempts);
            }
            self.obs.now = now + Millis::from_secs(1);
            step.is_some()
        };
        (0..seconds).filter(restarts).collect()
    }
}

#[test]
fn a_stable_primary_restarts_the_server_and_backs_off_if_that_does_not_help() {
    let mut run = Run::healthy();
    assert_eq!(run.restarts(180), [5, 65]);
    assert_eq!(run.rule.finding(&run.obs), None);
    assert_eq!(run.restarts(60), [5]);
    assert_eq!(run.rule.finding(&run.obs).map(|it| it.code()), Some("zookeeper_leader_on_primary"));
    run.placement = Placement::Elsewhere;
    assert!(run.restarts(600).is_empty());
    assert_eq!(run.rule.finding(&run.obs), None);
    run.placement = Placement::Here;
    assert_eq!(run.restarts(100), [5, 65], "the backoff starts again");
}

#[test]
fn nothing_is_restarted_unless_the_cluster_is_healthy_and_idle() {
    type Obstacle = (&'static str, fn(&mut Run));
    let obstacles: [Obstacle; 13] = [
        ("switched off", |run| run.configure(|it| it.separate_zookeeper_leader = false)),
        ("paused", |run| run.configure(|it| it.pause = true)),
        ("a server is missing", |run| run.placement = Placement::Fragile),
        ("ZooKeeper is slow", |run| run.obs.ensemble.slowest = Millis(600)),
        ("the lease is too short", |run| run.settings.timing = Timing::of(Profile::Fast)),
        ("the renewal is not recent", |run| run.renewal_age = Millis(500)),
        ("no synchronous standby", |run| run.reason = Reason::LeadingAlone),
        ("a restart is requested", |run| run.obs.request = Some(Request::Restart)),
        ("a switchover is requested", |run| run.cluster().failover = asks(Some("me"), None, 1)),
        ("a standby does not stream", |run| run.obs.postgres = running(Role::Primary(Primary::default()))),
        ("a standby is down", |run| drop(run.cluster().members.insert(name("third"), Member::default()))),
        ("no other member", |run| run.cluster().members.clear()),
        ("a member is absent", |run| {
            run.cluster().status.retain_slots.insert(name("third").slot());
            let mut primary = run.obs.postgres.primary().unwrap().clone();
            primary.slots = slots(&[("peer", true), ("third", false)]);
            run.obs.postgres = running(Role::Primary(primary));
        }),
    ];
    for (what, obstruct) in obstacles {
        let mut run = Run::healthy();
        obstruct(&mut run);
        assert!(run.restarts(30).is_empty(), "{what}");
    }
}

#[test]
fn the_reserve_standby_of_a_released_upgrade_is_no_obstacle() {
    for (phase, expected) in
        [(UpgradePhase::Starting, &[][..]), (UpgradePhase::Released, &[5]), (UpgradePhase::Finished, &[])]
    {
        let (mut run, mut record) = (Run::healthy(), upgrade::record(name("me"), phase, true));
        record.plan.reserve = Some(name("third"));
        run.cluster().members.insert(name("third"), Member::default());
        run.cluster().upgrade = Document::new(Some(record), 1);
        assert_eq!(run.restarts(30), expected, "{phase}");
    }
}

#[test]
fn the_rate_limit_survives_a_restart_of_the_agent_and_a_promotion() {
    let mut run = Run::healthy();
    run.rule = Separation::resume(Some(Attempts { last: NOW, timeline: Timeline(1), count: 2 }));
    assert_eq!(run.restarts(130), [120]);
    let mut run = Run::healthy();
    run.rule = Separation::resume(Some(Attempts { last: NOW, timeline: Timeline(7), count: 5 }));
    assert_eq!(run.restarts(100), [MIN_INTERVAL.0 / 1000]);
}

#[test]
fn a_disturbance_restarts_the_wait() {
    let mut run = Run::healthy();
    assert!(run.restarts(4).is_empty());
    run.rule.postponed();
    assert_eq!(run.restarts(10), [STABLE_FOR.0 / 1000]);
}

#[test]
fn only_a_complete_ensemble_of_three_or_more_can_spare_its_leader() {
    use ServerRole::{Follower, Leader, Other};
    // The first server is the local one.
    let of = |roles: &[ServerRole]| {
        let servers = roles.iter().enumerate().map(|(place, role)| Server { role: *role, is_local: place == 0 });
        Placement::of(&servers.collect::<Vec<_>>())
    };
    assert_eq!(of(&[Leader, Follower, Follower]), Placement::Here);
    assert_eq!(of(&[Follower, Leader, Other]), Placement::Elsewhere);
    for roles in
        [&[Leader][..], &[Leader, Follower], &[Leader, Follower, Other], &[Leader, Leader, Follower], &[Other; 3]]
    {
        assert_eq!(of(roles), Placement::Fragile, "{roles:?}");
    }
}
