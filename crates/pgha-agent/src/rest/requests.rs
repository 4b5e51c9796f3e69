//! Passes commands from the REST handlers to the HA loop.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Request;
use pgha_core::wire::Znode;
use pgha_member::member::Stopping;
use pgha_member::request_write::{Failure, RequestWrite, Verdict};
use pgha_member::snapshot::Snapshot;
use pgha_member::transaction::{Step, Transaction};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::api::{Api, Refusal};
use crate::dcs::DcsError;
use crate::ha_loop::{Command, StatusSnapshot};

/// How long a write waits for ZooKeeper. `pghactl` waits twice as long for the response.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// Hands a command over.
pub(super) async fn file(api: &Api, command: Command) -> Result<(), Refusal> {
    match tokio::time::timeout(Duration::from_secs(5), api.commands.send(command)).await {
        Ok(Ok(())) => Ok(()),
        _ => Err(Refusal::unavailable("the agent is busy")),
    }
}

/// Passes a request to the decision rules.
pub(super) async fn request(api: &Api, published: &StatusSnapshot, request: Request) -> Result<(), Refusal> {
    if let Some((reason, _)) = published.reason.as_ref().filter(|(reason, _)| keeps_from(request, reason)) {
        return Err(Refusal::unavailable(reason));
    }
    let (answer, answered) = oneshot::channel();
    file(api, Command::Request(request, answer)).await?;
    answered.await.unwrap_or(Err(Stopping)).map_err(Refusal::unavailable)
}

/// Whether a member with this reason cannot act on the request.
fn keeps_from(request: Request, reason: &Reason) -> bool {
    match reason {
        Reason::DuplicateName { .. }
        | Reason::ShuttingDown
        | Reason::ShutDown
        | Reason::Upgrading { .. }
        | Reason::UpgradeReserve { .. } => true,
        // A clone replaces such data, so only a restart is refused.
        Reason::SystemIdMismatch { .. } | Reason::DataUnusable { .. } => request.is_restart(),
        _ => false,
    }
}

/// Writes a znode if it still has the version that was `seen`. See [`RequestWrite`] for its repetition.
///
/// Returns when this agent has read the new version, so that the caller's next request neither shows the previous one nor conflicts.
pub(super) async fn write(api: &Api, znode: Znode, data: Vec<u8>, seen: Option<i32>) -> Result<(), Refusal> {
    commit(api, Transaction::of([Step::put(znode.clone(), &*data, seen)]), &znode, &data, seen).await?;
    let is_newer = |znodes: &Arc<Snapshot>| znodes.get(&znode).map(|stored| stored.version) != seen;
    snapshot_when(api, |now| now.znodes.as_ref().is_some_and(is_newer)).await;
    Ok(())
}

/// The same for a transaction that includes such a write.
pub(super) async fn commit(
    api: &Api,
    transaction: Transaction,
    znode: &Znode,
    data: &[u8],
    seen: Option<i32>,
) -> Result<(), Refusal> {
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    let mut write = RequestWrite::new(data, seen);
    // The error of an attempt that may have been applied.
    let mut in_doubt = None;
    loop {
        let (answer, answered) = oneshot::channel();
        file(api, Command::Write(transaction.clone(), answer)).await?;
        let Err(error) = answered.await.map_err(|_| Refusal::unavailable(Stopping))? else { return Ok(()) };
        let failure = match error {
            DcsError::Other(_) => return Err(Refusal::unavailable(error)),
            DcsError::Changed(_) => Failure::Changed,
            DcsError::Disconnected | DcsError::InFlight => Failure::NotSent,
            DcsError::Lost | DcsError::Timeout(_) => {
                in_doubt = Some(error.clone());
                Failure::InDoubt
            }
        };
        let verdict = match write.failed(failure) {
            None => match timeout_at(deadline, next_read(api)).await {
                Ok(Some(znodes)) => write.read(znodes.get(znode)),
                _ => Some(Verdict::Unknown),
            },
            verdict => verdict,
        };
        match verdict {
            None => {}
            Some(Verdict::Applied) => return Ok(()),
            Some(Verdict::Conflict) => return Err(Refusal(StatusCode::CONFLICT, error.to_string())),
            Some(Verdict::Unknown) => return Err(Refusal::unavailable(in_doubt.unwrap_or(error))),
        }
    }
}

/// The snapshot once it is as wanted, or else after a few loop iterations.
pub(super) async fn snapshot_when(api: &Api, is_wanted: impl Fn(&StatusSnapshot) -> bool) -> Arc<StatusSnapshot> {
    let mut snapshots = api.published.clone();
    let patience = 2 * snapshots.borrow().timing.heartbeat.duration();
    let _ = tokio::time::timeout(patience, snapshots.wait_for(|now| is_wanted(now))).await;
    api.published.borrow().clone()
}

/// The znodes of the next iteration that reaches ZooKeeper; `None` if the agent stops first.
async fn next_read(api: &Api) -> Option<Arc<Snapshot>> {
    let mut published = api.published.clone();
    published.mark_unchanged();
    published.changed().await.ok()?;
    published.wait_for(|now| now.znodes.is_some()).await.ok()?.znodes.clone()
}
