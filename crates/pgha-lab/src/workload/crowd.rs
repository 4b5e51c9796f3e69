//! Many direct connections that are mostly idle. Each inserts a row every five seconds, and reconnects after an error.

use std::{thread, time::Duration};

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::{Settings, Workload};
use crate::{
    Error, Result, Target,
    cluster::{Cluster, DATABASES},
    sql::Server,
    wait::until,
};

/// The `max_connections` for the largest crowd.
pub const MAX_CONNECTIONS: u32 = 2100;
/// All clients may log in at once. One that gave up would queue behind the other logins again and again.
pub const TIMEOUT: Duration = Duration::from_mins(2);
/// Counts the application's sessions.
pub const SESSIONS: &str = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'";

const THINK_TIME: Duration = Duration::from_secs(5);
const LOGINS: Duration = Duration::from_mins(10);

/// Starts the clients on a healthy cluster.
pub fn start(cluster: &Cluster<'_>, login: &Server, connections: u32) -> Result<Workload> {
    let raised =
        getrlimit(Resource::RLIMIT_NOFILE).and_then(|(_, most)| setrlimit(Resource::RLIMIT_NOFILE, most, most));
    raised.map_err(|error| Error::State(format!("cannot raise the limit of open files: {error}")))?;
    share_cpu(cluster)?;
    Workload::start(Settings {
        writers: connections,
        think_time: Some(THINK_TIME),
        connect_timeout: TIMEOUT,
        statement_timeout: TIMEOUT,
        ..Settings::new(login.clone())
    })
}

/// To be repeated after PostgreSQL has restarted. Otherwise each backend weighs as much as the agent, whatever the units'
/// `CPUWeight`.
pub fn share_cpu(cluster: &Cluster<'_>) -> Result<()> {
    DATABASES.iter().try_for_each(|name| cluster.host(name)?.share_cpu(&Target::process("postgres")))
}

/// Waits until the primary has a session of each client.
pub fn await_connected(cluster: &Cluster<'_>, connections: u32) -> Result<()> {
    until("a session of each client", LOGINS, || {
        thread::sleep(Duration::from_millis(500));
        Ok(cluster.write(SESSIONS).map_err(|error| error.to_string()).and_then(|rows| {
            let sessions = rows.into_iter().flatten().flatten().next().unwrap_or_default();
            if sessions.parse().is_ok_and(|count: u32| count >= connections) { Ok(()) } else { Err(sessions) }
        }))
    })
}
