//! A simulated agent watches the agents of the other site, and publishes its own report.

use std::rc::Rc;

use pgha_core::{observation::OtherSite, wire::rest::SiteReport};

use super::agent::Agent;
use crate::{
    event::Who,
    model::site::{self, REMOTE},
    time::Span,
    world::World,
};

impl World {
    /// Ends the requests that are due. The first ones can take seconds, like those of a host that has just booted.
    pub(crate) fn watch_other_site(&mut self, host: usize) {
        if !self.has_live_agent(host) {
            return;
        }
        let (now, clock) = (self.now, self.clock(host));
        for peer in 0..self.scenario.members {
            let other = self.other.as_ref().filter(|it| it.has_live_agent(peer) && self.reaches(host, REMOTE + peer));
            let report = other.and_then(|it| it.hosts[peer].agent.as_deref()).map(|agent| agent.report.clone());
            let report = report.or_else(|| self.source_report(host).map(Rc::new));
            let Some(watch) = self.hosts[host].agent.as_deref_mut().map(|agent| &mut agent.watches[peer]) else {
                return;
            };
            let due = *watch.due.get_or_insert_with(|| now + Span::millis(self.rng.u64(..12_000)));
            if now < due + Span::secs(if report.is_some() { 0 } else { 3 }) {
                continue;
            }
            let record = |report: &Option<Rc<SiteReport>>| report.as_ref().and_then(|it| it.record.clone());
            let is_news = record(&watch.report) != record(&report);
            (watch.report, watch.checked, watch.due) =
                (report, Some(clock), Some(now + Span::millis(self.rng.u64(..400))));
            if is_news {
                self.nudge(host);
            }
        }
    }

    pub(super) fn publish_report(&mut self, who: Who) {
        let Some(address) = self.other.as_ref().and_then(|_| site::address(who.host)) else { return };
        let now = self.clock(who.host);
        if let Some(agent) = self.agent(who) {
            agent.report = Rc::new(agent.member.site_report(now, &address, &agent.report));
        }
    }
}

impl Agent {
    /// What it knows of the other site, if there is one.
    pub(crate) fn other_site(&self) -> Option<OtherSite> {
        let checked = self.watches.iter().map(|watch| watch.checked).min()?;
        let reports = self.watches.iter().filter_map(|watch| watch.report.as_deref());
        Some(OtherSite::of(checked, reports, Some("no agent responds".to_owned())))
    }
}
