//! Limits the REST connections per client and in total, so that no client can use up the agent's file descriptors.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The limit per address; a load balancer needs two or three.
const EACH: usize = 200;

/// The total limit. The unit's `LimitNOFILE=` is thirty times as high.
const ALL: usize = 2000;

#[derive(Debug, Clone, Default)]
pub(super) struct ConnectionLimiter(Arc<Mutex<HashMap<IpAddr, Client>>>);

#[derive(Debug, Default)]
struct Client {
    connections: usize,
    /// Its excess has been logged.
    told: bool,
}

/// A connection that counts until this is dropped.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    limiter: ConnectionLimiter,
    client: IpAddr,
}

impl ConnectionLimiter {
    fn clients(&self) -> MutexGuard<'_, HashMap<IpAddr, Client>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Admits one more connection; `None` at the limit.
    pub(super) fn enter(&self, client: IpAddr) -> Option<ConnectionPermit> {
        let mut clients = self.clients();
        let all: usize = clients.values().map(|client| client.connections).sum();
        let known = clients.entry(client).or_default();
        if known.connections < EACH && all < ALL {
            known.connections += 1;
            return Some(ConnectionPermit { limiter: self.clone(), client });
        }
        if !std::mem::replace(&mut known.told, true) {
            tracing::warn!(%client, connections = known.connections, all, "too many REST connections; rejecting new ones");
        }
        None
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut clients = self.limiter.clients();
        if let Some(client) = clients.get_mut(&self.client) {
            client.connections -= 1;
        }
        clients.retain(|_, client| client.connections > 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_opens_connections_without_end_keeps_nobody_else_out() {
        let (limiter, greedy) = (ConnectionLimiter::default(), IpAddr::from([10, 0, 0, 1]));
        let mut places: Vec<ConnectionPermit> = std::iter::from_fn(|| limiter.enter(greedy)).take(ALL).collect();
        assert_eq!(places.len(), EACH);
        let other = limiter.enter(IpAddr::from([10, 0, 0, 2]));
        assert!(other.is_some());
        places.pop();
        assert!(limiter.enter(greedy).is_some());
        places.clear();
        drop(other);
        assert!(limiter.clients().is_empty());
        let many: Vec<ConnectionPermit> = (0..4000_u16)
            .filter_map(|client| limiter.enter(IpAddr::from([10, 1, client.to_be_bytes()[0], client.to_be_bytes()[1]])))
            .collect();
        assert_eq!(many.len(), ALL);
    }
}
