//! IPv4 networks. PostgreSQL and HAProxy listen only on IPv4.

use std::fmt;
use std::net::Ipv4Addr;

/// A network; its address has no host bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Network {
    address: Ipv4Addr,
    prefix: u32,
}

impl Network {
    pub(crate) const ALL: Self = Self { address: Ipv4Addr::UNSPECIFIED, prefix: 0 };
    pub(crate) const LOOPBACK: Self = Self { address: Ipv4Addr::new(127, 0, 0, 0), prefix: 8 };

    /// Reads CIDR notation, or a single address.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (address, prefix) = text.split_once('/').unwrap_or((text, "32"));
        let prefix = prefix.parse().ok().filter(|prefix| *prefix <= 32)?;
        Some(Self::around(address.parse().ok()?, prefix))
    }

    fn around(address: Ipv4Addr, prefix: u32) -> Self {
        let mask = u32::MAX.checked_shl(32 - prefix).unwrap_or(0);
        Self { address: Ipv4Addr::from_bits(address.to_bits() & mask), prefix }
    }

    pub(crate) fn contains(self, other: Self) -> bool {
        self.prefix <= other.prefix && Self::around(other.address, self.prefix) == self
    }

    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.contains(other) || other.contains(self)
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}
