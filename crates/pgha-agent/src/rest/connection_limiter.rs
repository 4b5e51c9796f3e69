//! How many connections each client may have: one that opens them without end takes no file descriptor that the loop needs.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Connections of one address; a balancer needs two or three.
const EACH: usize = 200;

/// Connections of everybody. The process may have thirty times as many files (`LimitNOFILE=` of the unit).
const ALL: usize = 2000;

/// See the module.
#[derive(Debug, Clone, Default)]
pub(super) struct Crowd(Arc<Mutex<HashMap<IpAddr, Client>>>);

#[derive(Debug, Default)]
struct Client {
    connections: usize,
    /// That it has too many is in the log.
    told: bool,
}

/// A connection that counts until this is dropped.
#[derive(Debug)]
pub(super) struct Place {
    crowd: Crowd,
    client: IpAddr,
}

impl Crowd {
    fn clients(&self) -> MutexGuard<'_, HashMap<IpAddr, Client>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A place for one more connection; `None` where there is none.
    pub(super) fn enter(&self, client: IpAddr) -> Option<Place> {
        let mut clients = self.clients();
        let all: usize = clients.values().map(|client| client.connections).sum();
        let known = clients.entry(client).or_default();
        if known.connections < EACH && all < ALL {
            known.connections += 1;
            return Some(Place { crowd: self.clone(), client });
        }
        if !std::mem::replace(&mut known.told, true) {
            tracing::warn!(%client, connections = known.connections, all, "too many REST connections; rejecting new ones");
        }
        None
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut clients = self.crowd.clients();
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
        let (crowd, greedy) = (Crowd::default(), IpAddr::from([10, 0, 0, 1]));
        let mut places: Vec<Place> = std::iter::from_fn(|| crowd.enter(greedy)).take(ALL).collect();
        assert_eq!(places.len(), EACH);
        let other = crowd.enter(IpAddr::from([10, 0, 0, 2]));
        assert!(other.is_some());
        places.pop();
        assert!(crowd.enter(greedy).is_some());
        places.clear();
        drop(other);
        assert!(crowd.clients().is_empty());
        let many: Vec<Place> = (0..4000_u16)
            .filter_map(|client| crowd.enter(IpAddr::from([10, 1, client.to_be_bytes()[0], client.to_be_bytes()[1]])))
            .collect();
        assert_eq!(many.len(), ALL);
    }
}
