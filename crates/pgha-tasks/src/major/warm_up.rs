//! Prepares a new primary for its first clients: the pooler's password lookup, logical slots, and rough planner statistics.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use pgha_core::config::Config;
use pgha_core::observation::WarmUp;
use pgha_core::types::name::SlotName;
use pgha_host::postmaster::Postmaster;
use pgha_postgres::instance::Instance;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use super::job::timed;
use super::{consumers, pooler_lookup, statistics};

/// A warm-up that is running or has ended. Dropping it cancels it.
#[derive(Debug)]
pub struct WarmUpTask {
    /// The server that it is for.
    pub postmaster: Postmaster,
    task: JoinHandle<()>,
    outcome: Arc<OnceLock<WarmUp>>,
}

impl WarmUpTask {
    /// `wake` is notified when it has an outcome.
    pub fn start(
        instance: Arc<Instance>,
        wake: Arc<Notify>,
        postmaster: Postmaster,
        permanent_slots: BTreeSet<SlotName>,
    ) -> Self {
        let outcome = Arc::new(OnceLock::new());
        let result = outcome.clone();
        let task = tokio::spawn(async move {
            let end = |outcome: WarmUp| {
                result.get_or_init(|| outcome);
                wake.notify_one();
            };
            if let Err(error) = warm_up(&instance.config, &permanent_slots, || end(WarmUp::Done)).await {
                tracing::error!("cannot prepare the new version for clients: {error:#}");
                end(WarmUp::Failed(format!("{}: {error:#}", instance.config.name)));
            }
        });
        Self { postmaster, task, outcome }
    }

    pub fn view(&self) -> WarmUp {
        self.outcome.get().cloned().unwrap_or(WarmUp::Running)
    }
}

impl Drop for WarmUpTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Calls `ready` when clients may come, which can be before all tables have statistics. The slots precede the statistics, because
/// their creation waits for running transactions.
async fn warm_up(config: &Config, permanent_slots: &BTreeSet<SlotName>, ready: impl Fn()) -> anyhow::Result<()> {
    timed("lookup", pooler_lookup::recreate(config)).await?;
    timed("slots", consumers::recreate(config, permanent_slots)).await?;
    let release = Instant::now() + statistics::BUDGET;
    let mut gathering = Box::pin(statistics::gather(&config.postgres, Some(release)));
    let in_time = timed("statistics", timeout_at(release, &mut gathering)).await.ok().transpose()?;
    ready();
    if in_time.is_none()
        && let Err(error) = timed("remaining statistics", gathering).await
    {
        tracing::warn!("some tables have no statistics yet: {error:#}");
    }
    Ok(())
}
