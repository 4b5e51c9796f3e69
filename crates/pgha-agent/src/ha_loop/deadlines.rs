//! The deadlines that keep the HA loop within systemd's watchdog timeout. Those of one iteration are in
//! [`pgha_member::deadlines`].

use std::time::Duration;

use pgha_core::lease::timing::Timing;

/// The keepalive interval between iterations. systemd's timeout is [`Timing::hung_after`], at least 3 s, and iterations
/// can be further apart.
pub(super) const PING: Duration = Duration::from_secs(1);

/// A fence ends within this: see `Postmaster::kill_all`.
pub(super) fn fence_within(timing: &Timing) -> Duration {
    timing.stop_budget.duration()
}

#[cfg(test)]
mod tests {
    use pgha_core::lease::timing::Profile;
    use pgha_core::types::time::Millis;
    use pgha_member::deadlines::look_within;

    use super::*;
    use crate::system::keepalive::CLOSE;

    const PROFILES: [Profile; 3] = [Profile::Fast, Profile::Balanced, Profile::Wide];

    /// The loop gives a sign of life after each look, each step, each call that REST hands to it, and once in a [`PING`] while it
    /// rests.
    fn longest_silence(timing: &Timing) -> Duration {
        let (look, step) = (look_within(timing).duration(), timing.heartbeat.duration());
        [look, step, fence_within(timing), PING].into_iter().max().unwrap() + CLOSE
    }

    fn timings() -> impl Iterator<Item = Timing> {
        let custom = [1, 10, 100, 300, 1000, 5000, 20_000].into_iter().flat_map(|heartbeat| {
            let of = move |stop_budget| Timing {
                ttl: Millis(60_000),
                heartbeat: Millis(heartbeat),
                stop_budget: Millis(stop_budget),
                ..Timing::default()
            };
            [1, 500, 3000, 15_000, 40_000].map(of)
        });
        PROFILES.map(Timing::of).into_iter().chain(custom)
    }

    /// One second is left for a busy machine.
    #[test]
    fn systemd_does_not_take_a_loop_for_hung_that_only_waits() {
        for timing in timings() {
            let silence = longest_silence(&timing) + Duration::from_millis(650);
            assert!(silence <= timing.hung_after().duration(), "{timing:?}: {silence:?}");
        }
    }
}
