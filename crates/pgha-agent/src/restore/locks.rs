//! Makes all tables of a side copy readable.
//!
//! Paused recovery keeps the exclusive locks of the transactions that were in progress at the target, such as the very
//! `DROP TABLE` that the operator wants to undo. Only the end of recovery releases them.

use pgha_core::config::Config;
use pgha_core::restore::Phase;

use super::{server, store};

const HAS_LOCKS: &str =
    "SELECT pg_is_in_recovery() AND EXISTS (SELECT FROM pg_locks WHERE mode = 'AccessExclusiveLock')";

/// Ends the copy's recovery if it holds such a lock, and returns whether it did. Its timeline is then one that the
/// cluster has not reserved, so it must be restored again before it can become the primary.
pub(super) async fn release(config: &Config) -> anyhow::Result<bool> {
    let Some(state) = store::read(config)? else { return Ok(false) };
    if server::connect(config).text(HAS_LOCKS).await?.as_deref() != Some("t") {
        return Ok(false);
    }
    store::update(config, &state.id, &[Phase::Ready], |record| record.has_left_recovery = true)?;
    server::promote(config).await?;
    Ok(true)
}
