//! Access that clusters of the first release (format 1) allowed, and that a new cluster does not.

use serde::{Deserialize, Serialize};

/// An upgraded cluster keeps each kind until its inventory sets the key for it. Manifests store the names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LegacyAccess {
    /// PostgreSQL clients without TLS.
    PostgresPlaintext,
    /// TLS with certificates that an operator has set in PostgreSQL's settings; clients may trust no other CA.
    PostgresOwnCertificates,
    /// The role `postgres` from every client network.
    RemoteSuperuser,
    /// REST clients on other hosts without TLS.
    RestPlaintext,
    /// HAProxy's statistics page over HTTP.
    StatsPlaintext,
    /// ZooKeeper clients without a certificate, and znodes that they may change.
    ZookeeperPlaintext,
}

impl LegacyAccess {
    pub(crate) const ALL: [Self; 6] = [
        Self::PostgresPlaintext,
        Self::PostgresOwnCertificates,
        Self::RemoteSuperuser,
        Self::RestPlaintext,
        Self::StatsPlaintext,
        Self::ZookeeperPlaintext,
    ];

    /// What is still allowed, and how to end that.
    pub(crate) fn notice(self) -> String {
        let (what, section, line) = match self {
            Self::PostgresPlaintext => ("PostgreSQL accepts clients without TLS", "postgres", "tls = \"require\""),
            Self::PostgresOwnCertificates => {
                ("PostgreSQL uses the certificates of its own settings", "postgres", "tls = \"require\"")
            }
            Self::RemoteSuperuser => {
                ("the role postgres may connect from client networks", "postgres", "superuser = []")
            }
            Self::RestPlaintext => ("the REST API accepts remote requests without TLS", "rest", "clear = \"nothing\""),
            Self::StatsPlaintext => ("HAProxy serves its statistics page without TLS", "haproxy", "stats_tls = true"),
            Self::ZookeeperPlaintext => (
                "ZooKeeper accepts any client on port 2181, and lets it change the leader",
                "zookeeper",
                "tls = \"require\"",
            ),
        };
        format!("as before the upgrade, {what}; to change that, set `{line}` in [{section}] of the inventory")
    }
}
