//! The measurements of one fault, over one or more trials.

use std::fmt;

use crate::median::median;

/// The result of one or more trials.
#[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Figures {
    /// The median of `trials`.
    pub seconds: f64,
    /// Seconds per trial: the write outage, unless the subject measures something else.
    #[serde(rename = "plays")]
    pub trials: Vec<f64>,
    /// The write outage per trial for a client of a balancer that the fault spares.
    pub surviving: Vec<f64>,
    /// Rows whose commit was acknowledged.
    pub acknowledged: usize,
    /// Acknowledged rows that were missing afterwards.
    pub lost: usize,
    /// Which host was primary after the last trial.
    #[serde(rename = "told")]
    pub summary: String,
}

impl Figures {
    /// Combines these trials with later ones.
    #[must_use]
    pub fn and(self, later: Self) -> Self {
        let trials = [self.trials, later.trials].concat();
        Self {
            seconds: median(trials.iter().copied()).unwrap_or(later.seconds),
            trials,
            surviving: [self.surviving, later.surviving].concat(),
            acknowledged: self.acknowledged + later.acknowledged,
            lost: self.lost + later.lost,
            summary: later.summary,
        }
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seconds, surviving, lost, acknowledged, summary, .. } = self;
        write!(f, "{seconds:.2} s (surviving balancer: {surviving:.2?}), {lost} of {acknowledged} rows lost, {summary}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_combine_to_their_median_and_total_loss() {
        let trial = |seconds, lost| Figures {
            seconds,
            trials: vec![seconds],
            surviving: vec![],
            acknowledged: 10,
            lost,
            summary: String::new(),
        };
        let all = Figures { trials: vec![2.0, 9.0, 1.0], acknowledged: 30, ..trial(2.0, 1) };
        assert_eq!(trial(2.0, 0).and(trial(9.0, 1)).and(trial(1.0, 0)), all);
    }
}
