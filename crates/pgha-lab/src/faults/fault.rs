//! The description of one fault, and the impact on clients that its test tolerates.

use super::scene::Scene;
use crate::Result;

/// A fault, and how the cluster must respond to it.
#[derive(Debug)]
pub struct Fault {
    /// Its name on command lines.
    pub slug: &'static str,
    /// Its name in reports. Unless the name says otherwise, the fault hits the primary.
    pub name: &'static str,
    /// The behavior that its test requires, beyond what all faults require.
    pub required: &'static str,
    /// Injected by `cargo xtask test --long faults`, not only by `cargo xtask faults`.
    pub essential: bool,
    /// Needs a database on a virtual machine, with a clock and a kernel watchdog of its own.
    pub machine: bool,
    pub(super) impact: Impact,
    /// Injects the fault, checks the required behavior, and returns a summary.
    pub(super) inject: fn(&Scene<'_>) -> Result<String>,
}

/// The lease of the profile `balanced` in seconds, plus a margin for the observer.
pub(super) const LEASE: f64 = 7.0;

/// The tolerated impact on clients. The limits are generous because these tests check correctness, not speed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Impact {
    /// The primary does not change.
    Negligible,
    /// The primary does not change, but may have to replace an unreachable synchronous standby.
    StandbyReplaced,
    /// A standby may take over.
    Failover,
    /// A standby may take over while the former primary is partitioned or frozen. That may accept writes until its lease
    /// expires, but cannot acknowledge them.
    FailoverWithOverlap,
    /// The same, and the former primary's clock stands still meanwhile. When it resumes, it cannot know that its leases
    /// have expired, so it may also answer queries.
    FailoverWithStoppedClock,
    /// No writes are possible while the fault lasts, which is so many seconds.
    Outage(u64),
}

impl Impact {
    /// The longest tolerated write outage, in seconds.
    pub(super) fn max_outage(self) -> f64 {
        match self {
            Self::Negligible | Self::StandbyReplaced => 5.0,
            Self::Failover | Self::FailoverWithOverlap | Self::FailoverWithStoppedClock => 30.0,
            #[expect(clippy::cast_precision_loss, reason = "minutes")]
            Self::Outage(seconds) => seconds as f64 + 30.0,
        }
    }

    /// Whether a failover fails the test.
    pub(super) fn keeps_the_primary(self) -> bool {
        matches!(self, Self::Negligible | Self::StandbyReplaced)
    }

    /// How long two servers may accept writes while at most one acknowledges them, in seconds.
    pub(super) fn max_overlap(self) -> f64 {
        if matches!(self, Self::FailoverWithOverlap | Self::FailoverWithStoppedClock) { LEASE } else { 0.0 }
    }

    /// Whether a stale read, or a lock that is granted twice, fails the test.
    pub(super) fn excludes_stale_answers(self) -> bool {
        !matches!(self, Self::FailoverWithStoppedClock)
    }
}
