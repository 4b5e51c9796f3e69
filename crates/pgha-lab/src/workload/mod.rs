//! The insert workload: clients write during faults, and every acknowledged row is checked afterwards.

mod clients;
mod driver;
mod ledger;
mod report;
mod settings;
mod table;
mod writer;

pub mod append;
pub mod crowd;
pub mod guarantees;
pub mod load;
pub mod probe;
pub mod sessions;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::task::JoinSet;

use self::{clients::Clients, ledger::Ledger};
pub use self::{
    driver::{Connections, Driver},
    report::Report,
    settings::Settings,
};
use crate::{
    Result, netns,
    sql::{Server, runtime},
};

/// Running clients. Dropping it stops them without a count.
#[derive(Debug)]
pub struct Workload {
    settings: Settings,
    run: String,
    ledger: Arc<Ledger>,
    clients: Clients,
}

impl Workload {
    /// Prepares the table and lets the clients write.
    pub fn start(settings: Settings) -> Result<Self> {
        let run = table::new_run(&settings.server)?;
        let ledger = Arc::new(Ledger::new());
        let clients = Clients::start("workload", {
            let (settings, run, ledger) = (settings.clone(), run.clone(), Arc::clone(&ledger));
            move |stopped| {
                netns::enter()?;
                runtime()?.block_on(async {
                    let mut writers = JoinSet::new();
                    for number in 0..settings.writers {
                        writers.spawn(writer::write(
                            settings.clone(),
                            run.clone(),
                            number.cast_signed(),
                            Arc::clone(&ledger),
                            stopped.clone(),
                        ));
                    }
                    writers.join_all().await;
                });
                Ok(())
            }
        })?;
        Ok(Self { settings, run, ledger, clients })
    }

    /// The same with one client that uses a stock driver. `login` has its password, and reaches its database.
    pub fn drive(login: &Server, driver: Driver) -> Result<Self> {
        let (run, ledger) = (table::new_run(login)?, Arc::new(Ledger::new()));
        let clients = Clients::start("driver", {
            let (password, run, ledger) = (login.password.clone(), run.clone(), Arc::clone(&ledger));
            move |stopped| {
                netns::enter()?;
                runtime()?.block_on(driver.run(password, run, ledger, stopped));
                Ok(())
            }
        })?;
        Ok(Self { settings: Settings::new(login.clone()), run, ledger, clients })
    }

    /// How many rows are acknowledged by now.
    pub fn acknowledged(&self) -> usize {
        self.ledger.acknowledged()
    }

    /// The longest gap since the last call (or the start), the present one included; begins a new lap.
    pub fn lap(&self) -> Duration {
        self.ledger.lap()
    }

    /// The time from `since` until writes had resumed without a further stall; `None` if there was no write.
    pub fn resumed_after(&self, since: Instant) -> Option<Duration> {
        self.ledger.resumed_after(since)
    }

    /// Waits until `count` more rows are acknowledged.
    pub fn await_more(&self, count: usize, limit: Duration) -> Result<()> {
        let ledger = &self.ledger;
        self.clients.await_more((count, "rows"), limit, || ledger.acknowledged(), || ledger.last_error())
    }

    /// Stops the clients, reads the table back and compares.
    pub fn finish(self) -> Result<Report> {
        self.clients.end()?;
        // To read millions of rows takes a while, in which nobody wants to write.
        let end = Instant::now();
        // The function fails on a standby.
        let mut others = self.settings.alternatives.iter();
        let primary = others.find(|it| it.query("select pg_current_wal_lsn()", table::STATEMENT).is_ok());
        let rows = table::read_back(primary.unwrap_or(&self.settings.server), &self.run)?;
        Ok(self.ledger.settle(&rows, end))
    }
}
