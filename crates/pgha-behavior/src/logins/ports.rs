//! The ports in front of PostgreSQL, behind which it sees the balancer's address instead of the client's.

use std::net::IpAddr;

use ipnet::IpNet;

use super::server::Server;

/// A host with HAProxy.
#[derive(Debug, Clone)]
pub struct Balancer {
    /// The address from which it connects to PostgreSQL.
    pub address: IpAddr,
    /// Whether HAProxy accepts the clients of each network. The longest prefix decides.
    pub accepted: Vec<(IpNet, bool)>,
    /// Its PgBouncer.
    pub pooler: Option<Pooler>,
}

/// PgBouncer authenticates a client by its own rules, and then logs in to PostgreSQL with the client's password.
#[derive(Debug, Clone)]
pub struct Pooler {
    /// Its HBA file and its addresses.
    pub server: Server,
    /// Whether it refuses plaintext before any rule applies.
    pub requires_tls: bool,
}

impl Balancer {
    pub(super) fn accepts(&self, client: IpAddr) -> bool {
        let matching = self.accepted.iter().filter(|(network, _)| network.contains(&client));
        matching.max_by_key(|(network, _)| network.prefix_len()).is_some_and(|(_, is_accepted)| *is_accepted)
    }
}
