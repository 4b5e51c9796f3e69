//! ZooKeeper's ensemble: who votes in it, as its servers tell.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::inventory::model::{ZOOKEEPER_PEER_PORTS, endpoint};

/// An ensemble that serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ensemble {
    /// Version of its list of servers: the transaction that made it.
    pub version: i64,
    /// The servers that vote.
    pub voters: Voters,
    /// The list says where servers take clients in clear, and overrules their own settings by that.
    pub lists_clients: bool,
}

impl Ensemble {
    /// Reads what a server answers to `conf`; one without a quorum tells nothing.
    pub fn read(text: &str) -> Option<Self> {
        let version = text.lines().find_map(|line| line.strip_prefix("version="))?;
        let voters = Some(Voters::read(text)).filter(|voters| !voters.0.is_empty())?;
        let lists_clients = text.lines().any(|line| line.starts_with("server.") && line.contains(';'));
        Some(Self { version: i64::from_str_radix(version.trim(), 16).ok()?, voters, lists_clients })
    }
}

/// How far the hosts are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// Some servers are still to be made. The ensemble gets no smaller until they are there.
    Underway,
    /// All that can be made are there.
    Complete,
}

/// Servers that vote: the address of each, by its number.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Voters(pub BTreeMap<usize, String>);

impl Voters {
    /// Reads lines as ZooKeeper's configuration has them, and leaves out servers that only watch.
    pub fn read(text: &str) -> Self {
        let server = |line: &str| {
            let (number, place) = line.strip_prefix("server.")?.split_once('=')?;
            let place = place.split(';').next()?;
            let place = place.strip_suffix(":participant")?;
            Some((number.parse().ok()?, plain(place.rsplitn(3, ':').last()?)))
        };
        Self(text.lines().filter_map(server).collect())
    }

    /// The number of the server at an address.
    pub fn number_at(&self, address: &str) -> Option<usize> {
        let address = plain(address);
        self.0.iter().find(|(_, at)| **at == address).map(|(number, _)| *number)
    }

    /// Whether two addresses are one.
    pub fn is_same(one: &str, other: &str) -> bool {
        plain(one) == plain(other)
    }

    /// Adds a server.
    pub fn insert(&mut self, number: usize, address: &str) {
        self.0.insert(number, plain(address));
    }

    /// Who is to vote next, where these do now and the inventory has others, of which some are `serving`.
    #[must_use]
    pub fn next(&self, inventory: Self, serving: &[&str], progress: Progress) -> Self {
        let is_ready = |number: &usize, address: &str| {
            self.0.contains_key(number) || serving.iter().any(|at| Self::is_same(at, address))
        };
        let mut next = Self(inventory.0.into_iter().filter(|(number, address)| is_ready(number, address)).collect());
        if progress == Progress::Underway {
            for (number, address) in &self.0 {
                if next.0.len() < self.0.len() && !next.0.contains_key(number) {
                    next.insert(*number, address);
                }
            }
            // Of two servers none may fail, of four only one.
            if next.0.len().is_multiple_of(2) {
                return self.clone();
            }
        }
        next
    }

    /// Their lines in ZooKeeper's configuration.
    pub fn lines(&self) -> Vec<String> {
        self.0.iter().map(|(number, address)| line(*number, address, "participant")).collect()
    }
}

/// The line of a server that hears what the ensemble does, and does not vote.
pub fn watcher(number: usize, address: &str) -> String {
    line(number, &plain(address), "observer")
}

/// Without its port for clients: it has that from its own settings.
fn line(number: usize, address: &str, role: &str) -> String {
    let (follow, elect) = ZOOKEEPER_PEER_PORTS;
    format!("server.{number}={}:{elect}:{role}", endpoint(address, follow))
}

/// An address in one form, whoever has written it.
fn plain(address: &str) -> String {
    let bare = address.trim_start_matches('[').trim_end_matches(']');
    bare.parse::<IpAddr>().map_or_else(|_| address.to_owned(), |address| address.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_server_tells_is_read() {
        let told = "clientPort=2181\nserverId=1\nmembership: \n\
                    server.1=10.0.0.1:2888:3888:participant;0.0.0.0:2181\n\
                    server.2=[fd00:0:0:0:0:0:0:2]:2888:3888:participant;0.0.0.0:2181\n\
                    server.3=db3:2888:3888:participant\nserver.4=db4:2888:3888:observer;0.0.0.0:2181\nversion=100000002";
        let ensemble = Ensemble::read(told).unwrap();
        assert_eq!(ensemble.version, 0x1_0000_0002);
        assert_eq!(ensemble.voters.number_at("fd00::2"), Some(2));
        assert_eq!(
            ensemble.voters.lines(),
            [
                "server.1=10.0.0.1:2888:3888:participant",
                "server.2=[fd00::2]:2888:3888:participant",
                "server.3=db3:2888:3888:participant"
            ]
        );
        assert_eq!(Voters::read(&ensemble.voters.lines().join("\n")), ensemble.voters);
        assert_eq!(Ensemble::read("This ZooKeeper instance is not currently serving requests\n"), None);
        assert_eq!(watcher(4, "db4"), "server.4=db4:2888:3888:observer");
        let without = told.replace(";0.0.0.0:2181", "");
        assert!(ensemble.lists_clients && !Ensemble::read(&without).unwrap().lists_clients);
    }

    #[test]
    fn a_server_votes_when_it_serves_and_nobody_leaves_before_there_is_another() {
        let voters = |servers: &[(usize, &str)]| {
            let mut voters = Voters::default();
            for (number, address) in servers {
                voters.insert(*number, address);
            }
            voters
        };
        let now = voters(&[(1, "a"), (2, "b"), (3, "c")]);
        let wanted = || voters(&[(1, "a"), (2, "b"), (4, "d")]);
        assert_eq!(now.next(wanted(), &["a", "b"], Progress::Underway), now);
        assert_eq!(now.next(wanted(), &["a", "b", "d"], Progress::Underway), wanted());
        assert_eq!(now.next(wanted(), &["a", "b"], Progress::Complete), voters(&[(1, "a"), (2, "b")]));
        let five = || voters(&[(1, "a"), (2, "b"), (3, "c"), (4, "d"), (5, "e")]);
        assert_eq!(now.next(five(), &["d"], Progress::Underway), now, "one is still to come");
        assert_eq!(now.next(five(), &["d", "e"], Progress::Underway), five());
        let alone = || voters(&[(2, "b")]);
        assert_eq!(now.next(alone(), &["b"], Progress::Underway), now);
        assert_eq!(now.next(alone(), &["b"], Progress::Complete), alone());
    }
}
