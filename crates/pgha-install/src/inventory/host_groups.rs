//! The groups of hosts that every procedure distinguishes: members, ZooKeeper servers and balancers.

use super::model::{ClientPath, Cluster, Host};
use super::role::Role;

impl Host {
    /// Whether it runs PostgreSQL and an agent.
    pub fn is_member(&self) -> bool {
        self.has(Role::Postgres)
    }

    /// Whether it runs a ZooKeeper server.
    pub fn is_zookeeper(&self) -> bool {
        self.has(Role::Zookeeper)
    }

    /// Whether it routes clients.
    pub fn is_balancer(&self) -> bool {
        self.has(Role::Haproxy)
    }
}

impl Cluster {
    /// The members, in the order of the inventory.
    pub fn members(&self) -> impl Iterator<Item = &Host> {
        self.with(Role::Postgres)
    }

    /// The ZooKeeper servers, in the order of the inventory.
    pub fn zookeepers(&self) -> impl Iterator<Item = &Host> {
        self.with(Role::Zookeeper)
    }

    /// The balancers, in the order of the inventory.
    pub fn balancers(&self) -> impl Iterator<Item = &Host> {
        self.with(Role::Haproxy)
    }

    /// How clients reach one of them.
    pub fn client_path(&self) -> ClientPath {
        match &self.virtual_ip {
            Some(virtual_ip) => ClientPath::VirtualIp(virtual_ip.address),
            None if self.haproxy.is_local => ClientPath::Local,
            None if self.balancers().count() > 1 => ClientPath::MultiHost,
            None => ClientPath::Single,
        }
    }
}
