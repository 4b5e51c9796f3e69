//! Writers on the pooled ports of both sites, and the probe for a second writable server.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::workload::{Settings, Workload, probe::Probe};

use super::layout::{DR, Layout, MAIN, MEMBERS, Sites};

/// Longer than any pause: a client that gave up would count as an error.
const WAIT: Duration = Duration::from_secs(60);

pub(super) struct Clients(Vec<(&'static Layout, Workload)>);

impl Clients {
    pub(super) fn at_both(sites: &Sites<'_>) -> Result<Self> {
        Self::at(sites, &[MAIN, DR])
    }

    /// Returns when the clients of each site have committed.
    pub(super) fn at(sites: &Sites<'_>, layouts: &[&'static Layout]) -> Result<Self> {
        let mut clients = Self(Vec::new());
        for site in layouts {
            let paced = Settings::paced(sites.pooled(site)?);
            let settings =
                Settings { writers: 3, prepare: false, connect_timeout: WAIT, statement_timeout: WAIT, ..paced };
            clients.0.push((*site, Workload::start(settings)?));
        }
        clients.lap(MAIN)?;
        Ok(clients)
    }

    /// Waits for more commits. Returns the longest write gap since the last call at this site, and at the other one.
    pub(super) fn lap(&self, near: &Layout) -> Result<[Duration; 2]> {
        let mut gaps = [Duration::ZERO; 2];
        for (site, workload) in &self.0 {
            workload.await_more(10, WAIT)?;
            gaps[usize::from(*site != near)] = workload.lap();
        }
        Ok(gaps)
    }

    /// Stops them. No row may be lost, and no client may have seen an error.
    pub(super) fn finish(self) -> Result<String> {
        Ok(format!("0 errors and {}", self.count(false)?))
    }

    /// Stops them after a fault that interrupts transactions. No row may be lost.
    pub(super) fn finish_with_errors(self) -> Result<String> {
        self.count(true)
    }

    fn count(self, allow_errors: bool) -> Result<String> {
        self.lap(MAIN)?;
        let mut rows = 0;
        for (site, workload) in self.0 {
            let report = workload.finish()?;
            let is_good = report.holds() && (allow_errors || report.first_error.is_none());
            ensure!(is_good, "the pooled clients at {}:\n{report}", site.name);
            rows += report.acknowledged;
        }
        Ok(format!("0 of {rows} rows lost"))
    }
}

/// Attempts writes on all members during `work`. None may take one after its successor has.
pub(super) fn with_one_writer<T>(sites: &Sites<'_>, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let hosts = MEMBERS.iter().map(|name| sites.host(name)).collect::<Result<Vec<_>>>()?;
    let probe = Probe::start(&sites.superuser(MAIN.balancer)?, &hosts)?;
    let result = work()?;
    let report = probe.finish()?;
    ensure!(report.sightings > 0 && report.overlaps.is_empty(), "not exactly one writable server: {report:?}");
    Ok(result)
}
