//! The thread that fetches the primary's hot blocks and reads them, and when it does so.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use nix::time::{ClockId, clock_gettime};
use pgha_client::Deadlines;
use pgha_core::config::join_host_port;
use pgha_core::observation::{Observation, Postgres};
use pgha_core::wire::ClusterConfig;
use pgha_host::threads;
use pgha_member::decode::Documents;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::peer_client;
use pgha_postgres::system::runtime;

use crate::context::Context;
use crate::prewarm::page_cache;
use crate::prewarm::plan::{Segment, plan};
use crate::prewarm::state::{Duty, Warmth};

/// The shortest pause between two passes, the same after an error, and the longest.
const INTERVAL: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const LONGEST_INTERVAL: Duration = Duration::from_mins(10);

/// Within those limits, the pause is this multiple of the pass's CPU time.
const PAUSE_FACTOR: u32 = 100;

/// For a response of the primary's agent or the local server. A switchover may be waiting.
const TIMEOUT: Duration = Duration::from_secs(2);

// `effective_cache_size` includes the shared buffers. The installer derives it from the memory of the host or its cgroup.
const BUDGET: &str = "SELECT greatest(pg_size_bytes(current_setting('effective_cache_size')) - buffers, buffers)
                        FROM pg_size_bytes(current_setting('shared_buffers')) AS buffers";

pub(super) fn start(context: &Arc<Context>) -> io::Result<()> {
    let (context, runtime) = (context.clone(), runtime::new()?);
    threads::spawn("prewarm", move || runtime.block_on(run(&context)))
}

/// Called once per loop iteration.
pub(super) fn poll(
    context: &Context,
    observation: &Observation,
    documents: &Documents,
    config: Option<&ClusterConfig>,
    has_lease: bool,
) {
    // The last connection slots are left for urgent work.
    let has_place = observation.places.is_some_and(|places| !places.is_full());
    let duty = if !has_place || !config.is_some_and(|config| config.settings().prewarm) {
        Duty::Idle
    } else if has_lease {
        Duty::Primary
    } else {
        primary_to_succeed(context, observation, documents).map_or(Duty::Idle, Duty::Standby)
    };
    if *context.prewarm.duty.borrow() != duty {
        context.prewarm.duty.send_replace(duty);
    }
}

/// The address of the primary's agent. There is none during an election, which then has the disk for itself.
fn primary_to_succeed(context: &Context, observation: &Observation, documents: &Documents) -> Option<String> {
    let me = &context.config.name;
    let is_candidate = matches!(observation.postgres, Postgres::Running(_))
        && !documents.mode().is_standby()
        && !documents.members.get(me)?.tags.nofailover();
    let leader = documents.leader.as_ref().filter(|leader| is_candidate && *leader != me)?;
    let (host, port) = documents.members.get(leader)?.api_address()?;
    Some(join_host_port(&host, port))
}

async fn run(context: &Context) {
    let (mut duties, mut segments) = (context.prewarm.duty.subscribe(), Vec::new());
    let mut local = Connection::to(&context.config, "postgres", TIMEOUT);
    loop {
        let duty = duties.borrow_and_update().clone();
        let round = async {
            let pause = pass(context, &duty, &mut local, &mut segments).await;
            context.prewarm.sleep(pause).await;
        };
        tokio::select! {
            biased;
            _ = duties.changed() => {}
            () = Box::pin(round) => {}
        }
    }
}

/// Returns the pause until the next pass. `segments` is the last plan, which outlives its primary.
async fn pass(context: &Context, duty: &Duty, local: &mut Connection, segments: &mut Vec<Segment>) -> Duration {
    let (prewarm, data_dir) = (&context.prewarm, &context.config.postgres.data_dir);
    let Duty::Standby(primary) = duty else {
        local.close();
        if *duty == Duty::Primary {
            page_cache::load(data_dir, segments, prewarm).await;
            *segments = Vec::new();
        }
        prewarm.end_pass(Warmth::default());
        return LONGEST_INTERVAL;
    };
    let begun = cpu_time();
    let shortest = match fetch(context, primary, local, segments).await {
        Ok(()) => INTERVAL,
        Err(error) => {
            tracing::debug!("cannot get the primary's hot blocks: {error:#}");
            RETRY_INTERVAL
        }
    };
    // A login that waits for a lock keeps its slot if abandoned, so the next pass awaits it again.
    if !local.is_opening() {
        local.close();
    }
    prewarm.end_pass(page_cache::load(data_dir, segments, prewarm).await);
    (cpu_time().saturating_sub(begun) * PAUSE_FACTOR).clamp(shortest, LONGEST_INTERVAL)
}

/// Replaces the plan, if the primary has a list.
async fn fetch(
    context: &Context,
    primary: &str,
    local: &mut Connection,
    segments: &mut Vec<Segment>,
) -> anyhow::Result<()> {
    let agent = peer_client::agent_at(primary, &context.reloadable.current())?;
    let mut list = Vec::new();
    agent.with_deadlines(Deadlines { change: TIMEOUT, ..Deadlines::default() }).hot_blocks(&mut list).await?;
    if !list.is_empty() {
        let budget = local.text(BUDGET).await?;
        let budget = budget.context("PostgreSQL returned no cache size")?.parse()?;
        *segments = plan(serde_json::from_slice(&list)?, budget, context.config.postgres.version);
    }
    Ok(())
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}
