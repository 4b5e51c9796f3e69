//! One fault, and what clients may see of it.

use super::scene::Scene;
use crate::Result;

/// One fault, and what holds of it.
#[derive(Debug)]
pub struct Fault {
    /// Its name on command lines.
    pub slug: &'static str,
    /// Its name for readers.
    pub name: &'static str,
    /// Injected by `cargo xtask test --long faults`, not only by `cargo xtask faults`.
    pub essential: bool,
    /// Needs a database on a virtual machine, with a clock and a kernel watchdog of its own.
    pub machine: bool,
    pub(super) patience: Patience,
    pub(super) play: fn(&Scene<'_>) -> Result<String>,
}

/// Of the profile `balanced`, in seconds, and a little more for who looks.
pub(super) const LEASE: f64 = 7.0;

/// What clients may see; generous, because this is a test of what holds, not of speed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Patience {
    /// The primary stays the primary.
    Hiccup,
    /// It does, and another standby takes the place of one that cannot be reached.
    Detour,
    /// Another one takes over.
    Failover,
    /// Another one takes over, and the former primary lives where nobody hears it, or stands still: it may take writes until its lease is
    /// over, and can acknowledge none.
    Succession,
    /// Nothing can be written for as long as the fault lasts, which is so many seconds.
    Outage(u64),
}

impl Patience {
    /// The longest gap, in seconds.
    pub(super) fn gap(self) -> f64 {
        match self {
            Self::Hiccup | Self::Detour => 5.0,
            Self::Failover | Self::Succession => 30.0,
            #[expect(clippy::cast_precision_loss, reason = "minutes")]
            Self::Outage(seconds) => seconds as f64 + 30.0,
        }
    }

    /// Whether nobody may take over.
    pub(super) fn keeps_the_primary(self) -> bool {
        matches!(self, Self::Hiccup | Self::Detour)
    }

    /// For how long two may take writes that neither can acknowledge, in seconds.
    pub(super) fn twofold(self) -> f64 {
        if matches!(self, Self::Succession) { LEASE } else { 0.0 }
    }
}
