//! The timeouts within a loop iteration, which ensure that it ends before the next lease renewal.
//!
//! An iteration observes for at most one heartbeat, and then acts for one heartbeat. A step that starts in time gets
//! the remainder, but at least a quarter of a heartbeat; no step starts after the deadline. Only fencing takes as long
//! as it needs.

use pgha_core::decide::action::Action;
use pgha_core::lease::timing::Timing;
use pgha_core::types::time::{Instant, Millis};

/// The timeout for a request to another member.
pub const PEERS: Millis = Millis(400);

/// The same within the loop, where a timeout affects decisions. It grows with the heartbeat, which is longer for slower
/// hosts and links.
pub fn peers_within(timing: &Timing) -> Millis {
    Millis(timing.heartbeat.0 * 2 / 5).max(PEERS)
}

/// The timeout for observing ZooKeeper, PostgreSQL and the disk, which happens in parallel.
pub fn look_within(timing: &Timing) -> Millis {
    timing.heartbeat
}

/// The wait for ZooKeeper in an observation, with `left` of a valid lease. In failsafe mode it leaves time to request promises twice.
pub(crate) fn read_within(timing: &Timing, left: Millis, failsafe: bool) -> Millis {
    let reserve = if failsafe { timing.heartbeat + least(timing) } else { Millis(0) };
    left.saturating_sub(reserve).clamp(least(timing), look_within(timing)).min(left)
}

/// The minimum timeout of a step that has started.
pub fn least(timing: &Timing) -> Millis {
    Millis(timing.heartbeat.0 / 4)
}

/// The deadline for the actions of one iteration.
#[derive(Debug, Clone, Copy)]
pub struct ActionDeadline {
    ends: Instant,
    waits_end: Option<Instant>,
    least: Millis,
    disk: Millis,
    peers: Millis,
}

impl ActionDeadline {
    /// The deadline for actions that start at `now`.
    pub fn begin(now: Instant, timing: &Timing) -> Self {
        let whole = timing.heartbeat;
        Self {
            ends: now + whole,
            waits_end: None,
            least: least(timing),
            disk: Millis(whole.0 / 2),
            peers: peers_within(timing),
        }
    }

    /// No step waits much beyond the end of the lease, because the watchdog must be disarmed soon after.
    pub(crate) fn before(self, fence_at: Instant) -> Self {
        Self { waits_end: Some(fence_at), ..self }
    }

    /// Whether it is too late to start another step.
    pub fn is_over(&self, now: Instant) -> bool {
        now >= self.ends
    }

    /// The timeout for a step that starts at `now`.
    pub fn patience(&self, now: Instant) -> Millis {
        let left = self.waits_end.map_or(Millis(u64::MAX), |end| end.since(now).max(Millis(self.least.0 / 2)));
        self.ends.since(now).max(self.least).min(left)
    }

    /// The timeout for disk I/O. It is shorter, so that a hung disk leaves time for the remaining steps.
    pub fn disk(&self, now: Instant) -> Millis {
        self.patience(now).min(self.disk)
    }

    /// The timeout for requests to other members.
    pub fn peers(&self, now: Instant) -> Millis {
        self.patience(now).min(self.peers)
    }

    /// Postpones the deadline by `length`.
    pub(crate) fn extend(&mut self, length: Millis) {
        self.ends = self.ends + length;
    }
}

/// Whether the action completes without waiting, so that it may run after the deadline.
pub(crate) fn is_instant(action: &Action) -> bool {
    matches!(
        action,
        Action::CancelJob
            | Action::CallOffStop(_)
            | Action::Freeze
            | Action::Thaw
            | Action::ArmWatchdog
            | Action::DisarmWatchdog
            | Action::ForgetLease
            | Action::Exit
    )
}

#[cfg(test)]
mod tests {
    use pgha_core::lease::timing::Profile;

    use super::*;

    const PROFILES: [Profile; 3] = [Profile::Fast, Profile::Balanced, Profile::Wide];

    /// Every step is slow in two consecutive iterations, and the primary is not fenced.
    #[test]
    fn renewals_are_sent_in_time_whatever_does_not_answer() {
        for timing in PROFILES.map(Timing::of) {
            let turn = look_within(&timing) + timing.heartbeat + least(&timing);
            // From the first renewal to the end of its iteration, plus a full observation.
            let between = turn + look_within(&timing);
            assert!(between < timing.silence_tolerated(), "{timing:?}: {between}");
        }
    }

    #[test]
    fn a_disk_that_hangs_leaves_time_for_a_turn_within_a_heartbeat() {
        for timing in PROFILES.map(Timing::of) {
            let acting = ActionDeadline::begin(Instant(7), &timing);
            assert!(acting.disk(Instant(7)).0 <= timing.heartbeat.0 / 2);
            assert!(acting.patience(Instant(7)) <= timing.heartbeat && !acting.is_over(Instant(7)));
        }
    }

    #[test]
    fn a_step_that_is_begun_late_gets_its_part_and_none_is_begun_after_that() {
        let timing = Timing::default();
        let mut acting = ActionDeadline::begin(Instant(7), &timing);
        let late = Instant(7) + timing.heartbeat;
        assert!(acting.is_over(late));
        assert_eq!(acting.patience(late), least(&timing));
        acting.extend(Millis(60_000));
        assert!(!acting.is_over(late));
    }
}
