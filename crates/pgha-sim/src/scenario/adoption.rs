//! Histories in which the cluster takes over a database that it has not created.

use super::plan::{FIRST_FAULT, Fault, LEADER, Moment, Planned, SiteFault, Strike};
use crate::time::Span;

/// The first seed of these histories. They end at twice this number.
pub const ADOPTION_SEEDS: u64 = 1 << 50;

/// Where the adopted database is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdoptionPath {
    /// On the members' own hosts.
    InPlace,
    /// On a server without an agent, with which the cluster switches back and forth.
    NewHosts,
}

pub(super) fn episodes(rng: &mut fastrand::Rng, path: AdoptionPath, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    for episode in 0..5 {
        let at = FIRST_FAULT + Span::secs(20 + 60 * episode) + Span::millis(rng.u64(..20_000));
        let host = if rng.bool() { LEADER } else { rng.usize(..members) };
        let strike = [Strike::Power, Strike::Freeze, Strike::KillAgent, Strike::CutLink][rng.usize(..4)];
        let fault = match (rng.u8(..8), path) {
            (0, _) => Fault::Isolate(host),
            (1, _) => Fault::KillAgent(host),
            (2, _) => Fault::LoseZooKeeper(host),
            (3, AdoptionPath::NewHosts) => Fault::Site(SiteFault::CutLink),
            (4, AdoptionPath::NewHosts) => Fault::Ambush(Moment::Stop, strike),
            (5, AdoptionPath::NewHosts) => Fault::Ambush(Moment::ModeChange, strike),
            _ => Fault::Power(host),
        };
        faults.push(Planned { at, lasts: Span::secs(rng.u64(5..30)), fault });
        faults.push(Planned { at, lasts: Span::secs(50), fault: Fault::RewindFails(rng.usize(..members)) });
    }
    faults
}
