//! Makes all tables of a side copy readable.
//!
//! Paused recovery keeps the exclusive locks of the transactions that were in progress at the target, such as the very
//! `DROP TABLE` that the operator wants to undo. Only the end of recovery releases them. A copy for one database always
//! leaves recovery, because the installer renames the database there.

use anyhow::Context as _;
use pgha_core::config::Config;
use pgha_core::restore::Phase;

use super::{programs, server, store};

const HAS_LOCKS: &str =
    "SELECT pg_is_in_recovery() AND EXISTS (SELECT FROM pg_locks WHERE mode = 'AccessExclusiveLock')";

const ROLLBACKS: &str = "SELECT to_json(ARRAY( \
    SELECT json_build_array(database, format('ROLLBACK PREPARED %L', gid)) FROM pg_prepared_xacts))";

/// Ends the copy's recovery if necessary, and returns whether a lock was the reason. Its timeline is then one that the
/// cluster has not reserved, so it must be restored again before it can become the primary.
pub(super) async fn release(config: &Config) -> anyhow::Result<bool> {
    let Some(state) = store::read(config)? else { return Ok(false) };
    let config = &programs::for_route(config, &state.plan.route)?;
    let only = state.plan.request.database.as_deref();
    if only.is_none() && server::connect(config).text(HAS_LOCKS).await?.as_deref() != Some("t") {
        return Ok(false);
    }
    store::update(config, &state.id, &[Phase::Ready], |record| record.has_left_recovery = true)?;
    end_recovery(config, only).await?;
    Ok(only.is_none())
}

/// For a copy that will never be the primary. Prepared transactions would keep their locks, so they are rolled back,
/// in `only` one database if the others may lack their files.
pub(super) async fn end_recovery(config: &Config, only: Option<&str>) -> anyhow::Result<()> {
    server::promote(config).await?;
    let rollbacks: Vec<(String, String)> = server::json(&mut server::connect(config), ROLLBACKS).await?;
    for (database, rollback) in rollbacks.into_iter().filter(|(name, _)| only.is_none_or(|only| only == name)) {
        let outcome = server::connect_to(config, &database).execute(&rollback, server::ANSWER).await;
        outcome.with_context(|| format!("{rollback} failed in the copy's database {database}"))?;
    }
    Ok(())
}
