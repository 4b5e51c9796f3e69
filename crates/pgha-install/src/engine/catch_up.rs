//! Whether a standby is catching up. The installer judges that itself, because a host may have an older `pghactl`.

use std::collections::BTreeMap;

use serde_json::Value;

/// A smaller change of the lag (bytes) can be noise: one WAL segment.
const STEP: u64 = 16 << 20;

/// The smallest lag seen of each standby. Only a new minimum is progress, so every wait ends.
#[derive(Default)]
pub(crate) struct CatchUp(BTreeMap<String, u64>);

impl CatchUp {
    /// Whether this answer to `GET /cluster` shows a standby nearer to the primary than any answer before.
    pub(crate) fn progresses(&mut self, cluster: &str) -> bool {
        let cluster: Value = serde_json::from_str(cluster).unwrap_or_default();
        let mut progresses = false;
        for member in cluster["members"].as_array().into_iter().flatten() {
            let Some((name, lag)) = member["name"].as_str().zip(member["replay_lag"].as_u64()) else { continue };
            let least = self.0.entry(name.to_owned()).or_insert(lag);
            if least.saturating_sub(lag) >= STEP {
                (*least, progresses) = (lag, true);
            }
        }
        progresses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_minimum_of_the_lag_is_progress() {
        let mut catch_up = CatchUp::default();
        let answer = |lag: u64| {
            format!(r#"{{"members":[{{"name":"a","replay_lag":"unknown"}},{{"name":"b","replay_lag":{lag}}}]}}"#)
        };
        let progress = [9, 8, 9, 8, 0, 0].map(|segments| catch_up.progresses(&answer(segments * STEP)));
        assert_eq!(progress, [false, true, false, false, true, false]);
        assert!(!catch_up.progresses(""));
    }
}
