//! IPv4 networks. PostgreSQL and HAProxy listen only on IPv4.

use std::fmt;
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

/// A network; its address has no host bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Network(Ipv4Net);

impl Network {
    pub(crate) const ALL: Self = Self(Ipv4Net::new_assert(Ipv4Addr::UNSPECIFIED, 0));
    pub(crate) const LOOPBACK: Self = Self(Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8));

    /// Parses CIDR notation or a single address. Like PostgreSQL and unlike `ipnet`, it accepts a prefix such as `/+8`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (address, prefix) = text.split_once('/').unwrap_or((text, "32"));
        Some(Self(Ipv4Net::new(address.parse().ok()?, prefix.parse().ok()?).ok()?.trunc()))
    }

    pub(crate) fn contains(self, other: Self) -> bool {
        self.0.contains(&other.0)
    }

    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.contains(other) || other.contains(self)
    }
}

impl From<Ipv4Net> for Network {
    fn from(address: Ipv4Net) -> Self {
        Self(address.trunc())
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
