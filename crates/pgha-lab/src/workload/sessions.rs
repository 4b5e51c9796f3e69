//! Long-lived sessions through the balancer. They have no timeouts and never reconnect, so only the cluster can end them.

use std::{
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use tokio::{sync::watch, task::JoinSet, time::sleep};

use super::{
    clients::{Clients, should_stop},
    ledger::Ledger,
    table,
};
use crate::{
    Error, Result, netns,
    sql::{Connected, Server, runtime},
    wait::until,
};

/// Between two statements of a busy session.
const THINK_TIME: Duration = Duration::from_millis(50);
/// For a login, and for the last answer. After an outage of 30 s, TCP may wait nearly as long again before it retransmits.
const ANSWER: Duration = Duration::from_secs(45);

/// A port of the balancer.
#[derive(Debug, Clone, Copy)]
pub struct Port {
    number: u16,
    writes: bool,
    pooled: bool,
}

impl Port {
    /// HAProxy's write and read ports.
    pub const DIRECT: [Self; 2] =
        [Self { number: 5432, writes: true, pooled: false }, Self { number: 5433, writes: false, pooled: false }];
    /// The same where HAProxy shares its host with PostgreSQL.
    pub const ON_MEMBERS: [Self; 2] =
        [Self { number: 5000, writes: true, pooled: false }, Self { number: 5001, writes: false, pooled: false }];
    /// PgBouncer's write and read ports.
    pub const POOLED: [Self; 2] =
        [Self { number: 6432, writes: true, pooled: true }, Self { number: 6433, writes: false, pooled: true }];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Activity {
    Idle,
    /// Without a transaction, an idle client of the pooler has no server connection to lose.
    InTransaction,
    Reading,
    Writing,
}

/// What became of the sessions.
#[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Report {
    /// The number of sessions.
    pub opened: usize,
    /// The error of each session that was closed, failed a statement, or no longer answered at the end.
    pub ended: Vec<String>,
    /// Acknowledged rows that are missing.
    pub lost: usize,
    /// Seconds from the instant given to [`Sessions::finish`] until writes had resumed; `None` if they never did.
    pub resumed_after: Option<f64>,
}

/// Open sessions. Dropping it closes them.
#[derive(Debug)]
pub struct Sessions {
    server: Server,
    run: String,
    ledger: Arc<Ledger>,
    opened: usize,
    ended: mpsc::Receiver<String>,
    clients: Clients,
}

impl Sessions {
    /// Opens an idle and a busy session on each port, with the login of `server`.
    pub fn open(server: &Server, ports: &[Port]) -> Result<Self> {
        let mut plan = Vec::new();
        for port in ports {
            let server = server.at((server.address.ip(), port.number).into());
            await_route(&server, *port)?;
            let idle = if port.pooled { Activity::InTransaction } else { Activity::Idle };
            let busy = if port.writes { Activity::Writing } else { Activity::Reading };
            plan.extend([(server.clone(), idle), (server, busy)]);
        }
        let (run, ledger, opened) = (table::new_run(server)?, Arc::new(Ledger::new()), plan.len());
        let ((ready, is_ready), (report_end, ended)) = (mpsc::channel(), mpsc::channel());
        let clients = Clients::start("sessions", {
            let (run, ledger) = (run.clone(), Arc::clone(&ledger));
            move |stop| {
                netns::enter()?;
                runtime()?.block_on(async {
                    let mut held = JoinSet::new();
                    for (server, activity) in plan {
                        let connected = server.deadline(ANSWER, server.connect()).await?;
                        let session = Session { server, connected, activity };
                        let first = if activity == Activity::InTransaction { "begin" } else { "select" };
                        session.server.deadline(ANSWER, session.execute(first)).await?;
                        held.spawn(session.hold(run.clone(), Arc::clone(&ledger), stop.clone()));
                    }
                    let _dropped = ready.send(());
                    for why in held.join_all().await.into_iter().flatten() {
                        let _dropped = report_end.send(why);
                    }
                    Ok(())
                })
            }
        })?;
        if is_ready.recv().is_err() {
            clients.end()?;
            return Err(Error::State(format!("the sessions to {server:?} could not be opened")));
        }
        Ok(Self { server: server.clone(), run, ledger, opened, ended, clients })
    }

    /// Tests each session with a last statement, closes it, and checks the acknowledged rows.
    pub fn finish(self, since: Instant) -> Result<Report> {
        self.clients.end()?;
        let rows = self.ledger.settle(&table::read_back(&self.server, &self.run)?, Instant::now());
        let resumed_after = self.ledger.resumed_after(since).map(|time| time.as_secs_f64());
        Ok(Report { opened: self.opened, ended: self.ended.try_iter().collect(), lost: rows.lost, resumed_after })
    }
}

/// HAProxy learns of a healthy cluster a few checks later than the agents report it.
fn await_route(server: &Server, port: Port) -> Result<()> {
    // A pool keeps its connections to the primary, to which the read port falls back.
    let test = match (port.writes, port.pooled) {
        (true, _) => "select where not pg_is_in_recovery()",
        (false, false) => "select where pg_is_in_recovery()",
        (false, true) => "select",
    };
    until(&format!("a route through port {}", port.number), ANSWER, || {
        Ok(match server.query(test, ANSWER) {
            Ok(rows) if rows.is_empty() => Err("it leads to a server of the other role".to_owned()),
            Ok(_) => Ok(()),
            Err(error) => Err(error.to_string()),
        })
    })
}

struct Session {
    server: Server,
    connected: Connected,
    activity: Activity,
}

impl Session {
    /// Returns why the session ended, if it did.
    async fn hold(self, run: String, ledger: Arc<Ledger>, mut stop: watch::Receiver<bool>) -> Option<String> {
        let opened = Instant::now();
        let work = self.work(&run, &ledger, stop.clone());
        let overdue = async {
            let _dropped = stop.changed().await;
            sleep(ANSWER).await;
        };
        let why = tokio::select! {
            result = work => result.err()?.to_string(),
            () = overdue => format!("{:?}: no answer", self.server),
        };
        Some(format!("{:?}, after {:.1} s: {why}", self.activity, opened.elapsed().as_secs_f64()))
    }

    async fn work(&self, run: &str, ledger: &Ledger, mut stop: watch::Receiver<bool>) -> Result<()> {
        let (writer, mut seq) = (i32::from(self.server.address.port()), 0);
        while !should_stop(&mut stop) && !self.connected.client.is_closed() {
            match self.activity {
                Activity::Idle | Activity::InTransaction => {}
                Activity::Reading => self.execute("select").await?,
                Activity::Writing => {
                    seq += 1;
                    self.execute(&format!("insert into pgha_workload values ('{run}', {writer}, {seq})")).await?;
                    ledger.acknowledge((writer, seq));
                }
            }
            sleep(THINK_TIME).await;
        }
        self.execute(if self.activity == Activity::InTransaction { "commit" } else { "select" }).await
    }

    /// With the simple protocol, because the PgBouncer of Debian 12 supports no prepared statements.
    async fn execute(&self, statement: &str) -> Result<()> {
        self.connected.client.batch_execute(statement).await.map_err(|error| self.server.failed(&error))
    }
}
