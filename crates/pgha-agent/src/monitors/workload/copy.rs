//! Keeps the primary's table counters where a promotion or a crash finds them: on each standby, and in the state directory.

use std::path::PathBuf;
use std::time::Duration;

use pgha_core::config::join_host_port;
use pgha_host::files;
use pgha_postgres::peer_client;
use pgha_postgres::system::file::read_json;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::context::Context;
use crate::state::table_counters::TableCounters;

const INTERVAL: Duration = Duration::from_secs(5);

fn file(context: &Context) -> PathBuf {
    context.config.state_dir.join("table-counters.json")
}

pub(super) fn load(context: &Context) {
    match read_json(&file(context)) {
        Ok(stored) => *context.measurements.table_counters() = stored.unwrap_or_default(),
        Err(error) => tracing::warn!(%error, file = %file(context).display(), "cannot read the table counters"),
    }
}

/// Runs until the loop has ended.
pub(super) async fn run(context: &Context, leader: &watch::Receiver<Option<(String, u16)>>) {
    let mut stored = context.measurements.table_counters().clone();
    while leader.has_changed().is_ok() {
        sleep(INTERVAL).await;
        let source = leader.borrow().clone();
        if let Some((host, port)) = &source {
            match fetch(context, &join_host_port(host, *port)).await {
                Ok(counters) if counters.era.is_some() && *leader.borrow() == source => {
                    *context.measurements.table_counters() = counters;
                }
                Ok(_) => {}
                Err(error) => tracing::debug!("cannot get the primary's table counters: {error:#}"),
            }
        }
        let counters = context.measurements.table_counters().clone();
        if counters != stored {
            match store(file(context), &counters).await {
                Ok(()) => stored = counters,
                Err(error) => tracing::debug!("cannot store the table counters: {error:#}"),
            }
        }
    }
}

async fn fetch(context: &Context, address: &str) -> anyhow::Result<TableCounters> {
    let agent = peer_client::agent_at(address, &context.reloadable.current())?;
    Ok(serde_json::from_slice(&timeout(INTERVAL, agent.document("/pgha/table-counters")).await??)?)
}

/// A disk that hangs must not stop the other work of this thread.
async fn store(file: PathBuf, counters: &TableCounters) -> anyhow::Result<()> {
    let content = serde_json::to_vec(counters)?;
    Ok(spawn_blocking(move || files::replace(&file, &content)).await??)
}
