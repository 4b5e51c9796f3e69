//! Settings of the workload's clients.

use std::time::Duration;

use crate::sql::Server;

/// See the module.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The balancer's read-write port.
    pub server: Server,
    /// Without a balancer: the other servers, which the writers of a `Workload` try in turn after a failure.
    pub alternatives: Vec<Server>,
    /// How many clients write at once.
    pub writers: u32,
    /// A client gives up connecting after this time.
    pub connect_timeout: Duration,
    /// A client gives up waiting for a commit after this time.
    pub statement_timeout: Duration,
    /// Between two attempts to connect.
    pub retry_pause: Duration,
    /// Between two rows of one client, if they pause at all.
    pub think_time: Option<Duration>,
    /// Writers use a named prepared statement, which PgBouncer supports only since 1.21.
    pub prepare: bool,
}

impl Settings {
    /// Four clients with the patience of usual applications.
    pub fn new(server: Server) -> Self {
        Self {
            server,
            alternatives: Vec::new(),
            writers: 4,
            connect_timeout: Duration::from_secs(2),
            statement_timeout: Duration::from_secs(3),
            retry_pause: Duration::from_millis(50),
            think_time: None,
            prepare: true,
        }
    }

    /// The same with at most 200 rows a second, for what takes minutes. Clients that never pause take every CPU that the
    /// hosts share, and slow the installer down.
    pub fn paced(server: Server) -> Self {
        Self { think_time: Some(Duration::from_millis(20)), ..Self::new(server) }
    }

    /// For the whole of a long procedure, which needs the CPU itself. The writers work through any pooler, and wait for `timeout`.
    pub fn beside_procedure(server: Server, timeout: Duration) -> Self {
        Self {
            writers: 3,
            prepare: false,
            connect_timeout: timeout,
            statement_timeout: timeout,
            think_time: Some(Duration::from_millis(80)),
            ..Self::new(server)
        }
    }

    /// Goes on to the next of the alternatives, if there are any.
    pub(super) fn rotate(&mut self) {
        for other in self.alternatives.iter_mut().rev() {
            std::mem::swap(&mut self.server, other);
        }
    }

    /// For an emulated host, where a login takes a second of CPU time. Clients that gave up on it and retried would starve each
    /// other, and the agent.
    pub(crate) fn emulated(server: Server) -> Self {
        let (timeout, think_time) = (Duration::from_secs(30), Some(Duration::from_millis(150)));
        Self { writers: 2, connect_timeout: timeout, statement_timeout: timeout, think_time, ..Self::new(server) }
    }
}
