//! The timing profiles (`ttl`, heartbeat, safety margins), the timeouts derived from them, and their validation.

use serde::{Deserialize, Serialize};

use crate::types::time::Millis;

/// A disturbance up to this length that is not the primary's alone ends no session and changes no role.
pub const TOLERATED_DISTURBANCE: Millis = Millis::from_secs(30);

/// A primary that is still frozen this long after its lease expired is killed. The margin above [`TOLERATED_DISTURBANCE`] is for
/// ZooKeeper's election and TCP's backoff.
pub const FREEZE_LIMIT: Millis = Millis::from_secs(60);

/// The highest [`Timing::failover_delay`].
pub const MAX_FAILOVER_DELAY: Millis = Millis::from_secs(60);

/// A named set of timings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// One rack, quiet hosts: the lease lasts 4 s.
    Fast,
    /// One data centre: the lease lasts 6 s.
    #[default]
    Balanced,
    /// Several sites or noisy virtual machines: the lease lasts 20 s.
    Wide,
}

/// Timings of one cluster; equal on all its members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// The longest time for which a leader keeps the lock after its last renewal. It includes the failover delay.
    pub ttl: Millis,
    /// How often the primary renews its lease, and every member observes the cluster.
    pub heartbeat: Millis,
    /// A safety margin at the end of the lease, for clock drift and scheduling delays.
    pub guard: Millis,
    /// The time within which fencing is certain to have stopped PostgreSQL.
    pub stop_budget: Millis,
    /// ZooKeeper's `tickTime`: sessions expire in steps of it.
    pub tick: Millis,
    /// A primary that is unresponsive for no longer than this is not replaced. With zero, failover is as fast as possible.
    #[serde(default)]
    pub failover_delay: Millis,
}

/// Timings that would allow two primaries, or cannot work at all.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// ZooKeeper would not grant the session.
    #[error(
        "timing.ttl = {ttl} needs a session timeout of {session}, but with timing.tick = {tick} ZooKeeper allows {least} to {most}"
    )]
    Session {
        /// The configured `ttl`.
        ttl: Millis,
        /// The session timeout that goes with it.
        session: Millis,
        /// ZooKeeper's tick.
        tick: Millis,
        /// Two ticks.
        least: Millis,
        /// Twenty ticks, or two minutes where that is more.
        most: Millis,
    },
    /// A single late heartbeat would fence a healthy primary.
    #[error(
        "timing.ttl = {ttl} leaves {left} before a primary must fence itself, but two heartbeats need {need}: \
         increase timing.ttl, or decrease timing.heartbeat, timing.guard or timing.stop_budget"
    )]
    NoSlack {
        /// The configured `ttl`.
        ttl: Millis,
        /// What is left of it.
        left: Millis,
        /// Two heartbeats.
        need: Millis,
    },
    /// The failover delay exceeds [`MAX_FAILOVER_DELAY`].
    #[error("timing.failover_delay = {0} is too long: set it to at most {MAX_FAILOVER_DELAY}")]
    Delay(Millis),
    /// A duration that must not be zero.
    #[error("timing.{0} must be greater than zero")]
    Zero(&'static str),
}

impl Timing {
    /// The timings of a profile.
    pub const fn of(profile: Profile) -> Self {
        let (ttl, heartbeat, guard, stop_budget, tick) = match profile {
            Profile::Fast => (4000, 500, 400, 800, 400),
            Profile::Balanced => (6000, 1000, 500, 1000, 500),
            Profile::Wide => (20_000, 3000, 1500, 3000, 2000),
        };
        Self {
            ttl: Millis(ttl),
            heartbeat: Millis(heartbeat),
            guard: Millis(guard),
            stop_budget: Millis(stop_budget),
            tick: Millis(tick),
            failover_delay: Millis(0),
        }
    }

    /// These timings with another failover delay. The lease grows by it, so that an unresponsive primary keeps its usual margins.
    #[must_use]
    pub fn with_failover_delay(self, failover_delay: Millis) -> Self {
        Self { ttl: self.base_ttl() + failover_delay, failover_delay, ..self }
    }

    /// `ttl` without the failover delay, for timeouts that wait neither for a lease nor for an unresponsive primary.
    pub fn base_ttl(&self) -> Millis {
        self.ttl.saturating_sub(self.failover_delay)
    }

    /// The shortest and longest session that an ensemble with this `tick` grants.
    ///
    /// ZooKeeper clamps silently to `minSessionTimeout` (2 ticks) and `maxSessionTimeout` (20 ticks by default;
    /// the installer sets at least two minutes). They allow every failover delay, so changing that restarts no ZooKeeper server.
    pub fn session_bounds(&self) -> (Millis, Millis) {
        (Millis(self.tick.0 * 2), Millis((self.tick.0 * 20).max(120_000)))
    }

    /// The ZooKeeper session timeout: see [`crate::lease`] for why it is longer than `ttl`.
    pub fn session(&self) -> Millis {
        self.ttl + self.base_ttl()
    }

    /// How long a primary keeps serving after it sent its last acknowledged renewal: until it can be evicted, minus the
    /// guard interval and the time for fencing.
    pub fn silence_tolerated(&self) -> Millis {
        self.ttl.saturating_sub(self.heartbeat + self.guard + self.stop_budget)
    }

    /// How long after a renewal no standby begins an early failover.
    pub fn read_lease(&self) -> Millis {
        Millis(self.heartbeat.0 + self.heartbeat.0 / 4)
    }

    /// The response time after which the client looks for another ZooKeeper server: long before the lease is at risk,
    /// but longer than a busy disk usually takes.
    pub fn late(&self) -> Millis {
        Millis(self.heartbeat.0 / 2)
    }

    /// How long each renewal may take, at one renewal per heartbeat, without the lease expiring.
    pub fn renewal_margin(&self) -> Millis {
        self.silence_tolerated().saturating_sub(self.heartbeat)
    }

    /// How long after it saw the last renewal a standby may take over the leader lock.
    pub fn eviction(&self) -> Millis {
        self.ttl.saturating_sub(self.heartbeat)
    }

    /// The time without a keepalive (`WatchdogSec=`) after which systemd considers an agent hung. It exceeds the
    /// longest wait without one: a loop step of little more than a heartbeat, or fencing.
    pub fn hung_after(&self) -> Millis {
        Millis((self.heartbeat.0 * 2).max(self.stop_budget.0).max(2000) + 1000)
    }

    /// Checks that the timings are consistent.
    pub fn check(&self) -> Result<(), TimingError> {
        for (name, length) in [
            ("ttl", self.ttl),
            ("heartbeat", self.heartbeat),
            ("guard", self.guard),
            ("stop_budget", self.stop_budget),
            ("tick", self.tick),
        ] {
            if length.0 == 0 {
                return Err(TimingError::Zero(name));
            }
        }
        if self.failover_delay > MAX_FAILOVER_DELAY {
            return Err(TimingError::Delay(self.failover_delay));
        }
        let (least, most) = self.session_bounds();
        let session = self.session();
        if session < least || session > most {
            return Err(TimingError::Session { ttl: self.ttl, session, tick: self.tick, least, most });
        }
        let (left, need) = (self.silence_tolerated().saturating_sub(self.failover_delay), Millis(self.heartbeat.0 * 2));
        if left < need {
            return Err(TimingError::NoSlack { ttl: self.base_ttl(), left, need });
        }
        Ok(())
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self::of(Profile::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_profile_holds_together() {
        for profile in [Profile::Fast, Profile::Balanced, Profile::Wide] {
            let timing = Timing::of(profile);
            assert_eq!(timing.check(), Ok(()), "{profile:?}");
        }
    }

    #[test]
    fn a_session_that_zookeeper_would_clamp_is_refused() {
        let timing = Timing { ttl: Millis(499), ..Timing::default() };
        assert!(matches!(timing.check(), Err(TimingError::Session { .. })));
    }

    #[test]
    fn a_lease_without_slack_is_refused() {
        let timing = Timing { heartbeat: Millis(2000), ..Timing::default() };
        assert!(matches!(timing.check(), Err(TimingError::NoSlack { .. })));
    }

    #[test]
    fn a_failover_delay_keeps_the_margins_and_the_ensemble_as_they_are() {
        for base in [Profile::Fast, Profile::Balanced, Profile::Wide].map(Timing::of) {
            let timing = base.with_failover_delay(MAX_FAILOVER_DELAY);
            assert_eq!((timing.check(), timing.session_bounds()), (Ok(()), base.session_bounds()));
            assert_eq!(timing.renewal_margin(), base.renewal_margin() + MAX_FAILOVER_DELAY);
            assert_eq!(timing.session(), base.session() + MAX_FAILOVER_DELAY);
            assert_eq!(timing.with_failover_delay(Millis(0)), base);
            assert!(matches!(base.with_failover_delay(Millis(60_001)).check(), Err(TimingError::Delay(_))));
        }
    }
}
