//! Disconnects all pooled clients when a restore replaces the cluster's data.
//!
//! An idle client has no server connection, so it would not notice that its commits are gone. The poolers exit, and
//! systemd starts them again. Unlike `KILL`, that cannot leave a database paused, and it clears their cached SCRAM keys.

use futures_util::future::join_all;
use pgha_postgres::credentials::reloadable::LoadedConfig;

use super::console::Console;

/// An unreachable pooler does not hold up the restore.
pub(crate) async fn restart_all(loaded: &LoadedConfig) {
    let mut restarts = Vec::new();
    if let Some(pooler) = &loaded.settings.pooler {
        for host in &pooler.balancers {
            restarts.extend(Console::all_of(host, loaded).into_iter().map(restart));
        }
    }
    join_all(restarts).await;
}

async fn restart(mut console: Console) {
    if let Err(error) = console.shut_down().await {
        tracing::warn!(address = console.address, %error, "cannot disconnect a pooler's clients; restart that pooler");
    }
}
