//! The commands that the REST API sends to the HA loop.

use pgha_core::decide::scheduled_restart::Scheduled;
use pgha_core::observation::Request;
use pgha_member::member::Stopping;
use pgha_member::transaction::Transaction;
use tokio::sync::oneshot;

use super::reload;
use crate::dcs::DcsError;

/// A request from a REST handler.
#[derive(Debug)]
pub(crate) enum Command {
    /// Writes to ZooKeeper, and replies with the outcome.
    Write(Transaction, oneshot::Sender<Result<(), DcsError>>),
    /// Passes a request to the next decision, and replies whether it was accepted.
    Request(Request, oneshot::Sender<Result<(), Stopping>>),
    /// Schedules a restart of PostgreSQL, or cancels it.
    Schedule(Option<Scheduled>),
    /// Reloads the configuration, and replies with what was applied.
    Reload(oneshot::Sender<reload::Outcome>),
}
