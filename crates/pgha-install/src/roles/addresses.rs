//! The addresses behind the inventory's host names and `samenet`, from the hosts' interfaces.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::Ipv4Net;

use crate::host::facts::{Device, Facts};
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};
use crate::inventory::network::Network;

#[derive(Clone, Copy)]
pub(super) struct Addresses<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) all: &'a BTreeMap<String, Facts>,
}

impl<'a> Addresses<'a> {
    fn interfaces(self, host: &Host) -> &'a [Device] {
        self.all.get(host.name.as_str()).map_or(&[], |facts| facts.devices.as_slice())
    }

    /// The addresses from which a host connects to the others.
    pub(super) fn of(self, host: &Host) -> Vec<Network> {
        if let Some(address) = Network::parse(&host.cluster_address) {
            return vec![address];
        }
        let addresses = self.interfaces(host).iter().map(|it| Network::from(Ipv4Net::from(it.address.addr())));
        addresses.filter(|address| !Network::LOOPBACK.contains(*address)).collect()
    }

    /// The subnets to which a host is directly connected.
    pub(super) fn subnets(self, host: &Host) -> impl Iterator<Item = Network> + use<'a> {
        self.interfaces(host).iter().map(|it| Network::from(it.address))
    }

    /// The networks of a list such as `clients`, as PostgreSQL on the members reads it.
    pub(super) fn networks(self, list: &[impl AsRef<str>]) -> BTreeSet<Network> {
        let networks = |entry: &str| -> Vec<Network> {
            match entry {
                "samenet" => self.cluster.with(Role::Postgres).flat_map(|host| self.subnets(host)).collect(),
                "samehost" => self.cluster.with(Role::Postgres).flat_map(|host| self.of(host)).collect(),
                _ => Network::parse(entry).into_iter().collect(),
            }
        };
        list.iter().flat_map(|entry| networks(entry.as_ref())).collect()
    }

    pub(super) fn covers(self, networks: &BTreeSet<Network>, host: &Host) -> bool {
        self.of(host).into_iter().any(|address| networks.iter().any(|network| network.contains(address)))
    }
}
