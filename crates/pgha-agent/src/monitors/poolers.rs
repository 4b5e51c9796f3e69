//! Checks that the poolers serve and could be drained, and resets a `server_lifetime` that an interrupted drain has left at 0.
//!
//! The primary checks periodically. Any member checks once when its agent starts, and after it has tried to stop PostgreSQL.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::observation::{JobKind, Observation};
use pgha_core::types::name::NodeName;
use pgha_core::types::time::{Instant, Millis};
use pgha_postgres::client::error::QueryError;
use pgha_postgres::credentials::reloadable::LoadedConfig;
use tokio::task::JoinHandle;

use crate::context::Context;
use crate::pooler::{Console, DrainService, Logins};

/// Between two checks. No drain keeps the lifetime at 0 for this long.
const PAUSE: Millis = Millis::from_secs(10);

/// After a successful test login that PgBouncer has logged.
const AFTER_LOGGED_PROBE: Duration = Duration::from_secs(60);

/// After one to a pooler for reads. That keeps no server connection, so a standby logs a new session each time.
const AFTER_READ_PROBE: Duration = Duration::from_secs(300);

/// The check after a stop waits for this long, so that its logins do not compete with a handover.
const AFTER_STOP: Millis = Millis::from_secs(1);

/// In seconds. The queue of a pool that is only busy moves much faster.
const LONG_WAIT: i64 = 5;

#[derive(Default)]
pub(crate) struct PoolerWatch {
    checking: Option<JoinHandle<Poolers>>,
    /// The primary keeps its connections, because a login costs far more than a check.
    poolers: Option<Poolers>,
    due: Instant,
    /// A check has begun since this member's last drain, or since the agent started.
    has_cleaned_up: bool,
    found: Vec<Finding>,
}

struct Poolers {
    loaded: Arc<LoadedConfig>,
    endpoints: Vec<Endpoint>,
}

struct Endpoint {
    balancer: NodeName,
    client: Client,
    /// What the last check found, and whether the one before it found something too.
    failure: Option<(Finding, bool)>,
    /// No test login is due before.
    next_probe: std::time::Instant,
}

enum Client {
    /// `was_expiring`: its lifetime was 0 at the last check.
    Console {
        console: Box<Console>,
        was_expiring: bool,
    },
    Service(DrainService),
}

impl PoolerWatch {
    /// Starts a check if one is due, and returns the primary's last findings.
    pub(crate) fn poll(&mut self, context: &Arc<Context>, observation: &Observation, is_primary: bool) -> Vec<Finding> {
        let now = observation.now;
        if let Some(checked) = self.checking.take_if(|checking| checking.is_finished()) {
            self.poolers = checked.now_or_never().and_then(Result::ok);
            self.found = self.poolers.iter().flat_map(|it| &it.endpoints).filter_map(Endpoint::finding).collect();
        }
        let loaded = context.reloadable.current();
        if !is_primary || self.poolers.as_ref().is_some_and(|poolers| !Arc::ptr_eq(&poolers.loaded, &loaded)) {
            (self.poolers, self.found) = (None, Vec::new());
        }
        if observation.job.is_some_and(|job| matches!(job.kind, JobKind::Stop | JobKind::CopySlots)) {
            (self.has_cleaned_up, self.due) = (false, now + AFTER_STOP);
        } else if !is_primary && self.has_cleaned_up {
            self.due = now + AFTER_STOP;
        } else if loaded.settings.pooler.is_some() && self.checking.is_none() && now >= self.due {
            // Otherwise a lifetime of 0 may belong to another member's drain, until the next check finds it again.
            let resets_at_once = !self.has_cleaned_up || self.poolers.is_none();
            let mut poolers = self.poolers.take().unwrap_or_else(|| Poolers::new(context, loaded));
            (self.has_cleaned_up, self.due) = (true, now + PAUSE);
            self.checking = Some(tokio::spawn(async move {
                join_all(poolers.endpoints.iter_mut().map(|endpoint| endpoint.check(resets_at_once, is_primary))).await;
                poolers
            }));
        }
        self.found.clone()
    }
}

impl Poolers {
    fn new(context: &Context, loaded: Arc<LoadedConfig>) -> Self {
        let mut endpoints = Vec::new();
        for host in loaded.settings.pooler.iter().flat_map(|pooler| &pooler.balancers) {
            let consoles = Console::all_of(host, &loaded)
                .into_iter()
                .map(|console| Client::Console { console: Box::new(console), was_expiring: false });
            let service = Client::Service(DrainService::of(host, context.config.name.as_str(), &loaded));
            let endpoint = |client| Endpoint {
                balancer: host.name.clone(),
                client,
                failure: None,
                next_probe: std::time::Instant::now(),
            };
            endpoints.extend(consoles.chain([service]).map(endpoint));
        }
        Self { loaded, endpoints }
    }
}

impl Endpoint {
    async fn check(&mut self, resets_at_once: bool, is_primary: bool) {
        let (address, checked) = match &mut self.client {
            Client::Console { console, was_expiring } => {
                let lifetime = check_lifetime(console, resets_at_once || *was_expiring).await;
                *was_expiring = matches!(lifetime, Ok(true));
                let checked = match lifetime {
                    Ok(false) if is_primary => {
                        Box::pin(check_clients(console, &self.balancer, &mut self.next_probe)).await
                    }
                    Ok(_) => Ok(None),
                    Err(error) => Err(error),
                };
                (console.address.clone(), checked.map_err(|error| error.to_string()))
            }
            Client::Service(service) => {
                let answer = service.request(Logins::Hold).await;
                (service.address.clone(), answer.map(|_| None).map_err(|error| error.to_string()))
            }
        };
        let balancer = self.balancer.clone();
        let found = checked.unwrap_or_else(|why| Some(Finding::PoolerUnreachable { balancer, address, why }));
        self.failure = found.map(|finding| (finding, self.failure.is_some()));
    }

    /// A single failure, as during a restart of the pooler, is not reported.
    fn finding(&self) -> Option<Finding> {
        let (finding, is_repeated) = self.failure.clone()?;
        is_repeated.then_some(finding)
    }
}

/// Checks that clients can log in and get a server connection.
async fn check_clients(
    console: &mut Console,
    balancer: &NodeName,
    next_probe: &mut std::time::Instant,
) -> Result<Option<Finding>, QueryError> {
    let pools = console.pools().await?;
    // The installer may not have created the lookup role yet. After a failed probe, PgBouncer would refuse the first client.
    if pools.is_empty() {
        return Ok(None);
    }
    let (balancer, address) = (balancer.clone(), console.address.clone());
    let now = std::time::Instant::now();
    if now >= *next_probe {
        *next_probe = match console.probe_login(&pools).await {
            Err(error) => return Ok(Some(Finding::PoolerLoginsFail { balancer, address, why: error.to_string() })),
            Ok(_) if !console.writes => now + AFTER_READ_PROBE,
            Ok(false) => now + AFTER_LOGGED_PROBE,
            Ok(true) => now,
        };
    }
    let starved = pools.iter().find(|pool| pool.is_starved());
    Ok(starved.or_else(|| pools.iter().find(|pool| pool.longest_wait >= LONG_WAIT)).map(|pool| {
        Finding::PoolerStarved {
            balancer,
            address,
            role: pool.user.escape_debug().to_string(),
            database: pool.database.escape_debug().to_string(),
        }
    }))
}

/// Returns whether the lifetime remains 0.
async fn check_lifetime(console: &mut Console, resets: bool) -> Result<bool, QueryError> {
    let is_expiring = console.expires_connections().await?;
    if is_expiring && resets {
        console.reset_lifetime().await?;
        tracing::info!(address = console.address, "reset a pooler's server_lifetime");
    }
    Ok(is_expiring && !resets)
}
