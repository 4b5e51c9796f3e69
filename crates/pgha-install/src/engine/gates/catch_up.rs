//! Detects that a standby is catching up. The installer does that itself, because a host may have an older `pghactl`.

use std::collections::BTreeMap;

use pgha_core::wire::ClusterView;
use pgha_core::wire::rest::Lag;

/// A smaller change of the lag (bytes) can be noise: one WAL segment.
const STEP: u64 = 16 << 20;

/// The smallest lag seen of each standby. Only a new minimum is progress, so every wait ends.
#[derive(Default)]
pub(super) struct CatchUp(BTreeMap<String, u64>);

impl CatchUp {
    /// Whether a standby is closer to the primary in this view than in any earlier one.
    pub(super) fn advances(&mut self, cluster: &ClusterView) -> bool {
        let mut advances = false;
        for member in &cluster.members {
            let Some(Lag::Bytes(lag)) = member.replay_lag else { continue };
            let least = self.0.entry(member.name.clone()).or_insert(lag);
            if least.saturating_sub(lag) >= STEP {
                (*least, advances) = (lag, true);
            }
        }
        advances
    }
}

#[cfg(test)]
mod tests {
    use super::super::recorded;
    use super::*;

    #[test]
    fn only_a_new_minimum_of_the_lag_is_progress() {
        for (version, responses) in recorded::in_state("primary") {
            let (mut catch_up, mut cluster) = (CatchUp::default(), responses.cluster);
            let standby = cluster.members.iter().position(|it| matches!(it.replay_lag, Some(Lag::Bytes(_)))).unwrap();
            let progress = [Some(9), Some(8), Some(9), None, Some(8), Some(0), Some(0)].map(|segments| {
                cluster.members[standby].replay_lag = Some(segments.map_or(Lag::Unknown, |it| Lag::Bytes(it * STEP)));
                catch_up.advances(&cluster)
            });
            assert_eq!(progress, [false, true, false, false, false, true, false], "{version}");
        }
    }
}
