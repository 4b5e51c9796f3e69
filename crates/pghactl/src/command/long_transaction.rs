//! Explains a switchover or restart that was refused because of a long transaction through the pooler.

use pgha_client::ClientError;
use pgha_core::wire::rest::find_drain_refusal;

use crate::failure::Failure;

const ADVICE: &str = "PostgreSQL was not stopped. Try again when the transaction has ended, end it with \
    pg_terminate_backend(), or add --force to interrupt it.";

/// The agent's message, which names the transaction; `None` for any other error.
pub(super) fn refusal(error: &ClientError) -> Option<&str> {
    match error {
        ClientError::Status { text, .. } => find_drain_refusal(text),
        _ => None,
    }
}

/// Turns such a refusal into a message with advice, which begins with `what`. Other failures are unchanged.
pub(super) fn explain(failure: Failure, what: &str) -> Failure {
    match &failure {
        Failure::Agent(error) => refusal(error).map(|why| Failure::Refused(format!("{what}: {why}\n  {ADVICE}"))),
        _ => None,
    }
    .unwrap_or(failure)
}
