//! Histories in which hosts have zones, and a whole zone loses power.

use super::plan::{FIRST_FAULT, Fault, Planned};
use crate::time::Span;

/// The first seed of these histories. They end at twice this number.
pub const ZONE_SEEDS: u64 = 1 << 54;

/// How the hosts are spread over zones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Zones {
    /// Two zones, with any faults.
    Two,
    /// Three zones with one ZooKeeper server each. The only faults are losses of a whole zone.
    Three,
}

impl Zones {
    /// The zone of a host.
    pub fn of(self, host: usize) -> &'static str {
        ["a", "b", "c"][host % if self == Self::Two { 2 } else { 3 }]
    }
}

/// Two losses of one of three zones, each of which outlasts any failover.
pub(super) fn episodes(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    for episode in 0..2 {
        let at = FIRST_FAULT + Span::secs(70 + 200 * episode) + Span::millis(rng.u64(0..3000));
        let zone = Zones::Three.of(rng.usize(..members));
        let hosts = (0..members).filter(|host| Zones::Three.of(*host) == zone);
        faults.extend(hosts.map(|host| Planned { at, lasts: Span::secs(100), fault: Fault::Power(host) }));
    }
    faults
}
