//! What the PgBouncer of a balancer supports.

use std::collections::BTreeMap;
use std::fmt;

use pgha_inventory::Role;
use pgha_inventory::model::Cluster;

use super::names::PACKAGE;
use crate::host::facts::Facts;

/// A release of PgBouncer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version {
    major: u32,
    minor: u32,
    patch: u32,
}

impl Version {
    /// The first release with prepared statements in transaction pooling. It also has `auth_dbname`.
    pub(super) const MODERN: Self = Self { major: 1, minor: 21, patch: 0 };

    /// Before this release, a client without an `application_name` gets that of the previous client.
    pub(super) const SETS_EMPTY_VALUES: Self = Self { major: 1, minor: 22, patch: 0 };

    /// The first release that keeps `search_path` for each client, if PostgreSQL reports it.
    pub(super) const TRACKS_SEARCH_PATH: Self = Self { major: 1, minor: 26, patch: 0 };

    /// The first release in which a client cannot reach another role's server connection in transaction pooling.
    pub(super) const ISOLATES_ROLES: Self = Self { major: 1, minor: 26, patch: 2 };

    /// Whether it fails to notice that `DISCARD ALL` has dropped the statements that it prepared.
    pub(super) fn mishandles_discard(self) -> bool {
        (self.major, self.minor) == (1, 21)
    }

    /// The defect in PgBouncer's changelog that would affect clients.
    pub(super) fn defect(self) -> Option<&'static str> {
        match (self.major, self.minor, self.patch) {
            (1, 18..=20, _) => Some(
                "can exit with a fatal error when clients cancel statements, as many do in a failover, which disconnects \
                 all its clients",
            ),
            (1, 21, _) => Some(
                "mishandles COPY FROM STDIN in the extended protocol, and cannot reset session state between clients with \
                 two sites or during an adoption",
            ),
            (1, 22, 0) => Some("mishandles COPY FROM STDIN in the extended protocol"),
            (1, 23, 0) => Some("has crashes that 1.23.1 fixes"),
            (1, 25, 0) => Some("can fail SCRAM logins after it reconnects to a server, which 1.25.1 fixes"),
            _ => None,
        }
    }

    /// The version that is installed, or that apt will install.
    pub(super) fn of(facts: &Facts) -> Option<Self> {
        let text = facts.packages.get(PACKAGE).or_else(|| facts.candidates.get(PACKAGE))?;
        let upstream = text.split_once(':').map_or(text.as_str(), |(_epoch, rest)| rest);
        let mut numbers = upstream.split(|c: char| !c.is_ascii_digit()).map(|number| number.parse().ok());
        Some(Self { major: numbers.next()??, minor: numbers.next()??, patch: numbers.next().flatten().unwrap_or(0) })
    }
}

/// Whether the host has [`Version::MODERN`] or later. An unknown version gets the settings that all versions accept.
pub(super) fn is_modern(facts: &Facts) -> bool {
    Version::of(facts).is_some_and(|version| version >= Version::MODERN)
}

/// Whether every balancer is known to have [`Version::MODERN`] or later.
pub(super) fn all_modern(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> bool {
    cluster.with(Role::Haproxy).all(|host| all.get(host.name.as_str()).is_some_and(is_modern))
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}
