//! What all clients share: the way to a primary, timeouts, and a new attempt after each error.

use std::{
    convert::Infallible,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use tokio::time::sleep;

use super::history::{History, Recorder};
use crate::{
    Error, Host, Result, netns,
    sql::{Connected, rows},
    workload::Settings,
};

/// Between two statements of a client. A former primary behind a balancer gets queries for about 0.2 s.
const PAUSE: Duration = Duration::from_millis(40);

/// A way to a primary.
#[derive(Debug)]
pub(super) enum Route {
    WritePort,
    /// PostgreSQL's own port, from inside the host. No partition cuts it, and no balancer closes its sessions.
    Member(Host),
}

/// The clients of one route, which share a thread.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) route: Route,
    pub(super) settings: Settings,
    /// Stretches pauses and deadlines for an emulated host.
    pub(super) slowness: u32,
    pub(super) run: String,
    pub(super) recorder: Arc<Recorder>,
}

impl Client {
    pub(super) fn route_name(&self) -> &str {
        match &self.route {
            Route::WritePort => "the write port",
            Route::Member(host) => host.name(),
        }
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.recorder.history()
    }

    /// Runs one session after the other, until it is dropped.
    pub(super) async fn repeat(&self, name: &str, session: impl AsyncFn(&Self) -> Result<Infallible>) {
        loop {
            // A host has a new network after each power cut, and none while it is off.
            let entered = match &self.route {
                Route::WritePort => netns::enter(),
                Route::Member(host) => host.enter(),
            };
            let Err(error) = match entered {
                Ok(()) => Box::pin(session(self)).await,
                Err(error) => Err(error),
            };
            self.history().errors.insert(format!("{name} on {}", self.route_name()), error.to_string());
            sleep(self.settings.retry_pause * self.slowness).await;
        }
    }

    /// A session whose answers must be current: any on the write port, and one on a member once that is a primary.
    pub(super) async fn connect(&self) -> Result<Connected> {
        let server = &self.settings.server;
        let session = server.deadline(self.settings.connect_timeout, server.connect()).await?;
        if matches!(self.route, Route::Member(_)) {
            while self.ask(&session, "select 1 where not pg_is_in_recovery()").await?.is_empty() {
                self.pause().await;
            }
        }
        Ok(session)
    }

    /// Runs a statement in autocommit mode, and returns the numbers in its answer.
    pub(super) async fn ask(&self, session: &Connected, statement: &str) -> Result<Vec<i64>> {
        let server = &self.settings.server;
        let query = async { session.client.simple_query(statement).await.map_err(|error| server.failed(&error)) };
        let answer = rows(&server.deadline(self.settings.statement_timeout, query).await?).concat();
        let numbers: Option<_> = answer.iter().map(|value| value.as_ref()?.parse().ok()).collect();
        numbers.ok_or_else(|| Error::Broken(format!("`{statement}` returned {answer:?}")))
    }

    pub(super) async fn pause(&self) {
        sleep(PAUSE * self.slowness).await;
    }
}
