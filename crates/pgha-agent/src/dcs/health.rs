//! ZooKeeper's health as this member sees it: which servers are serving, and their latency.

use std::sync::Arc;
use std::time::Duration;

use pgha_core::decide::zookeeper_leader::{Placement, Server, ServerRole};
use pgha_core::lease::timing::Timing;
use pgha_core::observation::Ensemble;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::rest::{EnsembleView, ServerHealth, ServerView};
use pgha_zookeeper::{Mode, ServerState, ServerStatus};

/// The state of the ZooKeeper servers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Health {
    /// What is known of each server.
    pub(crate) servers: Arc<[ServerStatus]>,
    /// The slowest response in the last minute.
    pub(crate) slowest: Millis,
}

impl Health {
    /// The state for an observation. A server that misses one status request may only be busy, unless no server has
    /// a quorum: the last one notices that after the others have gone.
    pub(crate) fn observed(&self) -> Ensemble {
        let is_down = |status: &ServerStatus| matches!(status.state, ServerState::Idle | ServerState::Unreachable(_));
        let has_quorum = !self.servers.iter().all(is_down);
        let serves = |status: &ServerStatus| (has_quorum && status.misses < 2) || status.connected;
        let servers = self.servers.iter().map(|status| (status.address.clone(), serves(status))).collect();
        Ensemble { servers, slowest: self.slowest }
    }

    /// For `GET /pgha`.
    pub(crate) fn view(&self, timing: &Timing) -> EnsembleView {
        EnsembleView {
            servers: self.servers.iter().map(view).collect(),
            slowest_ms: self.slowest.0,
            margin_ms: timing.renewal_margin().0,
        }
    }
}

/// Where ZooKeeper's leader is, according to these servers.
pub(crate) fn placement(servers: &[ServerStatus]) -> Placement {
    let server = |status: &ServerStatus| {
        let role = match status.state {
            ServerState::Serves(Some(Mode::Leader)) => ServerRole::Leader,
            ServerState::Serves(Some(Mode::Follower)) => ServerRole::Follower,
            _ => ServerRole::Other,
        };
        Server { role, is_local: status.is_local }
    };
    Placement::of(&servers.iter().map(server).collect::<Vec<_>>())
}

fn view(status: &ServerStatus) -> ServerView {
    let (state, mode, error) = match &status.state {
        ServerState::Unknown => (ServerHealth::Unknown, None, None),
        ServerState::Serves(mode) => (ServerHealth::Serving, *mode, None),
        ServerState::Late(mode) => (ServerHealth::Serving, *mode, Some("the last status query timed out".to_owned())),
        ServerState::Idle => (ServerHealth::Idle, None, None),
        ServerState::Unreachable(why) => (ServerHealth::Unreachable, None, Some(why.clone())),
    };
    ServerView {
        address: status.address.clone(),
        state,
        mode: mode.map(|mode| mode.word().to_owned()),
        latency_ms: status.took.map(|took| u64::try_from(took.as_millis()).unwrap_or(u64::MAX)),
        connected: status.connected,
        error,
    }
}

/// The slowest response in a sliding window of 30 to 60 seconds.
#[derive(Debug, Default)]
pub(super) struct Latency {
    /// The slowest since then.
    newer: Option<(Duration, Instant)>,
    /// The slowest of the time before that.
    older: Duration,
}

impl Latency {
    pub(super) fn note(&mut self, took: Duration, now: Instant) {
        self.newer = match self.newer {
            Some((slowest, since)) if now.since(since) < HALF => Some((slowest.max(took), since)),
            newer => {
                self.older = newer.map_or(Duration::ZERO, |(slowest, _)| slowest);
                Some((took, now))
            }
        };
    }

    pub(super) fn slowest(&self) -> Duration {
        self.newer.map_or(Duration::ZERO, |(slowest, _)| slowest).max(self.older)
    }
}

/// Half of the window.
const HALF: Millis = Millis::from_secs(30);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_answer_is_told_of_for_half_a_minute_at_least_and_a_minute_at_most() {
        let mut latency = Latency::default();
        let mut at = |second: u64, took: u64| {
            latency.note(Duration::from_millis(took), Instant(second * 1000));
            latency.slowest().as_millis()
        };
        assert_eq!(at(0, 3), 3);
        assert_eq!(at(29, 700), 700);
        assert_eq!(at(31, 4), 700);
        assert_eq!(at(59, 5), 700);
        assert_eq!(at(62, 2), 5);
        assert_eq!(at(93, 1), 2);
    }

    #[test]
    fn a_server_that_is_late_once_is_lost_only_without_a_quorum() {
        let status = |misses, connected| ServerStatus {
            address: "zk1:2181".to_owned(),
            state: ServerState::Idle,
            took: None,
            misses,
            connected,
            is_local: false,
        };
        let beside = |state, first| {
            let other = ServerStatus { address: "zk2:2181".to_owned(), state, ..status(0, false) };
            let health = Health { servers: [first, other].into(), slowest: Millis(0) };
            health.observed().servers["zk1:2181"]
        };
        assert!(!beside(ServerState::Unreachable("refused".to_owned()), status(1, false)));
        let serves = |first| beside(ServerState::Serves(None), first);
        assert!(serves(status(1, false)) && !serves(status(2, false)));
        assert!(serves(status(2, true)), "it does what it is there for");
    }
}
