//! The steps of a drain. Clients are served during all but the last, which takes as long as their open transactions.

use std::fmt::Display;
use std::io;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use pgha_core::config::Pooler;
use pgha_core::decide::action::Drain;
use pgha_core::types::address::Address;
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Millis;
use pgha_core::wire::rest::source_server_name;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::psql::PsqlSession;
use pgha_postgres::system::wait::Wait;
use tokio::time::sleep;

use super::console::{Console, ServerConnection};
use super::drain_service::{DrainService, Logins};
use super::sessions::{self, Server, Session};
use crate::context::Context;

/// Between two polls while clients are slowed down or held.
const PAUSE: Duration = Duration::from_millis(5);
/// Between two polls for long transactions.
const LONG_PAUSE: Duration = Duration::from_millis(50);
/// A transaction of this age is waited for before any client is held, and so is every one that began before the drain.
const LONG: Duration = Duration::from_secs(1);
/// A pooler closes expired idle connections three times a second.
const IDLE_TIMEOUT: Duration = Duration::from_millis(500);
/// The wait for logins under way on a host whose connections may never all close, because a pooler there is skipped.
const LOGIN_TIMEOUT: Duration = Duration::from_millis(200);
/// What a drain can take besides its two waits for transactions: slow health checks, and poolers that do not answer.
const OVERHEAD: Millis = Millis::from_secs(10);

/// A transaction took too long, and clients are served as before. The text names it.
#[derive(Debug)]
pub(crate) struct CalledOff(pub(crate) String);

/// One drain of all poolers.
pub(crate) struct PoolerDrain {
    balancers: Vec<Balancer>,
    postgres: Server,
    /// This member's pooled sessions at the last poll that PostgreSQL answered.
    sessions: Vec<Session>,
    /// PostgreSQL has answered the last poll.
    is_listed: bool,
    timeout: Duration,
    may_call_off: bool,
}

/// A host with HAProxy and its poolers. Whatever fails to answer is left out for the rest of the drain.
struct Balancer {
    name: NodeName,
    service: Option<DrainService>,
    pools: Vec<Pool>,
    /// HAProxy has pooled connections to this member, or may still open one.
    is_busy: bool,
}

/// One pooler process.
struct Pool {
    console: Console,
    is_skipped: bool,
    /// Its connections to this member at the last poll.
    connections: Vec<ServerConnection>,
    /// The databases with session pooling.
    session_databases: Vec<String>,
    /// This drain has changed its `server_lifetime`.
    expires: bool,
}

impl PoolerDrain {
    /// The longest time that a drain adds to a stop.
    pub(crate) fn longest(pooler: &Pooler) -> Millis {
        Millis(2 * pooler.drain_timeout_ms) + OVERHEAD
    }

    /// Connects to the poolers; `None` if there is nothing to drain.
    pub(crate) async fn open(context: &Context, drain: Drain) -> Option<Self> {
        let postgres = Server::Local(Box::new(Connection::new(&context.config, Duration::from_secs(1))));
        Self::connect(context, drain, context.config.name.as_str(), postgres, Logins::Hold).await
    }

    /// The same for the primary of an adoption's source. HAProxy holds its logins on request, without a failing health check.
    pub(crate) async fn open_source(
        context: &Context,
        drain: Drain,
        address: &Address,
        session: PsqlSession,
    ) -> Option<Self> {
        Self::connect(context, drain, &source_server_name(address), Server::Source(Box::new(session)), Logins::Admit)
            .await
    }

    /// `usual` is the request that changes nothing for this server.
    async fn connect(context: &Context, drain: Drain, name: &str, postgres: Server, usual: Logins) -> Option<Self> {
        let loaded = context.reloadable.current();
        let pooler = loaded.settings.pooler.as_ref().filter(|_| drain != Drain::Skip)?;
        let pool = |console| Pool {
            console,
            is_skipped: false,
            connections: Vec::new(),
            session_databases: Vec::new(),
            expires: false,
        };
        let balancers = pooler.balancers.iter().map(|host| Balancer {
            name: host.name.clone(),
            service: Some(DrainService::of(host, name, &loaded)),
            pools: Console::all_of(host, &loaded).into_iter().map(pool).collect(),
            is_busy: false,
        });
        let mut balancers: Vec<Balancer> = balancers.collect();
        join_all(balancers.iter_mut().map(|balancer| balancer.connect(usual))).await;
        Some(Self {
            balancers,
            postgres,
            sessions: Vec::new(),
            is_listed: false,
            timeout: pooler.drain_timeout(),
            may_call_off: drain == Drain::Required,
        })
    }

    /// Waits for long transactions while all clients are served. Afterwards HAProxy admits pooled logins even if the
    /// health check fails, until [`Self::finish`].
    pub(crate) async fn await_long_transactions(&mut self) -> Result<(), CalledOff> {
        tracing::info!("drain: checking for long transactions");
        let begun = Instant::now();
        self.poll(Logins::Admit).await;
        while !self.older_than(LONG.min(begun.elapsed())).is_empty() && begun.elapsed() < self.timeout {
            sleep(LONG_PAUSE).await;
            self.poll(Logins::Admit).await;
        }
        let long = self.older_than(self.timeout);
        self.call_off_for(&long)?;
        // The stop would end them anyway, but only after all other clients had waited for them.
        for session in &long {
            tracing::warn!(%session, "drain: ending a long transaction");
            if let Err(error) = sessions::terminate(&mut self.postgres, session.pid, self.timeout).await {
                tracing::warn!(%error, pid = session.pid, "cannot terminate a session");
            }
        }
        tracing::info!("drain: turning new connections away");
        Ok(())
    }

    /// Closes all pooled connections to this member. Its health checks must be failing, so that HAProxy opens no new ones.
    pub(crate) async fn finish(mut self) -> Result<(), CalledOff> {
        self.close_idle_connections().await;
        tracing::info!("drain: holding pooled logins");
        let begun = Instant::now();
        let is_drained = self.await_drained().await;
        let open = self.older_than(Duration::ZERO);
        let outcome = self.call_off_for(&open).and_then(|()| if is_drained { Ok(()) } else { self.call_off_if_busy() });
        if outcome.is_err() {
            join_all(self.balancers.iter_mut().map(|balancer| balancer.request(Logins::Admit))).await;
        }
        join_all(self.balancers.iter_mut().map(Balancer::reset_lifetimes)).await;
        outcome?;
        if is_drained {
            tracing::info!(millis = begun.elapsed().as_millis(), "drain: complete");
        } else if open.is_empty() {
            tracing::warn!(why = "pooled connections are still open, without a known transaction", "drain: timed out");
        } else {
            tracing::warn!(why = sessions::still_running(&open, self.timeout), "drain: timed out");
        }
        Ok(())
    }

    /// Idle connections close only on the pooler's timer, so that wait comes before logins are held. No new ones appear:
    /// from here on, each connection is opened for a waiting client and closed after its transaction.
    async fn close_idle_connections(&mut self) {
        tracing::info!("drain: closing idle pooled connections");
        let wait = Wait::up_to(IDLE_TIMEOUT, 2 * PAUSE);
        loop {
            self.poll(Logins::Admit).await;
            self.expire_connections().await;
            if !self.connections().any(|connection| connection.is_idle) || !wait.again().await {
                return;
            }
        }
    }

    /// Returns false at the timeout.
    async fn await_drained(&mut self) -> bool {
        let begun = Instant::now();
        loop {
            self.poll(Logins::Hold).await;
            let is_awaited =
                |balancer: &Balancer| balancer.is_busy && (begun.elapsed() < LOGIN_TIMEOUT || balancer.is_complete());
            // HAProxy does not count the connections that its old process keeps after a reload.
            if self.sessions.is_empty() && !self.balancers.iter().any(is_awaited) {
                return true;
            }
            if begun.elapsed() >= self.timeout {
                return false;
            }
            self.expire_connections().await;
            self.end_session_pooling().await;
            sleep(PAUSE).await;
        }
    }

    /// With session pooling a client never releases its connection, and the stop ends its session as on the direct ports.
    /// That comes last, when no transaction is left that could call the stop off.
    async fn end_session_pooling(&mut self) {
        let is_kept = |session: &Session| {
            let mut pools = self.balancers.iter().flat_map(|balancer| &balancer.pools);
            pools.any(|pool| pool.session_databases.contains(&session.database))
        };
        if self.sessions.is_empty() || !self.sessions.iter().all(is_kept) {
            return;
        }
        if let Err(error) = sessions::terminate_all(&mut self.postgres, &self.sessions).await {
            tracing::debug!(%error, "cannot terminate the sessions");
        }
    }

    /// Asks HAProxy, the poolers and PostgreSQL, in this order: a login that HAProxy has counted may complete meanwhile.
    async fn poll(&mut self, logins: Logins) {
        join_all(self.balancers.iter_mut().map(|balancer| balancer.request(logins))).await;
        join_all(self.balancers.iter_mut().map(Balancer::list_connections)).await;
        let listed = sessions::list(&mut self.postgres).await;
        self.is_listed = listed.is_ok();
        let mut sessions = match listed {
            Ok(sessions) => sessions,
            Err(error) => {
                tracing::debug!(%error, "cannot list the sessions");
                return;
            }
        };
        let is_same = |session: &Session, it: &ServerConnection| session.pid == it.pid && session.user == it.user;
        for pool in self.balancers.iter_mut().flat_map(|balancer| &mut balancer.pools) {
            pool.connections.retain(|connection| sessions.iter().any(|session| is_same(session, connection)));
        }
        sessions.retain(|session| self.connections().any(|connection| is_same(session, connection)));
        self.sessions = sessions;
    }

    async fn expire_connections(&mut self) {
        join_all(self.balancers.iter_mut().map(Balancer::expire_connections)).await;
    }

    fn connections(&self) -> impl Iterator<Item = &ServerConnection> {
        self.balancers.iter().flat_map(|balancer| &balancer.pools).flat_map(|pool| &pool.connections)
    }

    fn older_than(&self, limit: Duration) -> Vec<Session> {
        self.sessions.iter().filter(|session| session.has_transaction_older_than(limit)).cloned().collect()
    }

    fn call_off_for(&self, sessions: &[Session]) -> Result<(), CalledOff> {
        if sessions.is_empty() || !self.may_call_off {
            return Ok(());
        }
        Err(called_off(sessions::still_running(sessions, self.timeout)))
    }

    /// For a pooled session that hides its transaction, or if PostgreSQL is too busy to list its sessions. A connection that only
    /// HAProxy knows of has no transaction, and must not block every switchover.
    fn call_off_if_busy(&self) -> Result<(), CalledOff> {
        let is_unknown = self.may_call_off && (!self.is_listed || !self.sessions.is_empty());
        match self.balancers.iter().find(|balancer| is_unknown && balancer.is_busy && balancer.is_complete()) {
            Some(Balancer { name, .. }) => Err(called_off(format!(
                "connections through the pooler on {name} are still open after {:?}",
                self.timeout
            ))),
            None => Ok(()),
        }
    }
}

impl Balancer {
    /// None of its poolers is skipped.
    fn is_complete(&self) -> bool {
        self.pools.iter().all(|pool| !pool.is_skipped)
    }

    /// All at once, so that a lost host costs one timeout.
    async fn connect(&mut self, logins: Logins) {
        let pools = join_all(self.pools.iter_mut().map(|pool| pool.connect(&self.name)));
        let (_, _is_busy) = tokio::join!(pools, request(&mut self.service, &self.name, logins));
    }

    async fn request(&mut self, logins: Logins) {
        let answer = request(&mut self.service, &self.name, logins).await;
        self.is_busy = answer == Ok(true);
        if answer == Err(io::ErrorKind::TimedOut) {
            // Each pooler of a lost host would cost another timeout, and none has a connection that works without HAProxy.
            self.pools.iter_mut().for_each(|pool| pool.skip(&self.name, &"its HAProxy does not respond"));
        }
    }

    async fn list_connections(&mut self) {
        join_all(self.pools.iter_mut().map(|pool| pool.list_connections(&self.name))).await;
    }

    /// Spares a pooler without connections to this member. It is repeated at each poll, because another member may have
    /// reset the lifetime after a drain of its own.
    async fn expire_connections(&mut self) {
        for pool in self.pools.iter_mut().filter(|pool| !pool.connections.is_empty()) {
            pool.expires = true;
            if let Err(error) = pool.console.expire_connections().await {
                pool.skip(&self.name, &error);
            }
        }
    }

    /// What fails here is left to the periodic check of the poolers.
    async fn reset_lifetimes(&mut self) {
        for pool in self.pools.iter_mut().filter(|pool| pool.expires && !pool.is_skipped) {
            if let Err(error) = pool.console.reset_lifetime().await {
                pool.skip(&self.name, &error);
            }
        }
    }
}

impl Pool {
    async fn connect(&mut self, balancer: &NodeName) {
        match self.console.session_databases().await {
            Ok(names) => self.session_databases = names,
            Err(error) => self.skip(balancer, &error),
        }
    }

    async fn list_connections(&mut self, balancer: &NodeName) {
        if !self.is_skipped {
            match self.console.server_connections().await {
                Ok(connections) => self.connections = connections,
                Err(error) => self.skip(balancer, &error),
            }
        }
    }

    fn skip(&mut self, balancer: &NodeName, error: &impl Display) {
        warn_skipped(balancer, &self.console.address, error);
        self.is_skipped = true;
        self.connections.clear();
    }
}

/// Whether HAProxy is busy; false if it has failed to answer before.
async fn request(
    service: &mut Option<DrainService>,
    balancer: &NodeName,
    logins: Logins,
) -> Result<bool, io::ErrorKind> {
    let Some(reachable) = service else { return Ok(false) };
    match reachable.request(logins).await {
        Ok(is_busy) => Ok(is_busy),
        Err(error) => {
            warn_skipped(balancer, &reachable.address, &error);
            *service = None;
            Err(error.kind())
        }
    }
}

fn called_off(why: String) -> CalledOff {
    tracing::warn!(why, "drain: called off");
    CalledOff(why)
}

fn warn_skipped(balancer: &NodeName, address: &str, error: &impl Display) {
    tracing::warn!(%balancer, address, %error, "drain: skipping a pooler that does not answer");
}
