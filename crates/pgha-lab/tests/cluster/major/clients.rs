//! Pooled writers, and the probe for a second writable server.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::cluster::{BALANCER, DATABASES};
use pgha_lab::workload::{Settings, Workload, probe::Probe};

use super::setup::superuser;
use crate::pooler::setup::WRITE_PORT;
use crate::site::Site;
use crate::sites::health::wait;
use crate::sites::layout::query;

/// Longer than any pause: a client that gave up would count as an error.
const WAIT: Duration = Duration::from_mins(10);

pub(super) struct Clients {
    writers: Workload,
    probe: Option<Probe>,
}

impl Clients {
    /// Returns when the writers have committed.
    pub(super) fn start(site: &Site<'_>) -> Result<Self> {
        let members = DATABASES.iter().map(|name| site.lab.host(name)).collect::<Result<Vec<_>, _>>()?;
        let probe = Some(Probe::start(&superuser(site, BALANCER)?, &members)?);
        Ok(Self { probe, ..Self::start_writers(site)? })
    }

    /// Without the probe, whose 60 logins per second would take CPU time that a bare `pg_upgrade` has to itself.
    pub(super) fn start_writers(site: &Site<'_>) -> Result<Self> {
        let server = site.cluster()?.application(&site.secrets())?;
        let server = server.at((server.address.ip(), WRITE_PORT).into());
        wait("a write", || query(&server, "DROP TABLE IF EXISTS pgha_workload"))?;
        let clients = Self { probe: None, writers: Workload::start(Settings::beside_procedure(server, WAIT))? };
        clients.lap()?;
        Ok(clients)
    }

    /// Waits for more commits. Returns the longest write gap since the last call.
    pub(super) fn lap(&self) -> Result<Duration> {
        self.writers.await_more(10, Duration::from_mins(2))?;
        Ok(self.writers.lap())
    }

    /// The same while `lost` is off. Beside the reserve standby only one member may be left, which an operator lets continue alone.
    pub(super) fn lap_without(&self, site: &Site<'_>, lost: &str) -> Result<Duration> {
        pgha_lab::wait::until("writes", Duration::from_mins(2), || {
            let Err(error) = self.writers.await_more(1, Duration::from_secs(3)) else { return Ok(Ok(())) };
            for name in DATABASES.into_iter().filter(|name| *name != lost) {
                site.lab.host(name)?.exec("pghactl continue-alone --yes")?;
            }
            Ok(Err(error.to_string()))
        })?;
        self.lap()
    }

    pub(super) fn finish(self, allows_errors: bool) -> Result<String> {
        self.lap()?;
        if let Some(probed) = self.probe.map(Probe::finish).transpose()? {
            ensure!(probed.sightings > 0 && probed.overlaps.is_empty(), "not exactly one writable server: {probed:?}");
        }
        let report = self.writers.finish()?;
        let errors = report.refused + report.in_doubt;
        ensure!(report.holds() && (errors == 0 || allows_errors), "the writers:\n{report}");
        Ok(format!("{errors} errors, 0 of {} rows lost", report.acknowledged))
    }
}
