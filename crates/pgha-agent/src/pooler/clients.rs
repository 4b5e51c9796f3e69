//! Finds the client that a pooled session serves. The poolers are asked on demand, so that transactions pay nothing for it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use pgha_core::wire::rest::Activity;
use pgha_postgres::client::error::QueryError;
use pgha_postgres::credentials::reloadable::LoadedConfig;
use tokio::time::timeout;

use super::console::Console;

/// For one pooler. A lost balancer delays each sample by this.
const TIMEOUT: Duration = Duration::from_millis(1500);

/// A backend's pid, role and database. A pooler does not know on which member it is.
type Backend = (i32, String, String);

/// The clients that held a server connection when the poolers were asked.
#[derive(Default)]
pub(crate) struct PooledClients {
    /// Each with its balancer and its address. There are several if backends of different members look alike.
    clients: BTreeMap<Backend, Vec<(String, String)>>,
    warnings: Vec<String>,
}

impl PooledClients {
    pub(crate) async fn ask(loaded: &LoadedConfig) -> Self {
        let mut requests = Vec::new();
        for host in loaded.settings.pooler.iter().flat_map(|pooler| &pooler.balancers) {
            for mut console in Console::all_of(host, loaded) {
                let balancer = host.name.to_string();
                requests.push(async move { (balancer, timeout(TIMEOUT, linked(&mut console)).await) });
            }
        }
        let mut found = Self::default();
        for (balancer, answer) in join_all(requests).await {
            match answer.unwrap_or(Err(QueryError::Timeout(TIMEOUT))) {
                Ok(links) => {
                    for (backend, address) in links {
                        found.clients.entry(backend).or_default().push((balancer.clone(), address));
                    }
                }
                Err(error) => {
                    found.warnings.push(format!("cannot name the clients of a pooler on {balancer}: {error}"));
                }
            }
        }
        found.warnings.dedup();
        found
    }

    /// Puts them into a sample that ended `elapsed` after the request. A younger transaction may be another client's.
    pub(crate) fn name(self, activity: &mut Activity, elapsed: Duration) {
        for session in &mut activity.sessions {
            let age = Duration::from_millis(session.transaction_ms.or(session.state_ms).unwrap_or_default());
            let (user, database) = (session.user.clone(), session.database.clone());
            let backend = (session.pid, user.unwrap_or_default(), database.unwrap_or_default());
            if let Some([(balancer, address)]) = self.clients.get(&backend).map(Vec::as_slice)
                && age >= elapsed
            {
                (session.pooler, session.client) = (Some(balancer.clone()), Some(address.clone()));
            }
        }
        activity.warnings.extend(self.warnings);
    }
}

/// Each backend that serves a client of this pooler, with that client's address.
async fn linked(console: &mut Console) -> Result<Vec<(Backend, String)>, QueryError> {
    let mut backends = BTreeMap::new();
    for row in console.run("SHOW SERVERS").await? {
        if row.try_get::<String>("state")? == "active" {
            let backend: Backend = (row.try_get("remote_pid")?, row.try_get("user")?, row.try_get("database")?);
            backends.insert(row.try_get::<String>("ptr")?, backend);
        }
    }
    let mut links = Vec::new();
    // The list of clients can be long.
    if !backends.is_empty() {
        for row in console.run("SHOW CLIENTS").await? {
            if let Some(backend) = row.try_get::<Option<String>>("link")?.and_then(|link| backends.remove(&link)) {
                let (host, port): (String, i32) = (row.try_get("addr")?, row.try_get("port")?);
                links.push((
                    backend,
                    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") },
                ));
            }
        }
    }
    Ok(links)
}
