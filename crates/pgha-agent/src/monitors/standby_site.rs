//! Reports on the primary that the other site is unreachable or does not stream, or that a former source accepts writes.

use pgha_core::diagnostics::finding::Finding;
use pgha_core::observation::Observation;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::site::STREAM_PREFIX;
use pgha_member::decode::Documents;

/// Within this time the other site streams again after a failover at either site.
const GRACE: Millis = Millis::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct StandbySiteWatch {
    failing_since: Option<Instant>,
}

impl StandbySiteWatch {
    pub(super) fn poll(&mut self, observation: &Observation, documents: &Documents) -> Option<Finding> {
        let is_paired = documents.site.as_ref().is_some_and(|site| site.paired);
        let lasting = self.if_lasting(problem(observation).filter(|_| is_paired), observation.now);
        second_primary(observation).or(lasting)
    }

    fn if_lasting(&mut self, problem: Option<Finding>, now: Instant) -> Option<Finding> {
        self.failing_since = problem.is_some().then_some(self.failing_since.unwrap_or(now));
        problem.filter(|_| self.failing_since.is_some_and(|since| now.since(since) >= GRACE))
    }
}

/// Nothing can fence a server without an agent. Only agents report a record.
fn second_primary(observation: &Observation) -> Option<Finding> {
    observation.postgres.primary()?;
    let report = &observation.other_site.as_ref()?.report;
    let is_source = report.record.is_none() && report.system_id == observation.postgres.system_id();
    report.primary.as_ref().filter(|_| is_source).map(|it| Finding::SourceIsPrimary { address: it.address.to_string() })
}

fn problem(observation: &Observation) -> Option<Finding> {
    let primary = observation.postgres.primary()?;
    if observation.other_site.as_ref()?.failure.is_some() {
        return Some(Finding::OtherSiteUnreachable);
    }
    let streams = primary.senders.iter().any(|sender| sender.name.starts_with(STREAM_PREFIX));
    (!streams).then_some(Finding::OtherSiteNotStreaming)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_interruptions_do_not_add_up() {
        let mut watch = StandbySiteWatch::default();
        let reported =
            [(0, true), (29, true), (30, false), (31, true), (61, true), (62, false)].map(|(second, fails)| {
                watch.if_lasting(fails.then_some(Finding::OtherSiteNotStreaming), Instant(second * 1000)).is_some()
            });
        assert_eq!(reported, [false, false, false, false, true, false]);
    }
}
