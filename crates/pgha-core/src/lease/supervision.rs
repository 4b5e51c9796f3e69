//! When systemd takes an agent for hung, kills it and starts the next one.
//!
//! The next agent goes on with the lease, and clients notice nothing, if it renews that before the guard kills Postgres. So the
//! agent of a leader has less time than others. When its renewal is overdue it has to show that its thread runs. An agent that
//! does so waits for ZooKeeper or Postgres, as the next one would, and has the usual time again.
//!
//! ```text
//!   renewal sent      next one due   overdue          replaced           fence
//!   0 ─────────────── 1 ──────────── 1.25 ─────────── 2 ──────────────── 3.5 s     (profile `balanced`)
//! ```

use crate::lease::Lease;
use crate::lease::timing::Timing;
use crate::types::time::{Instant, Millis};

/// A busy machine may keep a thread from running for so long, whatever the timings are.
const LEAST_STALL: Millis = Millis(750);

/// How long an agent that gives a sign of life `now` may be silent (`WatchdogSec=`).
pub fn patience(now: Instant, lease: Option<Lease>, timing: &Timing) -> Millis {
    let usual = timing.hung_after();
    let in_time = lease.filter(|lease| now < overdue_at(lease, timing));
    in_time.map_or(usual, |lease| replaced_at(&lease, timing).since(now).min(usual))
}

/// When an agent that has not renewed this lease has to give a sign of life, whatever it waits for.
pub fn overdue_at(lease: &Lease, timing: &Timing) -> Instant {
    lease.fence_at(timing) - timing.renewal_margin() + Millis(timing.heartbeat.0 / 4)
}

/// Three fifths of the time that a renewal may take are left to the next agent. systemd uses up to 250 ms of that: its timer for the
/// kill may be so late (`sd_event_add_time(3)`).
fn replaced_at(lease: &Lease, timing: &Timing) -> Instant {
    let in_time = lease.fence_at(timing) - Millis(timing.renewal_margin().0 * 3 / 5);
    in_time.max(overdue_at(lease, timing) + LEAST_STALL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lease::timing::Profile;
    use crate::types::name::Epoch;

    const SENT: Instant = Instant(1_000_000);

    fn leases() -> impl Iterator<Item = (Timing, Lease)> {
        let timings = [Profile::Fast, Profile::Balanced, Profile::Wide].map(Timing::of);
        timings.into_iter().map(|timing| (timing, Lease::taken(Epoch(1), SENT, &timing)))
    }

    #[test]
    fn an_agent_that_freezes_between_two_renewals_is_replaced_while_its_lease_holds() {
        for (timing, lease) in leases() {
            for frozen in (0..=timing.heartbeat.0).map(|after| SENT + Millis(after)) {
                let killed = frozen + patience(frozen, Some(lease), &timing);
                assert!(lease.fence_at(&timing).since(killed) >= Millis(900), "{timing:?}, {frozen:?}");
                assert!(killed >= overdue_at(&lease, &timing) + LEAST_STALL, "{timing:?}, {frozen:?}");
            }
        }
    }

    #[test]
    fn an_agent_that_only_waits_has_the_usual_time() {
        for (timing, lease) in leases() {
            assert_eq!(patience(overdue_at(&lease, &timing), Some(lease), &timing), timing.hung_after());
            assert_eq!(patience(SENT, None, &timing), timing.hung_after());
        }
    }
}
