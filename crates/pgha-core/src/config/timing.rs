//! Section `[timing]` of `agent.toml`: the lease and heartbeat timings.

use serde::{Deserialize, Serialize};

use crate::lease::timing::{Profile, Timing};
use crate::types::time::Millis;

/// Section `[timing]`: a profile, and individual values that override it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TimingSection {
    /// Supplies the values that are not set below.
    #[serde(default)]
    pub profile: Profile,
    /// See [`Timing::ttl`].
    pub ttl: Option<Millis>,
    /// See [`Timing::heartbeat`].
    pub heartbeat: Option<Millis>,
    /// See [`Timing::guard`].
    pub guard: Option<Millis>,
    /// See [`Timing::stop_budget`].
    pub stop_budget: Option<Millis>,
    /// See [`Timing::tick`].
    pub tick: Option<Millis>,
    /// See [`Timing::failover_delay`]. It is added to `ttl`.
    pub failover_delay: Option<Millis>,
}

impl TimingSection {
    /// The effective timings.
    pub fn resolve(&self) -> Timing {
        let base = Timing::of(self.profile);
        Timing {
            ttl: self.ttl.unwrap_or(base.ttl),
            heartbeat: self.heartbeat.unwrap_or(base.heartbeat),
            guard: self.guard.unwrap_or(base.guard),
            stop_budget: self.stop_budget.unwrap_or(base.stop_budget),
            tick: self.tick.unwrap_or(base.tick),
            ..base
        }
        .with_failover_delay(self.failover_delay.unwrap_or(base.failover_delay))
    }
}
