//! Whether a standby is catching up. While one is, a timeout starts over.

use std::collections::BTreeMap;

use super::plan::View;

/// A smaller change of the lag (bytes) can be noise: one WAL segment.
const STEP: u64 = 16 << 20;

/// The smallest lag seen of each standby. Only a new minimum is progress, so a standby that replays more slowly than the primary
/// writes is not waited for without end.
#[derive(Default)]
pub(super) struct CatchUp(BTreeMap<String, u64>);

impl CatchUp {
    /// Whether a standby is nearer to the primary than in any view before.
    pub(super) fn progresses(&mut self, view: &View) -> bool {
        let lags = view.members.iter().filter_map(|member| Some((&member.name, member.lag?)));
        lags.filter(|(name, lag)| self.is_nearer(name, *lag)).count() > 0
    }

    fn is_nearer(&mut self, member: &str, lag: u64) -> bool {
        let least = self.0.entry(member.to_owned()).or_insert(lag);
        let is_nearer = least.saturating_sub(lag) >= STEP;
        if is_nearer {
            *least = lag;
        }
        is_nearer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_minimum_of_the_lag_is_progress() {
        let mut catch_up = CatchUp::default();
        let lags = [9 * STEP, 8 * STEP, 9 * STEP, 8 * STEP, 8 * STEP - 1, 7 * STEP, 0, 0];
        let progress = lags.map(|lag| catch_up.is_nearer("db2", lag));
        assert_eq!(progress, [false, true, false, false, false, true, true, false]);
    }
}
