//! Measures how long each step took on this member's way to becoming the primary.

use std::sync::Arc;

use pgha_core::diagnostics::reason::Reason;
use pgha_core::types::name::Epoch;
use pgha_core::types::time::Instant;
use pgha_core::wire::IsoTime;
use pgha_core::wire::rest::Takeover;

/// The steps of the current takeover, and the last complete one.
#[derive(Debug, Default)]
pub(super) struct PromotionTimer {
    /// The last renewal of another's lease.
    renewed: Option<Instant>,
    /// Each reason, and when it became one.
    steps: Vec<(&'static str, Instant)>,
    /// Whether health checks show this member as the primary, and the epoch in which they last did.
    serves: bool,
    epoch: Option<Epoch>,
    last: Option<Arc<Takeover>>,
}

/// The most steps that are recorded, which bounds the memory.
const MOST: usize = 50;

impl PromotionTimer {
    /// The last one that has come to its end.
    pub(super) fn last(&self) -> Option<Arc<Takeover>> {
        self.last.clone()
    }

    /// Records a decision. `renewed` is the leader's latest lease renewal.
    pub(super) fn decided(&mut self, now: Instant, reason: &Reason, renewed: Option<Instant>) {
        if matches!(reason, Reason::Following { .. }) {
            self.steps.clear();
        }
        if self.steps.is_empty() {
            self.renewed = renewed;
        }
        let is_news = self.steps.last().is_none_or(|(last, _)| *last != reason.code());
        if is_news && !self.serves && self.steps.len() < MOST {
            self.steps.push((reason.code(), now));
        }
    }

    /// Records whether health checks show this member as the primary.
    pub(super) fn serves(&mut self, now: Instant, serves: bool, epoch: Option<Epoch>) {
        // It is no takeover if a restarted agent finds a running primary, or if a primary was briefly unresponsive.
        let is_new = serves && !self.serves && !self.steps.is_empty() && epoch > self.epoch;
        if let (true, Some(epoch)) = (is_new, epoch) {
            let begun = self.renewed.unwrap_or(now);
            let way = std::mem::take(&mut self.steps).into_iter().chain([("serving", now)]);
            let steps: Vec<_> = way.map(|(code, at)| (code.to_owned(), at.since(begun).0)).collect();
            let told = steps.iter().map(|(code, at)| format!("{code} {at} ms")).collect::<Vec<_>>().join(", ");
            tracing::info!(%epoch, "this member is now the primary; time since the previous leader's last renewal: {told}");
            self.last = Some(Arc::new(Takeover { epoch, at: IsoTime::utc(jiff::Timestamp::now()), steps }));
        }
        self.serves = serves;
        self.epoch = if serves { epoch } else { self.epoch };
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::types::name::NodeName;

    use super::*;

    #[test]
    fn a_takeover_is_told_from_the_last_renewal_on() {
        let leader = || NodeName::try_from("db1").unwrap();
        let mut way = PromotionTimer::default();
        let following = Reason::Following { leader: leader().into() };
        way.decided(Instant(500), &Reason::Detaching, Some(Instant(400)));
        way.decided(Instant(1000), &following, Some(Instant(900)));
        way.decided(Instant(2000), &following, Some(Instant(1900)));
        way.serves(Instant(2000), false, None);
        way.decided(Instant(3200), &Reason::DoubtingLeader { leader: leader() }, Some(Instant(1900)));
        way.decided(Instant(3600), &Reason::Detaching, Some(Instant(1900)));
        way.decided(Instant(3700), &Reason::Detaching, Some(Instant(1900)));
        way.decided(Instant(4000), &Reason::Evicting { leader: leader() }, Some(Instant(1900)));
        way.serves(Instant(4200), true, Some(Epoch(7)));
        let takeover = way.last().unwrap();
        assert_eq!(takeover.epoch, Epoch(7));
        let steps: Vec<_> = takeover.steps.iter().map(|(code, at)| (code.as_str(), *at)).collect();
        let expected = [("following", 100), ("doubting_leader", 1300), ("detaching", 1700), ("evicting", 2100)];
        assert_eq!(steps, expected.into_iter().chain([("serving", 2300)]).collect::<Vec<_>>());
        way.serves(Instant(5000), false, Some(Epoch(7)));
        way.decided(Instant(5000), &Reason::Detaching, Some(Instant(4900)));
        way.serves(Instant(6000), true, Some(Epoch(7)));
        assert_eq!(way.last(), Some(takeover), "it serves on");
        let mut restarted = PromotionTimer::default();
        restarted.serves(Instant(5000), true, Some(Epoch(7)));
        assert_eq!(restarted.last(), None);
    }
}
