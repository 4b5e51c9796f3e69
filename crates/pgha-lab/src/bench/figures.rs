//! The measurements of one fault, over one or more trials.

use std::fmt;

/// What was measured.
#[derive(Debug, Clone, PartialEq, serde::Serialize)]
pub struct Figures {
    /// The longest time between two acknowledged commits of all clients, or what else the subject is about.
    pub seconds: f64,
    /// The same of each play, in their order; `seconds` is the median.
    pub plays: Vec<f64>,
    /// Rows whose commit was acknowledged.
    pub acknowledged: usize,
    /// Those of them that are not there afterwards.
    pub lost: usize,
    /// Who leads in the end.
    pub told: String,
}

impl Figures {
    /// Of these plays and later ones together.
    #[must_use]
    pub fn and(self, later: Self) -> Self {
        let plays = [self.plays, later.plays].concat();
        let mut sorted = plays.clone();
        sorted.sort_by(f64::total_cmp);
        Self {
            seconds: sorted.get(sorted.len() / 2).copied().unwrap_or(later.seconds),
            plays,
            acknowledged: self.acknowledged + later.acknowledged,
            lost: self.lost + later.lost,
            told: later.told,
        }
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2} s, {} of {} rows lost, {}", self.seconds, self.lost, self.acknowledged, self.told)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plays_come_to_their_median_and_to_all_that_they_lost() {
        let play =
            |seconds, lost| Figures { seconds, plays: vec![seconds], acknowledged: 10, lost, told: String::new() };
        let all = Figures { plays: vec![2.0, 9.0, 1.0], acknowledged: 30, ..play(2.0, 1) };
        assert_eq!(play(2.0, 0).and(play(9.0, 1)).and(play(1.0, 0)), all);
    }
}
