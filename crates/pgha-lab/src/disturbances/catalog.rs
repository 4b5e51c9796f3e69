//! The disturbances, and how each is injected and ended.

use std::{
    thread,
    time::{Duration, Instant},
};

use super::slow_fsync::SlowFsync;
use crate::{Direction, Error, Host, Result, Target, faults::ENSEMBLE, host::at_once, net};

const ZOOKEEPER: &str = "pgha-zookeeper";

/// One kind of disturbance.
#[derive(Debug)]
pub struct Disturbance {
    /// Its name on command lines.
    pub slug: &'static str,
    /// Its name in reports.
    pub name: &'static str,
    /// Whether the benchmark includes it by default.
    pub benchmarked: bool,
    /// What pgha must do with its default settings.
    pub expectation: Expectation,
    /// Disturbs the hosts for so long, and returns when the disturbance ended.
    pub(super) inject: fn(&Hosts, Duration) -> Result<Instant>,
}

/// What is required beyond keeping every acknowledged row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expectation {
    /// Nothing: the disturbance cannot be told from the loss of the primary.
    MayFailOver,
    /// No session ends, no role changes, and no PostgreSQL server restarts.
    SessionsSurvive,
    /// In addition, writes continue during the disturbance.
    WritesContinue,
}

/// The hosts by their roles before the disturbance.
pub(super) struct Hosts {
    /// The primary comes first.
    pub(super) databases: [Host; 3],
    /// `None` if the balancers are on the members.
    pub(super) balancer: Option<Host>,
    pub(super) agent: Target,
}

impl Hosts {
    fn standbys(&self) -> &[Host] {
        &self.databases[1..]
    }
}

/// The price of a fast failover.
pub const PRIMARY_PAUSED: Disturbance = Disturbance {
    slug: "primary-paused",
    name: "only the primary's host paused",
    benchmarked: true,
    expectation: Expectation::MayFailOver,
    inject: |hosts, length| paused(&hosts.databases[..1], length),
};

/// In the order in which they run.
pub static ALL: [Disturbance; 14] = [
    Disturbance {
        slug: "zookeeper-stalled",
        name: "all ZooKeeper servers stalled",
        benchmarked: true,
        expectation: Expectation::WritesContinue,
        inject: |hosts, length| stopped(&hosts.databases, &Target::unit(ZOOKEEPER), length),
    },
    Disturbance {
        slug: "zookeeper-killed",
        name: "all ZooKeeper servers killed",
        benchmarked: true,
        expectation: Expectation::WritesContinue,
        inject: |hosts, length| end(kill_zookeeper(hosts), length, || start_zookeeper(hosts)),
    },
    Disturbance {
        slug: "zookeeper-slow-fsync",
        name: "each fsync of two ZooKeeper servers takes 2.5 s",
        benchmarked: true,
        expectation: Expectation::WritesContinue,
        inject: |hosts, length| {
            let slow = SlowFsync::attach(hosts.standbys(), &Target::unit(ZOOKEEPER), Duration::from_millis(2500))?;
            end(Ok(()), length, || slow.detach())
        },
    },
    Disturbance {
        slug: "network-out",
        name: "network out between all hosts",
        benchmarked: true,
        expectation: Expectation::SessionsSurvive,
        inject: |_, length| packet_loss(100, length),
    },
    Disturbance {
        slug: "link-out",
        name: "link out between the primary and the asynchronous standby",
        benchmarked: false,
        expectation: Expectation::SessionsSurvive,
        inject: |Hosts { databases: [primary, _, other], .. }, length| {
            end(other.cut_partly(Direction::Both, &[primary.name()]), length, || other.heal())
        },
    },
    Disturbance {
        slug: "network-lossy",
        name: "30% packet loss between all hosts",
        benchmarked: false,
        expectation: Expectation::SessionsSurvive,
        inject: |_, length| packet_loss(30, length),
    },
    Disturbance {
        slug: "network-lossy-worst-case",
        name: "30% packet loss, which spares the standbys' ZooKeeper quorum and cuts the primary off from it",
        benchmarked: false,
        expectation: Expectation::SessionsSurvive,
        inject: |hosts, length| {
            let (primary, standbys) = (&hosts.databases[0], hosts.standbys().iter().map(Host::name));
            let begun = net::lose_between_hosts_except(30, &ENSEMBLE)
                .and_then(|()| primary.cut_ports(&standbys.collect::<Vec<_>>(), &ENSEMBLE));
            end(begun, length, || net::lose_between_hosts(0).and(primary.heal()))
        },
    },
    Disturbance {
        slug: "databases-paused",
        name: "all database hosts paused",
        benchmarked: true,
        expectation: Expectation::SessionsSurvive,
        inject: |hosts, length| paused(&hosts.databases, length),
    },
    Disturbance {
        slug: "databases-paused-network-out",
        name: "all database hosts paused, and their kernels unreachable",
        benchmarked: false,
        expectation: Expectation::SessionsSurvive,
        inject: |hosts, length| {
            let begun = net::lose_between_hosts(100).and_then(|()| at_once(&hosts.databases, Host::pause));
            end(begun, length, || net::lose_between_hosts(0).and(at_once(&hosts.databases, Host::resume)))
        },
    },
    Disturbance {
        slug: "standbys-paused",
        name: "both standbys' hosts paused",
        benchmarked: true,
        expectation: Expectation::SessionsSurvive,
        inject: |hosts, length| paused(hosts.standbys(), length),
    },
    Disturbance {
        slug: "balancer-paused",
        name: "the balancer's host paused",
        benchmarked: false,
        expectation: Expectation::SessionsSurvive,
        inject: |hosts, length| match &hosts.balancer {
            Some(balancer) => paused(std::slice::from_ref(balancer), length),
            None => Err(Error::State("this cluster has no balancer on a host of its own".to_owned())),
        },
    },
    Disturbance {
        slug: "agents-stalled",
        name: "all agents stalled, unless systemd replaces them",
        benchmarked: false,
        expectation: Expectation::SessionsSurvive,
        inject: |hosts, length| stopped(&hosts.databases, &hosts.agent, length),
    },
    Disturbance {
        slug: "zookeeper-killed-network-out",
        name: "all ZooKeeper servers killed, and the network out for the middle half of that time",
        benchmarked: false,
        expectation: Expectation::SessionsSurvive,
        inject: |hosts, length| {
            let begun = kill_zookeeper(hosts).and_then(|()| {
                thread::sleep(length / 4);
                packet_loss(100, length / 2).map(drop)
            });
            end(begun, length / 4, || start_zookeeper(hosts))
        },
    },
    PRIMARY_PAUSED,
];

/// Undoes a disturbance after `length`, or at once if it could be injected only in part.
fn end(begun: Result<()>, length: Duration, undo: impl FnOnce() -> Result<()>) -> Result<Instant> {
    if begun.is_ok() {
        thread::sleep(length);
    }
    let ended = Instant::now();
    begun.and(undo()).map(|()| ended)
}

fn paused(hosts: &[Host], length: Duration) -> Result<Instant> {
    end(at_once(hosts, Host::pause), length, || at_once(hosts, Host::resume))
}

fn packet_loss(percent: u8, length: Duration) -> Result<Instant> {
    end(net::lose_between_hosts(percent), length, || net::lose_between_hosts(0))
}

fn stopped(hosts: &[Host], target: &Target, length: Duration) -> Result<Instant> {
    let resume = |host: &Host| match host.thaw(target) {
        // There is no process while systemd replaces it.
        Ok(_) | Err(Error::State(_)) => Ok(()),
        Err(error) => Err(error),
    };
    end(at_once(hosts, |host| host.freeze(target).map(drop)), length, || at_once(hosts, resume))
}

/// The unit's `KillSignal` is SIGKILL.
fn kill_zookeeper(hosts: &Hosts) -> Result<()> {
    at_once(&hosts.databases, |host| host.run(&format!("systemctl stop {ZOOKEEPER}")).map(drop))
}

fn start_zookeeper(hosts: &Hosts) -> Result<()> {
    at_once(&hosts.databases, |host| host.run(&format!("systemctl start --no-block {ZOOKEEPER}")).map(drop))
}
