//! The clients of a trial: stock libpq with the connection string that the installer prints.

use super::limits::WRITES;
use crate::{
    Host, Result,
    quickstart::VIRTUAL_IP,
    sql::Server,
    workload::{Connections, Driver, Report, Workload},
};

/// Rows that show that writing goes on.
const MORE_ROWS: usize = 10;

/// How an application connects.
#[derive(Debug, Clone)]
pub struct Application {
    /// Its libpq URI, with the virtual IP.
    pub uri: String,
    /// The same login, for the table and the final count.
    pub login: Server,
}

/// Each has its own gaps, so that a fast client does not hide a stalled one.
pub(super) struct Clients {
    pub(super) open: Workload,
    new: Workload,
    surviving: Workload,
}

/// The longest gaps in seconds, and the rows of all clients.
pub(super) struct Outcome {
    /// Of the slower client of the virtual IP.
    pub(super) gap: f64,
    pub(super) surviving_gap: f64,
    pub(super) reports: [Report; 3],
}

impl Clients {
    /// Returns when all write. The third client uses the address of a balancer that the fault spares.
    pub(super) fn start(application: &Application, survivor: &Host) -> Result<Self> {
        let Application { uri, login } = application;
        let start = |uri: &str, connections| Workload::drive(login, Driver::libpq(uri, connections));
        let spared = uri.replace(&VIRTUAL_IP.to_string(), &survivor.address().to_string());
        let clients = Self {
            open: start(uri, Connections::Open)?,
            new: start(uri, Connections::New)?,
            surviving: start(&spared, Connections::Open)?,
        };
        clients.await_writes()?;
        Ok(clients)
    }

    pub(super) fn await_writes(&self) -> Result<()> {
        [&self.open, &self.new, &self.surviving].iter().try_for_each(|it| it.await_more(MORE_ROWS, WRITES))
    }

    pub(super) fn finish(self) -> Result<Outcome> {
        let reports = [self.open.finish()?, self.new.finish()?, self.surviving.finish()?];
        let [open, new, surviving_gap] = reports.each_ref().map(|report| report.longest_gap);
        Ok(Outcome { gap: open.max(new), surviving_gap, reports })
    }
}
