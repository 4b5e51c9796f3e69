//! The environment of the server on each side of a move.

use std::time::Duration;

use pgha_behavior::settings::Values;
use pgha_commands::behavior::settings::{ReadEnvironment, RecallSource};

use super::sides::{Kind, Manager, Move, New};
use crate::output::event::Failure;

const STEP: &str = "read the server's environment";
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn of_old(it: &Move<'_>) -> Result<Values, Failure> {
    it.old.remote.ask(STEP, &ReadEnvironment(it.old.server.clone()), TIMEOUT).await
}

pub(super) async fn of_new(it: &Move<'_>, new: &New<'_>) -> Result<Values, Failure> {
    match (new.manager, &new.standby) {
        // The unit stays, and with it the operator's drop-ins.
        _ if it.kind == Kind::MajorUpgrade => of_old(it).await,
        (Manager::Pgha { .. }, Some(standby)) => new.remote.ask(STEP, &ReadEnvironment(standby.clone()), TIMEOUT).await,
        (Manager::Pgha { cluster, .. }, None) => Ok(cluster.environment.variables.clone()),
        (Manager::Source(_), _) => match new.remote.ask(STEP, &RecallSource, TIMEOUT).await? {
            Some(record) => Ok(record.environment),
            None => of_old(it).await,
        },
    }
}
