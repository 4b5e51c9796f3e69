//! The insert workload: clients write during faults, and every acknowledged row is checked afterwards.

mod clients;
mod ledger;
mod report;
mod settings;
mod writer;

pub mod append;
pub mod load;
pub mod probe;

use std::{
    collections::HashSet,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use tokio::task::JoinSet;

use self::{clients::Clients, ledger::Ledger, report::Key};
pub use self::{report::Report, settings::Settings};
use crate::{
    Error, Result, netns,
    sql::{Server, runtime},
};

/// How long the final count waits for a server that can be asked.
const COUNT: Duration = Duration::from_mins(1);
/// For statements around the workload itself.
const STATEMENT: Duration = Duration::from_secs(10);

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
        settings.server.query(
            "set client_min_messages = warning; create table if not exists pgha_workload (run text, writer int, seq bigint, \
             written timestamptz not null default clock_timestamp(), primary key (run, writer, seq))",
            STATEMENT,
        )?;
        let run = format!("{:x}", nanoseconds());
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

    /// How many rows are acknowledged by now.
    pub fn acknowledged(&self) -> usize {
        self.ledger.acknowledged()
    }

    /// The longest gap since the last call (or the start), the present one included; begins a new lap.
    pub fn lap(&self) -> Duration {
        self.ledger.lap()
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
        let rows = read_back(&self.settings.server, &self.run)?;
        Ok(self.ledger.settle(&rows, end))
    }
}

/// The rows of this run. A cluster just after a failover may need a moment before it can be asked.
fn read_back(server: &Server, run: &str) -> Result<HashSet<Key>> {
    let started = Instant::now();
    let statement = format!("select writer, seq from pgha_workload where run = '{run}'");
    loop {
        match server.query(&statement, COUNT) {
            Ok(rows) => {
                return rows
                    .iter()
                    .map(|row| match &row[..] {
                        [Some(writer), Some(seq)] => writer.parse().ok().zip(seq.parse().ok()),
                        _ => None,
                    })
                    .collect::<Option<_>>()
                    .ok_or_else(|| Error::Database {
                        what: format!("reading the rows back from {server:?}"),
                        why: "they differ from what was written".to_owned(),
                        code: None,
                    });
            }
            Err(error) if started.elapsed() > COUNT => return Err(error),
            Err(_) => thread::sleep(Duration::from_millis(200)),
        }
    }
}

fn nanoseconds() -> u128 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |time| time.as_nanos())
}
