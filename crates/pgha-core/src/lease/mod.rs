//! The lease: how long a primary may accept writes, computed only from its own acknowledged renewals.
//!
//! A standby may take over the leader lock once it has seen no renewal for [`Timing::eviction`], which is `ttl` minus
//! one heartbeat. Its transaction fails if there has been another renewal. A standby can see a renewal only after it
//! was sent. So the lease is counted from one heartbeat before the latest acknowledged renewal was sent and lasts less
//! than `ttl`, and it has expired by the time of a takeover. None of this depends on when ZooKeeper expires sessions.
//!
//! An expired session also frees the lock, regardless of renewals. ZooKeeper's leader tracks sessions, and a write that
//! reaches it through a follower does not refresh the session; the follower reports activity in its response to the
//! leader's next ping, if it survives that long (`LearnerHandler`, `SessionTrackerImpl.touchSession`, ZooKeeper 3.8). A
//! follower and its leader stay connected without contact for at most `syncLimit` ticks, and a reconnect is reported
//! immediately. The leader's knowledge of a session therefore lags by little more than that, and [`Timing::session`]
//! exceeds `ttl` by far more.

pub mod renewal;
pub mod supervision;
pub mod timing;

use serde::{Deserialize, Serialize};

use crate::lease::timing::Timing;
use crate::types::name::Epoch;
use crate::types::time::{Instant, Millis};

/// Some watchdog devices refuse a shorter timeout.
pub const MIN_WATCHDOG_SECONDS: u32 = 3;

/// The right to accept writes, until a point of this host's `CLOCK_BOOTTIME`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The epoch that it belongs to.
    pub epoch: Epoch,
    /// When the newest acknowledged renewal was sent.
    pub sent: Instant,
    /// The start of the lease: one heartbeat before `sent`, or the time of a failsafe request that all eligible members
    /// granted.
    pub counted_from: Instant,
}

impl Lease {
    /// The lease after a write, sent at `sent`, has acquired the leader lock.
    pub fn taken(epoch: Epoch, sent: Instant, timing: &Timing) -> Self {
        Self { epoch, sent, counted_from: sent - timing.heartbeat }
    }

    /// The lease after the renewal sent at `sent` was acknowledged, possibly out of order. An extension by failsafe
    /// promises is kept.
    #[must_use]
    pub fn renewed(self, sent: Instant, timing: &Timing) -> Self {
        let counted_from = self.counted_from.max(sent - timing.heartbeat);
        Self { epoch: self.epoch, sent: self.sent.max(sent), counted_from }
    }

    /// The lease after all eligible members have promised not to take over. Each counts its promise from when it
    /// received the request, which is not before `asked`.
    #[must_use]
    pub fn promised(self, asked: Instant) -> Self {
        Self { counted_from: self.counted_from.max(asked), ..self }
    }

    /// From here on another node may be primary.
    pub fn end(&self, timing: &Timing) -> Instant {
        self.counted_from + timing.ttl.saturating_sub(timing.guard)
    }

    /// Fencing must begin at this time for PostgreSQL to be stopped by [`Self::end`].
    pub fn fence_at(&self, timing: &Timing) -> Instant {
        self.end(timing) - timing.stop_budget
    }

    /// The end of the read lease: until then the primary answers clients without a round trip to its synchronous standby. A failsafe
    /// promise excludes an early failover, so it extends the read lease as far as the lease.
    pub fn read_until(&self, timing: &Timing) -> Instant {
        let is_promised = self.counted_from > self.sent - timing.heartbeat;
        let fence_at = self.fence_at(timing);
        if is_promised { fence_at } else { fence_at.min(self.sent + timing.read_lease()) }
    }

    /// The watchdog timeout, in whole seconds from `now`, that resets the host before another member can take over;
    /// `None` if less than a second remains.
    ///
    /// It includes the guard interval: a watchdog does not depend on the scheduler, and fencing needs that time to come
    /// first. It is recomputed at each renewal, because a fixed timeout would have to suit the latest possible renewal,
    /// and would reset hosts whose renewals are slightly late although their lease is still valid.
    pub fn watchdog_seconds(&self, now: Instant, timing: &Timing) -> Option<u32> {
        let seconds = (self.counted_from + timing.ttl).since(now).0 / 1000;
        u32::try_from(seconds).ok().filter(|seconds| *seconds > 0)
    }

    /// [`Self::watchdog_seconds`] for a keepalive without a renewal, if that postpones a reset that is `due_in`.
    ///
    /// Rounding down to whole seconds costs a renewal's keepalive most of the time in which the watchdog must be disarmed.
    pub fn watchdog_postponed(&self, now: Instant, due_in: Millis, timing: &Timing) -> Option<u32> {
        let is_overdue = now.since(self.sent) > timing.heartbeat;
        let gains = |seconds: u32| Millis::from_secs(seconds.into()) >= due_in + Millis(200);
        let latest_keepalive = now + Millis(100);
        self.watchdog_seconds(latest_keepalive, timing)
            .filter(|it| is_overdue && *it >= MIN_WATCHDOG_SECONDS && gains(*it))
    }

    /// [`Self::watchdog_seconds`] for a renewal that is acknowledged immediately.
    pub fn watchdog_usually(timing: &Timing) -> u32 {
        let left = timing.ttl.saturating_sub(timing.heartbeat).saturating_sub(Millis(1));
        u32::try_from(left.0 / 1000).unwrap_or(u32::MAX).max(1)
    }

    /// Whether writes may still be accepted at `now`.
    pub fn holds(&self, now: Instant, timing: &Timing) -> bool {
        now < self.fence_at(timing)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::lease::timing::Profile;
    use crate::types::time::Millis;

    #[test]
    fn the_watchdog_fires_before_another_can_take_over() {
        for profile in [Profile::Fast, Profile::Balanced, Profile::Wide] {
            let timing = Timing::of(profile);
            let sent = Instant(1_000_000);
            let lease = Lease::taken(Epoch(1), sent, &timing);
            for late in 0..timing.ttl.0 + 1000 {
                let now = sent + Millis(late);
                let fires = lease.watchdog_seconds(now, &timing).map(|seconds| now + Millis::from_secs(seconds.into()));
                assert!(
                    fires.is_none_or(|fires| fires <= lease.counted_from + timing.ttl),
                    "{profile:?}, {late} ms late"
                );
            }
            assert_eq!(lease.watchdog_seconds(sent + Millis(1), &timing), Some(Lease::watchdog_usually(&timing)));
            let fresh = lease.watchdog_seconds(sent, &timing);
            assert!(fresh >= Some(2), "{profile:?}: a watchdog of under 2 s resets healthy hosts");
        }
    }

    #[test]
    fn an_overdue_renewal_postpones_the_reset_within_the_lease() {
        let (timing, sent) = (Timing::default(), Instant(1_000_000));
        let lease = Lease::taken(Epoch(1), sent, &timing);
        let after = |late| lease.watchdog_postponed(sent + Millis(late), Millis(4001 - late), &timing);
        assert_eq!([500, 1010, 1750, 1900, 2000].map(after), [None, None, Some(3), Some(3), None]);
    }

    proptest! {
        /// For any sequence of renewals, PostgreSQL is stopped before another member can take over, because a standby
        /// sees a renewal only after it was sent.
        #[test]
        fn dead_before_another_can_take_over(gaps in proptest::collection::vec(1_u64..5000, 1..20)) {
            for profile in [Profile::Fast, Profile::Balanced, Profile::Wide] {
                let timing = Timing::of(profile);
                let mut now = Instant(1_000_000);
                let mut lease = Lease::taken(Epoch(1), now, &timing);
                for gap in &gaps {
                    now = now + Millis(*gap);
                    lease = lease.renewed(now, &timing);
                }
                let evicted = now + timing.eviction();
                prop_assert!(lease.fence_at(&timing) + timing.stop_budget + timing.guard <= evicted);
            }
        }
    }
}
